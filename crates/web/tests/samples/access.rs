use hyperion_vault_core::time::Seconds;
use hyperion_vault_web::view::{
    Access, AccessCheck, AccessResult, Decision, Field, Grants, IssueToken, IssuedToken, Listing,
    ListingCounts, LoginRow, Machine, Person, Reason, Role, RoleRow, Rule, TokenRow,
};

use super::{DAY, HOUR, MINUTE, Sample, Text, ago, ahead, frame, plain, readers_frame, sample, strings};

const LONG: &str = "fulfilment-release-automation-for-all-carriers-in-the-eu-central-region-and-beyond";

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let result = |decision, reasons| Some(AccessResult { decision, reasons });
    let granted = result(Decision::Granted, vec![Reason::Admin { role: text("admin") }]);
    let addresses = Reason::Addresses { are_allowed: false, ranges: text("192.0.2.0/24") };
    vec![
        sample(
            "06-access",
            Access {
                result: result(Decision::Denied, reasons(text)),
                ..access(text, Listing::Tokens(tokens(text, 9)))
            },
        ),
        sample("06-access-40-tokens", access(text, Listing::Tokens(tokens(text, 40)))),
        sample("06-access-people", Access { result: granted, ..access(text, Listing::People(people(text))) }),
        sample(
            "06-access-machines",
            Access {
                result: result(Decision::AddressNotAllowed, vec![addresses]),
                ..access(text, Listing::Machines(machines(text)))
            },
        ),
        sample(
            "06-access-roles",
            Access {
                result: result(Decision::NotGranted, Vec::new()),
                ..access(text, Listing::Roles(roles(text)))
            },
        ),
        sample(
            "06-access-policies",
            Access {
                result: result(
                    Decision::Granted,
                    vec![Reason::Policy { name: text("team"), grants: false }, Reason::Tokenless],
                ),
                ..access(text, Listing::Policies(strings(text, &["team", "default", LONG])))
            },
        ),
        sample("06-access-logins", access(text, Listing::Logins(logins(text)))),
        sample(
            "06-access-nobody",
            Access {
                result: result(Decision::UnknownSubject, Vec::new()),
                ..access(text, Listing::People(Vec::new()))
            },
        ),
        sample("06-role", role(text)),
        sample(
            "06-role-new",
            Role {
                existing: None,
                holders: Vec::new(),
                problem: Some(text("A role with this name already exists.")),
                ..role(text)
            },
        ),
        sample(
            "06-role-policy",
            Role {
                grants: Grants::Policy(Field::with_error(
                    text("path \"secret/data/orders/*\" {\n  capabilities = [\"read\"]\n}\n"),
                    text("Line 2: no such capability."),
                )),
                ..role(text)
            },
        ),
        sample(
            "06-role-admin",
            Role { grants: Grants::Everything, may_change: false, frame: readers_frame(text), ..role(text) },
        ),
        sample("06-token", token(text, None)),
        sample(
            "06-token-issued",
            token(
                text,
                Some(IssuedToken {
                    name: text("backup-nightly"),
                    token: plain(text, "hvt_made-up-pTz4XhQ8sNc1YbJ6kV70uRr2Lw9"),
                }),
            ),
        ),
    ]
}

fn access(text: Text, listing: Listing) -> Access {
    Access {
        frame: frame(text),
        check: AccessCheck {
            subject: text("orders-service"),
            action: text("rotate"),
            path: text("payments/prod/STRIPE_SECRET_KEY"),
            subjects: strings(text, &["orders-service", "ci/deploy"]),
        },
        result: None,
        listing,
        counts: ListingCounts { people: 14, machines: 38, roles: 21, policies: 4, tokens: 9, logins: 28 },
        after: Some(text("webhook-dispatcher")),
    }
}

fn reasons(text: Text) -> Vec<Reason> {
    let rule = |role: &str, grants, action: &str, path: &str| Reason::Rule {
        role: text(role),
        grants,
        action: text(action),
        path: text(path),
        decides: !grants,
    };
    vec![
        Reason::Addresses { are_allowed: true, ranges: text("10.4.0.0/16") },
        rule("orders-service", true, "read", "payments/*"),
        rule("card-data-isolation", false, "everything", "payments/prod/*"),
    ]
}

fn tokens(text: Text, count: usize) -> Vec<TokenRow> {
    let names = [
        "backup-nightly",
        "ci-deploy",
        LONG,
        "grafana-metrics",
        "legacy-import",
        "orders-api",
        "payments-api",
        "terraform",
        "webhook-dispatcher",
    ];
    let token = |(name, number): (&str, u64)| TokenRow {
        name: text(name),
        role: text("orders-service"),
        used_at: (number != 3).then(|| ago((number % 9).pow(3) * 9 * HOUR + MINUTE)),
        expires_at: (number != 4).then(|| ahead((number % 9 * 23 + 2) * DAY)),
        from: strings(
            text,
            ["10.7.4.0/24", "10.7.5.0/24", "10.9.0.3", "10.9.0.4"]
                .get(..number as usize % 5)
                .unwrap_or_default(),
        ),
        may_revoke: true,
        is_last_admin: number == 0,
    };
    names.into_iter().cycle().take(count).zip(0..).map(token).collect()
}

fn logins(text: Text) -> Vec<LoginRow> {
    let login = |holder: &str, roles: &[&str], policies: &[&str], creation_path: &str, expires_at| LoginRow {
        accessor: text("7f3a0d5c9e1b48a2b6d4f0813c5e7a92"),
        holder: text(holder),
        roles: strings(text, roles),
        policies: strings(text, policies),
        creation_path: text(creation_path),
        created_at: ago(4 * MINUTE),
        expires_at,
    };
    vec![
        login("bootstrap-admin", &["admin"], &[], "ui/sign-in", Some(ahead(7 * HOUR))),
        login("github/repo:org/shop:ref:main", &["shop"], &["default", LONG], "auth/github/login", None),
    ]
}

fn people(text: Text) -> Vec<Person> {
    let person = |name: &str, by: &str, roles: &[&str], last_at| Person {
        name: text(name),
        auth_method: text(by),
        roles: strings(text, roles),
        last_at,
    };
    vec![
        person("platform-oncall", "single sign-on, group platform", &["admin"], Some(ago(MINUTE))),
        person(
            "support-tier2",
            "single sign-on, group support",
            &["support", "orders-reader"],
            Some(ago(4 * DAY)),
        ),
        person("external-auditor", "username", &["audit-reader"], Some(ago(250 * DAY))),
        person(LONG, "username", &[], None),
    ]
}

fn machines(text: Text) -> Vec<Machine> {
    let machine = |name: &str, login: &str, bound: &str| Machine {
        name: text(name),
        login: text(login),
        bound_to: text(bound),
        roles: strings(text, &["orders-service"]),
        last_at: Some(ago(4 * MINUTE)),
    };
    vec![
        machine("ci/deploy", "JWT", "repository platform/orders-api, branch main"),
        machine(
            "orders-api",
            "Kubernetes",
            "service account orders-api in namespace orders-production-eu-central-1",
        ),
    ]
}

fn roles(text: Text) -> Vec<RoleRow> {
    let role = |name: &str, description: &str, is_admin, holders| RoleRow {
        name: text(name),
        description: text(description),
        is_admin,
        rules: 3,
        holders,
    };
    vec![
        role("admin", "", true, 2),
        role("orders-service", "Read access for the orders service", false, 14),
        role(LONG, "", false, 0),
    ]
}

fn role(text: Text) -> Role {
    let rule = |action: &str, path| Rule { action: text(action), path };
    let wrong = Field::with_error(text("shared/*/smtp"), text("“*” is only allowed at the end."));
    Role {
        frame: frame(text),
        existing: Some(text("orders-service")),
        problem: None,
        warning: None,
        name: Field::new(text("orders-service")),
        description: Field::new(text("Read access for the orders service")),
        grants: Grants::Rules(vec![
            rule("read", Field::new(text("orders-api/prod/*"))),
            rule("rotate", wrong),
        ]),
        holders: strings(text, &["orders-api", "ci/deploy"]),
        may_change: true,
    }
}

fn token(text: Text, issued: Option<IssuedToken>) -> IssueToken {
    IssueToken {
        frame: frame(text),
        problem: None,
        name: Field::with_error(text("backup-nightly"), text("A token with this name already exists.")),
        role: Field::new(text("backup")),
        roles: strings(text, &["admin", "backup", "orders-service"]),
        lifetime: Seconds::new(90 * DAY),
        from: Field::new(text("10.9.0.3")),
        issued,
    }
}
