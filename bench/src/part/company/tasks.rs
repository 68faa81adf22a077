//! The everyday commands and pages, with the answers that follow from the [data set](crate::company).

use self::Limit::{Quick, Usual};
use crate::check::Check::{self, Has, Lacks, PerProject, PerTeam, Times};
use crate::servers::VALUE;

/// A command line or the path of a page, optionally followed by a form to submit there. Tasks run in order, so changes come last.
pub(super) type Task = (Limit, &'static str, &'static [Check]);

#[derive(Clone, Copy)]
pub(super) enum Limit {
    /// For a question about one person or secret, outside the audit log. Offboarding counts as one.
    Quick,
    Usual,
}

impl Limit {
    pub(super) fn cpu_secs_max(self) -> f64 {
        match self {
            Quick => 0.2,
            Usual => 1.0,
        }
    }
}

pub(super) const MEMBER: &str = "t001-user1";

pub(super) const AS_MEMBER: &[Task] = &[
    (Quick, "whoami", &[Has(MEMBER)]),
    (Usual, "secret list", &[Times("/key", 100), Lacks("t000")]),
    (Usual, "secret find app3/key4", &[Times("app3/key4", 1)]),
    (Quick, "secret get t001/app1/key1", &[Has(VALUE)]),
    (Quick, "secret export t001/app1/key1", &[Has(VALUE)]),
    (Quick, "run --layer t001/app1/key1 -- /usr/bin/env", &[Has(VALUE)]),
    (Usual, "/ui/secrets/", &[Has("t001"), Lacks("t000")]),
    (Usual, "/ui/secrets/?q=app3/key4", &[Has("key4"), Lacks("t000")]),
    (Quick, "/ui/secrets/t001/app1/key1", &[Has("API_KEY")]),
    (Usual, "/ui/used-last", &[Has("key1")]),
    // As an owner of a project
    (Usual, "project list", &[Has("webshop001"), Lacks("webshop002")]),
    (Usual, "project show webshop001", &[Has("t001-team"), Has("webshop000/base"), Has("frontend")]),
    (Quick, "env get SETTING_3 --in webshop001 -e prod", &[Has("3 of webshop001 in prod")]),
    (Usual, "access uses --in webshop001", &[Has("t001-user3"), Has("webshop001.frontend")]),
    (Usual, "audit search --in webshop001 --all", &[Has("t001-user3"), Lacks("webshop003")]),
    (Usual, "/ui/compare", &[Has("webshop001"), Lacks("webshop002")]),
    (Usual, "/ui/compare?project=webshop001", &[Has("SETTING_11"), Has("COMMON_11")]),
    (Usual, "/ui/project?path=webshop001", &[Has("staging")]),
    (Usual, "/ui/project?path=webshop001&show=layers", &[Has("webshop000/base")]),
    (Usual, "/ui/project?path=webshop001&show=access", &[Has("t001-team")]),
    (Usual, "/ui/project?path=webshop001&show=machines", &[Has("frontend")]),
    (Usual, "/ui/project?path=webshop001&show=readers", &[Has("t001-user3")]),
    (Usual, "/ui/project?path=webshop001&show=audit", &[Has("t001-user3")]),
    (Usual, "env create demo --in webshop001 --from staging --yes", &[Has("webshop001/demo")]),
    (Usual, "project grant webshop001 t000-user5 --read demo", &[Has("t000-user5")]),
    (Usual, "env rename demo trial --in webshop001 --yes", &[Has("webshop001/trial")]),
    (Usual, "project grant webshop001 t000-user5 --none trial", &[Has("t000-user5")]),
    (Usual, "env delete trial --in webshop001 --yes", &[Has("webshop001/trial")]),
];

pub(super) const AS_ADMIN: &[Task] = &[
    // Problems and operations
    (Usual, "status", &[Has("app9/key9")]),
    (Usual, "cluster status", &[Has("leader")]),
    (Usual, "kms status", &[Has("local")]),
    (Usual, "usage list", &[Has("-service")]),
    (Usual, "mount list", &[Has("secret")]),
    (Usual, "/ui/health", &[Has("app9/key9")]),
    (Usual, "/ui/attention", &[Has("app9/key9")]),
    (Usual, "/ui/usage", &[Has("-service")]),
    // Secrets
    (Usual, "secret list", &[PerTeam("/key", 100)]),
    (Usual, "secret list t001/", &[Times("/key", 100)]),
    (Usual, "secret find app3/key4", &[PerTeam("app3/key4", 1)]),
    (Quick, "secret history t000/app0/key0", &[Times("bootstrap", 2)]),
    (Usual, "list secret/metadata", &[Has("t001/")]),
    (Usual, "/ui/secrets/", &[Has("t000"), Has("t001")]),
    (Usual, "/ui/secrets/t001/app3/", &[Has("key0"), Has("key9")]),
    (Usual, "/ui/secrets/?q=t001/app3/key", &[Has("key0"), Has("key9")]),
    (Quick, "/ui/secrets/t000/app1/key1", &[Has("API_KEY"), Has("t000-policy0"), Lacks("t001-policy0")]),
    (Quick, "/ui/edit/t000/app1/key1", &[Has("key1")]),
    (Usual, "/ui/new", &[Has("New secret")]),
    (Usual, "/ui/compare?left=t000/app1&right=t001/app1", &[Has("ACCOUNT")]),
    // People, machines and their rights
    (Usual, "user list", &[PerTeam("-user", 10)]),
    (Quick, "user show t000-user8", &[Has("t000-team")]),
    (Usual, "group list", &[PerTeam("-team", 1)]),
    (Usual, "group show staff", &[PerTeam("-user", 10)]),
    (Usual, "policy list", &[PerTeam("-policy", 5)]),
    (Usual, "policy show t000-policy4", &[Has("t000/app8/*")]),
    (Usual, "role list", &[Has("admin")]),
    (Usual, "token list", &[PerTeam("-token", 5)]),
    (Usual, "session list", &[PerTeam("-service", 100)]),
    (Quick, "session list t000-user8", &[Has("t000-user8"), Lacks("t001")]),
    (Usual, "auth list", &[Has("approle"), Has("userpass")]),
    (Usual, "auth role list approle", &[PerTeam("-service", 1)]),
    (Usual, "access people", &[PerTeam("-user", 10)]),
    (Quick, "access check t000-user8 read t000/app8/key0", &[Has("t000-policy4")]),
    (
        Quick,
        "access who-can read t000/app8/key0",
        &[Times("t000-user", 10), Has("t000-token4"), Lacks("t001")],
    ),
    (Usual, "access holders --policy t000-policy4", &[Times("t000-user", 10), Lacks("t001")]),
    (Usual, "/ui/access", &[Has("t000-user0"), Has("t000-team")]),
    (Usual, "/ui/access?show=machines", &[Has("t000-service")]),
    (Usual, "/ui/access?show=tokens", &[Has("t000-token0")]),
    (Usual, "/ui/access?show=permissions", &[Has("webshop000-prod-read")]),
    (Usual, "/ui/access?show=policies", &[Has("t000-policy0")]),
    (Quick, "/ui/access?action=read&path=t000/app8/key0", &[Has("t000-user8"), Lacks("t001-user8")]),
    (Quick, "/ui/person?name=userpass/t000-user8", &[Has("t000-policy4")]),
    (Usual, "/ui/group?name=staff", &[PerTeam("-user", 10)]),
    (Usual, "/ui/policies/t000-policy4", &[Has("t000/app8/*")]),
    (Usual, "/ui/auth-method?path=userpass", &[Has("t000-user0")]),
    (Usual, "/ui/new-token", &[Has("admin")]),
    // Projects
    (Usual, "project list", &[PerProject("staging", 1)]),
    (Usual, "project show webshop000", &[Has("t000-team"), Has("webshop003")]),
    (
        Quick,
        "access who-can read webshop001/prod",
        &[Times("t001-user", 10), Has("webshop001.frontend"), Lacks("t000-user")],
    ),
    (Usual, "/ui/compare", &[Has("webshop000"), Has("webshop004")]),
    (Usual, "/ui/project?path=webshop000&show=access", &[Has("t000-team"), Has("t001-team")]),
    (Quick, "/ui/secrets/webshop001/prod", &[Has("SETTING_11"), Has("webshop001-prod-read")]),
    // The access record
    (Quick, "access uses t000/app0/key1", &[Has("t000-user0"), Has("t000-service"), Lacks("t000-user1")]),
    (Usual, "access uses --unused 1s", &[PerTeam("app8/key9", 1), PerTeam("-token", 5)]),
    (Usual, "access uses --unused 90d", &[Lacks("app0/key1")]),
    (Usual, "access uses --outdated", &[PerTeam("-service", 1), Has("app0/key0"), Lacks("app0/key1")]),
    (Quick, "/ui/reads/t000/app8/key0", &[Has("t000-user8"), Lacks("t000-service")]),
    (Quick, "/ui/uses?path=/secret/t000/app8/key0", &[Has("t000-user8"), Lacks("t000-service")]),
    (Usual, "/ui/uses?days=0", &[Has("/key")]),
    (Usual, "/ui/uses?outdated=true", &[Has("app0/key0"), Lacks("app0/key1")]),
    // The audit log. The oldest record of a secret is its creation, which the Vault API records as an update.
    (Usual, "audit tail", &[Times("\"seq\"", 10)]),
    (Usual, "audit tail --name t000/app8/key1", &[Times("secret.update", 1), Times("secret.read", 1)]),
    (Usual, "audit status", &[Has("NODE")]),
    (Usual, "audit search --person t000-user8 --since 30d --all", &[Times("secret.read", 9)]),
    (
        Usual,
        "audit search --name /secret/t000/app2/key2 --all",
        &[Times("secret.update", 1), Times("secret.read", 59)],
    ),
    (Usual, "/ui/audit", &[Has("bootstrap")]),
    (Usual, "/ui/audit?name=t000/app8/key2", &[Has("t000-user8"), Has("change t000/app8/key2 v1")]),
    (Usual, "/ui/audit?actor=t000-user8", &[Has("app8/key0")]),
    // Changes
    (Usual, "secret put t000/new --value-file value", &[Has("created")]),
    (Usual, "secret put t000/app8/key9 --field-file API_KEY=value", &[Has("version 2")]),
    (Usual, "secret set t000/new --expires 2999-01-01", &[Has("updated")]),
    (Usual, "secret mv t000/new t000/moved", &[Has("t000/moved")]),
    (Usual, "secret delete t000/moved --yes", &[Has("deleted")]),
    (Usual, "secret undelete t000/moved", &[Has("restored")]),
    (Usual, "role create auditor --allow read:t000/*", &[Has("auditor")]),
    (Usual, "token create deploy --policy t000-policy0", &[Has("hvt_")]),
    (Usual, "token revoke deploy --yes", &[Has("revoked")]),
    (Usual, "user create newcomer --generate --json", &[Has("newcomer")]),
    (Usual, "user edit newcomer --add-role auditor", &[Has("newcomer")]),
    (Usual, "group edit staff --add-member newcomer", &[Has("staff")]),
    (Usual, "project create outlet -e dev,staging,prod", &[Has("outlet/prod")]),
    (Usual, "project edit outlet --add-owner-group t000-team", &[Has("t000-team")]),
    (Usual, "env create demo --in webshop000 --from dev --yes", &[Has("webshop000/demo")]),
    (Usual, "project rename webshop003 store --yes", &[Has("store")]),
    (Usual, "project delete store --yes", &[Has("store")]),
    (Quick, "auth role delete approle t001-service --yes", &[Has("deleted login role t001-service")]),
    (Usual, "user disable t000-user7", &[Has("disabled")]),
    (
        Quick,
        "user offboard t000-user8 --yes",
        &[Has("tokens revoked: 4"), Times("t000/app8/key", 9), Times("/key", 9)],
    ),
    (
        Quick,
        "/ui/person?name=userpass/t001-user8 offboard=",
        &[Has("t001/app8/key0"), Has("app8/key8"), Lacks("app8/key9")],
    ),
    (Quick, "user offboard t001-user3 --yes", &[Has("webshop001/dev"), Lacks("/secret/webshop001/prod")]),
    (Quick, "user clean-up t000-user8 --dry-run", &[Times("t000/app8/key", 9)]),
];
