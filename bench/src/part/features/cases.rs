//! The cases, with the answers that follow from the [data](super::data). Those that add much data come last.

use super::case::Goal::{AtMost, AtMostTwice};
use super::case::Step::{Cli, Native, Ui, Vault};
use super::case::{Case, Goal, Step, case};
use super::meter::Metric::{ClientMemory, ServerCpu, Wall};
use crate::check::Check::{self, Has, Lacks, PerTeam, Scaled, Times};
use crate::servers::VALUE;

/// Each group's usual input, and its cases.
pub(super) const GROUPS: &[(&str, &[Case])] = &[
    ("50 variables in 4 layers", READS),
    ("4 environments of 50 variables, 50 changes", CHANGES),
    ("50 values, a log of 100 MB", LOGS),
    ("200 secrets, 20 people, 5 projects", COMPANY),
    ("10,000 audit records, 10 access requests", AUDIT),
    ("100 records in each engine, 20 database accounts", ENGINES),
    ("All of the above", WHOLE_VAULT),
    ("50 variables per file or map, 200 secrets per folder", IMPORTS),
];

const RESOLVED: &[Check] = &[Scaled(VALUE, 50), Lacks("${")];
const PLAIN_READ: Case =
    case("Plain read", Vault("GET secret/data/shop/flat"), RESOLVED).by("$SERVICE").concurrent();

#[rustfmt::skip]
const READS: &[Case] = &[
    case("Resolved read", Vault("GET secret/data/shop/prod"), RESOLVED).by("$SERVICE").concurrent()
        .goals(&[AtMostTwice(ServerCpu, &PLAIN_READ)]),
    case("Resolved read", Native("GET batch/resolved/shop/prod"), &[Scaled(r#"":"0123456789"#, 45), Lacks("${")]).by("$SERVICE").concurrent(),
    case("`run`", Cli("hv run --in shop -e prod -- env"), RESOLVED).by("$SERVICE"),
    case("`env list`", Cli("hv env list --in shop -e prod"), &[Scaled("\nSETTING_", 50)]),
    case("`env export`", Cli("hv env export --in shop -e prod"), RESOLVED),
    case("Export", Ui("/ui/secrets/shop/prod do=download"), RESOLVED),
    case("`env push` to Heroku", Cli("echo $RUN > pushed; HEROKU_HOST=$STAND_IN HEROKU_API_KEY=key hv env push --in shop -e prod --to heroku:app$RUN --yes"), &[Scaled("SETTING_", 50)])
        .then(Cli("HEROKU_HOST=$STAND_IN HEROKU_API_KEY=key hv env push --in shop -e prod --to heroku:app$(cat pushed) --check"), &[]),
];

const PROMPT: &[Goal] = &[AtMost(Wall, 100.0)];
/// Makes `$OWNER` the approver of `bank/prod`, and has a colleague propose a change.
const PROPOSE: Step = Cli(r"export VAULT_TOKEN=$ADMIN XDG_CONFIG_HOME=$PWD/$RUN
    hv project edit bank --add-owner t000-user1 && hv project approvals bank -e prod --on &&
    hv project grant bank t000-user1 --write prod && hv project grant bank t000-user2 --write prod &&
    unset VAULT_TOKEN && hv login --method userpass --username t000-user2 <<< $PASSWORD &&
    hv env set KEY_1 --in bank -e prod --propose --reason test <<< approved-$RUN > proposed");
const CHANGED: &[Check] = &[Has(r#""id":""#)];

#[rustfmt::skip]
const CHANGES: &[Case] = &[
    case("Project editor", Ui("/ui/compare?project=blog"), &[Has("BASE_0")]),
    case("`env history`", Cli("hv env history --in blog -e prod"), &[Times("RELEASE", 20)]),
    case("History of an environment", Native("GET batch/changes?map=blog/prod"), &[Times("RELEASE", 20)]).goals(PROMPT),
    case("History of a project", Native("GET batch/changes?project=blog"), &[Times("RELEASE", 20)]).goals(PROMPT),
    case("History of a project", Ui("/ui/compare?left=blog/dev&right=blog/prod&project=blog history=open"), &[Has("RELEASE"), Has("Older changes")]),
    case("Change with `env set`", Cli("hv env set RELEASE --in blog -e prod <<< $RUN"), &[Has("updated blog/prod")]),
    case("Review a change", Ui("/ui/compare?left=blog/prod&project=blog env=RELEASE%3D$RUN&into=0::&review=1"), &[Has("Save 1 change")]),
    case("Change a layer", Native(r#"POST batch/changes {"edits": [{"map": "blog/base", "op": "set", "name": "RELEASE", "value": "$RUN"}]}"#), CHANGED).goals(PROMPT),
    case("Change all environments", Native(concat!(
        r#"POST batch/changes {"edits": [{"map": "blog/base", "op": "set", "name": "RELEASE", "value": "$RUN"},"#,
        r#"{"map": "blog/dev", "op": "set", "name": "RELEASE", "value": "$RUN"},"#,
        r#"{"map": "blog/staging", "op": "set", "name": "RELEASE", "value": "$RUN"},"#,
        r#"{"map": "blog/prod", "op": "set", "name": "RELEASE", "value": "$RUN"}]}"#,
    )), CHANGED).goals(PROMPT),
    case("`env mark`", Cli("hv env mark PROD_0 --in blog -e prod --note $RUN"), &[Has("blog/prod")]),
    case("Propose a change", Cli("hv env set KEY_0 --in bank -e prod --propose --reason test <<< $RUN"), &[Has("proposed")]).by("$OWNER").once()
        .after(PROPOSE),
    case("Approve a change", Cli("hv env approve $(cut -d ' ' -f 2 proposed) --yes"), &[Has("applied")]).by("$OWNER").once().after(PROPOSE)
        .then(Cli("hv env get KEY_1 --in bank -e prod"), &[Has("approved-")]),
];

const RIPGREP: Case = case("`rg -F`, for comparison", Cli("rg -F -n -f values log"), &[Times("key=", 1)]);

#[rustfmt::skip]
const LOGS: &[Case] = &[
    case("`env scan`", Cli("hv env scan --in keys log; [ $? = 1 ]"), &[Times("log:", 1), Has("KEY_0 in keys/prod")])
        .goals(&[AtMostTwice(Wall, &RIPGREP), AtMost(ClientMemory, 64.0)]),
    case("`env scan` of a gzip file", Cli("hv env scan --in keys log.gz; [ $? = 1 ]"), &[Has("KEY_0 in keys/prod")])
        .after(Cli("gzip -1 < log > log.gz")).goals(&[AtMost(ClientMemory, 64.0)]),
    case("`run --mask`", Cli("hv run --in keys -e prod --mask -- cat log | tail -c 100"), &[Has("ms\nkey=***\n")])
        .goals(&[AtMost(ClientMemory, 64.0)]),
];

#[rustfmt::skip]
const COMPANY: &[Case] = &[
    case("`secret get`", Cli("hv secret get t001/app1/key1"), &[Has(VALUE)]).constant(),
    case("Secret page", Ui("/ui/secrets/t000/app1/key1"), &[Has("API_KEY"), Has("t000-policy0")]),
    case("`secret list`", Cli("hv secret list"), &[PerTeam("/key", 100)]),
    case("Search for secrets", Ui("/ui/secrets/?q=app3/key4"), &[Has("t000"), Has("key4")]),
    case("List of projects", Ui("/ui/compare"), &[Has("webshop000"), Has("webshop004")]),
    case("`status`", Cli("hv status"), &[Has("app9/key9")]),
    case("Health page", Ui("/ui/health"), &[Has("app9/key9")]),
    case("Password login", Cli("unset VAULT_TOKEN; XDG_CONFIG_HOME=$PWD/$RUN hv login --method userpass --username t001-user2 <<< $PASSWORD"), &[Has("logged in"), Has("t001-policy4")]).constant(),
    case("AppRole login", Vault("POST auth/approle/login $APPROLE"), &[Has("t000-policy4")]).constant(),
    case("Review: `access who-can`", Cli("hv access who-can read t000/app8/key0"), &[Times("t000-user", 10), Lacks("t001")]),
    case("Review: `access uses --unused`", Cli("hv access uses --unused 1s"), &[PerTeam("app8/key9", 1)]),
    case("Review: people", Ui("/ui/access"), &[Has("t000-user0"), Has("t000-team")]),
    case("Review: `user offboard`", Cli("hv user offboard t001-user8 --yes"), &[Times("t001/app8/key", 9)]).once(),
];

#[rustfmt::skip]
const AUDIT: &[Case] = &[
    case("`audit search`", Cli("hv audit search --person t000-user8 --all"), &[Times("secret.read", 9)]),
    case("Audit search", Ui("/ui/audit?name=t000/app8/key2"), &[Has("t000-user8"), Has("change t000/app8/key2 v1")]),
    // One line for each team's 4,650 reads by machines.
    case("`audit search --all`", Cli("hv audit search --action secret.read --all | grep -o -- -service | sed -n '0~4650p'"), &[PerTeam("-service", 1)]),
    case("`audit export`", EXPORT_AUDIT, &[]).then(VERIFY_AUDIT, &[Has("OK, a complete export")]),
    case("`audit verify`", VERIFY_AUDIT, &[Has("OK, a complete export")]).after(EXPORT_AUDIT),
    case("`access evidence`", Cli("hv access evidence --csv"), &[Scaled(r#""INC-"#, 10), Scaled("/prod (1x by", 10)]),
    case("Evidence of a project", Native("GET admin/access-evidence?project=webshop000"), &[Scaled("INC-", 10)]).by("$OWNER"),
];

const EXPORT_AUDIT: Step = Cli("hv audit export --since 1d > audit.jsonl");
const VERIFY_AUDIT: Step = Cli("hv audit verify --path audit.jsonl");

#[rustfmt::skip]
const ENGINES: &[Case] = &[
    case("Transit: encrypt a batch of 100", Vault(r#"POST transit/encrypt/orders {"batch_input": $BATCH}"#), &[Scaled("vault:v1:", 100)]),
    case("Transit: encrypt 100 kB", Cli("hv transit encrypt orders plaintext > ciphertext"), &[])
        .then(Cli("hv transit decrypt orders ciphertext"), &[Scaled("plaintext ", 10_000)]),
    case("PKI: list certificates", Ui("/ui/engines/pki?show=certificates"), &[Has("web.shop.example")]),
    case("PKI: sign", Vault("POST pki/sign/shop $CSR"), &[Has("BEGIN CERTIFICATE")]).constant(),
    case("PKI: issue, revoke, read the CRL", Cli("hv write /pki/issue/shop common_name=a.shop.example --field certificate | hv write /pki/revoke certificate=- && hv read /pki/cert/crl"), &[Has("revoked"), Has("BEGIN X509 CRL")]),
    case("SSH: sign", Vault(r#"POST ssh/sign/deploy {"public_key": "$SSH_KEY"}"#), &[Has("ssh-ed25519-cert-v01")]).constant(),
    case("SSH: list certificates", Ui("/ui/engines/ssh?show=certificates"), &[Has("deploy bootstrap-admin valid")]),
    case("TOTP: read a code", Vault("GET totp/code/user7"), &[Has(r#""code":""#)]).constant(),
    case("Identity token", Vault("GET identity/oidc/token/cloud"), &[Has(r#""token":"ey"#)]).by("$OWNER").constant(),
    case("Database: `lease list`", Cli("hv lease list database/creds/app"), &[Scaled("database/creds/app/", 20)]),
    case("Database: create an account", Vault("GET database/creds/app"), &[Has(r#""username":"v-"#)]).constant(),
    case("Database: `run --lease`", Cli("hv run --lease DB=/database/creds/app -- env"), &[Has("DB_USERNAME=v-")]).constant(),
    case("AWS: assume a role", Vault("GET aws/creds/deploy"), &[Has("ASIABENCHMARK")]).constant(),
];

const BACK_UP: Step = Cli("rm -f vault.jsonl; hv backup vault.jsonl");
const LIST: Step = Cli("hv secret list");

#[rustfmt::skip]
const WHOLE_VAULT: &[Case] = &[
    case("`backup`", BACK_UP, &[Has("vault.jsonl")]).then(Cli("hv backup verify vault.jsonl"), &[]),
    case("`restore`", Cli("hv restore vault.jsonl --yes"), &[]).after(BACK_UP).on_empty_server()
        .then(LIST, &[PerTeam("/key", 100)]),
    case("`restore` of 10 secrets", Cli("hv restore vault.jsonl --prefix t001/app9/ --yes"), &[]).once()
        .after(Cli("rm -f vault.jsonl; hv backup vault.jsonl && hv secret delete t001/app9/key1 --yes"))
        .then(LIST, &[PerTeam("/key", 100)]),
    case("`migrate`", Cli("VAULT_SOURCE_TOKEN=$ADMIN hv migrate --from $SOURCE"), &[]).on_empty_server()
        .then(LIST, &[PerTeam("/key", 100)]),
    case("`kms verify`", Cli("hv kms verify"), &[Has("verified")]),
];

#[rustfmt::skip]
const IMPORTS: &[Case] = &[
    case("KV: write a map", Vault(r#"POST secret/data/maps/$RUN {"data": $MAP}"#), &[Has(r#""version":1"#)]),
    case("KV: write a map", Native(r#"POST secrets {"name": "maps/$RUN", "kind": "manual", "data": $MAP}"#), &[Has(r#""version":1"#)]),
    case("`init` with 3 files", Cli("cd app && rm -f .hyperion-vault.toml && hv init --name app$RUN --yes"), &[])
        .then(Cli("cd app && hv env export -e prod"), &[Scaled("KEY_", 50)]),
    // With fewer variables, the CLI's startup time would hide quadratic growth.
    case("`env import` of 400 variables beside 400", Cli("sed 'p; s/^/B_/' each.env | hv env import - --in imported -e prod --merge --yes"), &[Has("imported/prod")]).once()
        .after(Cli("hv project create imported -e prod --yes && sed 's/^KEY/OLD/; p; s/^/B_/' each.env | hv env import - --in imported -e prod --yes"))
        .then(Cli("hv env export --in imported -e prod"), &[Scaled("KEY_", 400), Scaled("OLD_", 400)]),
    case("`secret import` from Chrome", Cli("hv secret import chrome.csv --from chrome --into logins --yes"), &[]).once().then(Cli("hv secret list logins"), &[Scaled("/site", 200)]),
    case("`secret export` of a folder", Cli("hv secret export exported/"), &[Scaled("KEY_", 200)])
        .after(Cli("hv secret import each.env --each --into exported --yes")),
    case("`restore` of an unchanged folder", Cli("hv restore vault.jsonl --prefix same/ --yes"), &[]).once()
        .after(Cli("hv secret import chrome.csv --from chrome --into same --yes && rm -f vault.jsonl && hv backup vault.jsonl"))
        .then(Cli("hv secret list same/"), &[Scaled("/site", 200)]),
    case("`secret mv` of a folder", Cli("hv secret mv old/ new/"), &[]).once()
        .after(Cli("hv secret import chrome.csv --from chrome --into old --yes"))
        .then(Cli("hv secret list new/"), &[Scaled("/site", 200)]),
];
