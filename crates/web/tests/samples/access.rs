use hyperion_vault_core::time::Seconds;
use hyperion_vault_web::view::{
    Access, AccessCheck, AccessResult, Answer, Field, Grants, Holders, IssueToken, IssuedToken, Listing,
    LoginRow, Reason, Role, RoleRow, Rule, Tab, TokenRow,
};

use super::admin::{link, table};
use super::{DAY, HOUR, MINUTE, Sample, Text, ago, ahead, frame, plain, readers_frame, sample, strings};

const LONG: &str = "fulfilment-release-automation-for-all-carriers-in-the-eu-central-region-and-beyond";

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let result =
        |is_listing, answers, notes| Some(AccessResult { is_listing, answers, notes: strings(text, notes) });
    let people = || access(text, Listing::Table(table(text)));
    vec![
        sample(
            "06-access",
            Access {
                result: result(false, vec![answer(text, false)], &[]),
                ..access(text, Listing::Tokens(tokens(text, 9)))
            },
        ),
        sample("06-access-40-tokens", access(text, Listing::Tokens(tokens(text, 40)))),
        sample(
            "06-access-people",
            Access { result: result(false, vec![answer(text, true)], &[]), ..people() },
        ),
        sample(
            "06-access-who-can",
            Access {
                result: result(true, vec![answer(text, true); 3], &["12 more are not shown."]),
                is_partial: true,
                ..people()
            },
        ),
        sample("06-access-roles", access(text, Listing::Roles(roles(text)))),
        sample("06-access-logins", access(text, Listing::Logins(logins(text)))),
        sample("06-role", role(text)),
        sample(
            "06-role-new",
            Role {
                existing: None,
                holders: None,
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
                newer_text: Some(text("# Nothing yet.")),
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
            mount: text("secret"),
            path: text("payments/prod/STRIPE_SECRET_KEY"),
            subjects: strings(text, &["orders-service", "ci/deploy"]),
        },
        result: None,
        listing,
        tabs: vec![
            Tab { code: "people", label: "People", count: Some(14) },
            Tab { code: "mounts", label: "Mounts", count: None },
        ],
        tab: "people",
        is_partial: false,
        after: Some(text("webhook-dispatcher")),
    }
}

fn answer(text: Text, is_allowed: bool) -> Answer {
    let reason = |icon, name, clause| Reason {
        icon,
        grant: Some(("policy", link(text, name, "/ui/policies/team"))),
        text: text(clause),
    };
    Answer {
        subject: link(text, "userpass/external-auditor", "/ui/person?name=userpass/external-auditor"),
        kind: "person",
        is_allowed,
        reasons: vec![
            reason(
                if is_allowed { "check" } else { "cross" },
                "team",
                "has a rule on secret/data/payments/prod/*.",
            ),
            reason("", LONG, "has no matching rule."),
            Reason { icon: "warn", grant: None, text: text("Only from 10.4.0.0/16.") },
        ],
    }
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
    let login = |holder: &str, grants: &[&str], creation_path: &str, expires_at| LoginRow {
        accessor: text("7f3a0d5c9e1b48a2b6d4f0813c5e7a92"),
        actor: text(holder),
        holder: text(holder),
        grants: grants.iter().map(|name| link(text, name, "/ui/roles/shop")).collect(),
        creation_path: text(creation_path),
        created_at: ago(4 * MINUTE),
        expires_at,
    };
    vec![
        login("bootstrap-admin", &["admin"], "ui/sign-in", Some(ahead(7 * HOUR))),
        login("github/repo:org/shop:ref:main", &["shop", "default", LONG], "auth/github/login", None),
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
        revision: text("9f86d081"),
        newer_text: None,
        holders: Some(Holders {
            first: vec![(link(text, "ci/deploy", "/ui/audit"), "token")],
            has_more: true,
            blocks_deletion: false,
        }),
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
