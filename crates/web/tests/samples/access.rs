use hyperion_vault_core::time::Seconds;
use hyperion_vault_web::view::{
    Access, AccessCheck, AccessResult, Answer, Field, Grants, Holders, Input, InputKind, IssueToken,
    IssuedToken, Link, LinkStyle, Reason, Role, Row, Rule, Tab, Table,
};

use super::admin::{confirmed, link, panel, table};
use super::{DAY, Sample, Text, frame, plain, readers_frame, sample, strings};

const LONG: &str = "fulfilment-release-automation-for-all-carriers-in-the-eu-central-region-and-beyond";

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let result =
        |is_listing, answers, notes| Some(AccessResult { is_listing, answers, notes: strings(text, notes) });
    let permissions = || access(text, Tab::Permissions, vec![roles(text)]);
    vec![
        sample(
            "06-access",
            Access { result: result(false, vec![answer(text, false)], &[]), ..permissions() },
        ),
        sample("06-access-40-tokens", access(text, Tab::Machines, vec![tokens(text, 40)])),
        sample(
            "06-access-allowed",
            Access { result: result(false, vec![answer(text, true)], &[]), ..permissions() },
        ),
        sample(
            "06-access-who-can",
            Access {
                result: result(true, vec![answer(text, true); 3], &["12 more are not shown."]),
                is_partial: true,
                ..permissions()
            },
        ),
        sample("06-access-roles", permissions()),
        sample("06-access-people", access(text, Tab::People, vec![table(text)])),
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
            "06-role-policy-read-only",
            Role {
                grants: Grants::Policy(Field::new(text(
                    "path \"sys/health\" {\n  capabilities = [\"read\"]\n}\n",
                ))),
                may_change: false,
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

fn access(text: Text, tab: Tab, tables: Vec<Table>) -> Access {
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
        tab,
        tables,
        panels: vec![panel(text)],
        is_partial: false,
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
        is_conditional: false,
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

fn grant(text: Text, kind: &'static str, name: &str) -> Link {
    link(text, name, "/ui/roles/shop").styled(LinkStyle::Grant(kind))
}

fn tokens(text: Text, count: usize) -> Table {
    let row = |name| Row {
        cells: vec![
            vec![
                link(text, name, "/ui/access?token=t"),
                Link::plain(text("service")).styled(LinkStyle::Badge),
            ],
            vec![grant(text, "role", "orders-service"), grant(text, "policy", name)],
            vec![Link::plain(text("used 3 days ago"))],
            vec![Link::plain(text("in 2 days")).styled(LinkStyle::Warning)],
        ],
        action: Some(confirmed(text)),
    };
    let names = ["backup-nightly", "ci-deploy", LONG, "github/repo:org/shop:ref:main"];
    Table {
        title: "Tokens",
        columns: &["Name or holder", "Roles and policies", "Activity", "Expiry", "Revoke"],
        rows: names.into_iter().cycle().take(count).map(row).collect(),
        ..table(text)
    }
}

fn roles(text: Text) -> Table {
    let rule = Link::plain(text("read:/payroll/*")).styled(LinkStyle::Code);
    let row = |name| Row { cells: vec![vec![grant(text, "role", name)], vec![rule.clone()]], action: None };
    Table {
        title: "Roles and policies",
        columns: &["Name", "Rules"],
        rows: ["payroll", LONG].map(row).into(),
        ..table(text)
    }
}

fn role(text: Text) -> Role {
    let rule = |action: &str, path| Rule { action: text(action), path };
    let wrong = Field::with_error(text("shared/*/smtp"), text("“*” is only allowed at the end."));
    Role {
        frame: frame(text),
        existing: Some(text("orders-service")),
        problem: None,
        warnings: strings(text, &["The rule read:/old/* grants nothing."]),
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
    let choices = |key, label: &'static str, names: &[&str]| Input {
        key,
        label: label.into(),
        hint: "",
        kind: InputKind::Choices(strings(text, names)),
        field: Field::new(text("backup")),
        seen: String::new(),
    };
    IssueToken {
        frame: frame(text),
        problem: None,
        name: Field::with_error(text("backup-nightly"), text("A token with this name already exists.")),
        roles: choices("role", "Roles", &["admin", "backup", "orders-service"]),
        policies: choices("policy", "Policies", &[LONG]),
        lifetime: Seconds::new(90 * DAY),
        from: Field::new(text("10.9.0.3")),
        issued,
    }
}
