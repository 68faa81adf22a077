use hyperion_vault_app::problem::{Cause, Code, Problem, Subject};
use hyperion_vault_web::view::{
    AccessRow, AccessTable, AdminPage, Alert, Block, HeldLevel, Link, LinkStyle, Preview, Row, Table,
};

use super::admin::link;
use super::{HOUR, Sample, Text, ago, readers_frame, sample, strings};

const SHOP: &str = "/ui/project?path=shop";

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let page = |title, blocks| AdminPage {
        frame: readers_frame(text),
        parent: Link::new(text("Projects"), "/ui/compare"),
        title: text(title),
        address: text(SHOP),
        problem: None,
        links: Vec::new(),
        actions: Vec::new(),
        blocks,
    };
    let tabs = ["Environments", "Access", "Machines", "Readers", "Audit"];
    let problem = Problem {
        code: Code::RotationFailing,
        subject: Subject::Secret { mount: "secret".into(), name: text("shop/prod/db"), key: None },
        since: ago(HOUR),
        deadline: None,
        memo: Vec::new(),
        trail: None,
        cause: Cause::Sentences(text("The database refused the login.")),
        fix: text("Repair the database, then rotate the secret."),
        command: None,
    };
    let overview = vec![
        Block::Tabs(tabs.map(|tab| (link(text, tab, SHOP), tab == "Environments")).into()),
        Block::Alerts(vec![Alert { problem }]),
        Block::Table(environments(text)),
    ];
    let rename = Preview {
        steps: strings(text, &["Rename environment shop/qa to shop/staging.", "Update role shop-qa."]),
        warnings: strings(text, &["The policy deploy still names shop/qa."]),
        fields: vec![(text("name"), text("staging"))],
        label: "Rename",
        is_destructive: false,
    };
    vec![
        sample("05-project", page("shop", overview)),
        sample("05-members", page("shop", vec![Block::Access(access(text))])),
        sample("05-project-preview", page("Rename environment qa", vec![Block::Preview(rename)])),
    ]
}

fn environments(text: Text) -> Table {
    let row = |name| Row {
        cells: vec![
            vec![link(text, name, "/ui/secrets/shop/dev")],
            vec![Link::plain(text("read and write"))],
            ["Copy", "Rename", "Delete"]
                .map(|label| link(text, label, SHOP).styled(LinkStyle::Button))
                .into(),
        ],
        action: None,
    };
    Table {
        title: "Environments",
        columns: &["Name", "Your access", "Actions"],
        rows: vec![row("dev"), row("prod")],
        empty: "",
        links: vec![link(text, "New environment", SHOP)],
    }
}

fn access(text: Text) -> AccessTable {
    let held = |level, through| {
        Some(HeldLevel { level, until: Some(text("until today, 14:00")), through: text(through) })
    };
    let row = |name, kind| AccessRow {
        name: text(name),
        kind: text(kind),
        inactivity: Some("disabled"),
        members: Some(text("2 members: ada, bob")),
        levels: vec![held("read", "layer of shop/dev"), held("write", ""), None],
        change: Some(text(SHOP)),
    };
    AccessTable {
        environments: strings(text, &["base", "dev", "prod"]),
        rows: vec![row("payments", "group"), row("userpass/ada", "")],
        links: vec![link(text, "Give access", SHOP)],
        next: Some(link(text, "Next page", SHOP)),
    }
}
