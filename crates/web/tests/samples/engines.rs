use hyperion_vault_web::view::{
    Control, ControlKind, DisplayValue, EnginePage, Grid, Pane, RouteForm, Search,
};

use super::admin::{link, table};
use super::{Sample, Text, frame, plain, sample};

const ADDRESS: &str = "/ui/engines/transit";
const CIPHERTEXT: &str = "vault:v3:bWFkZS11cCBjaXBoZXJ0ZXh0IG9mIHNvbWUgbGVuZ3RoIGZvciBhIHNhbXBsZQ==";
const PIXEL: &str =
    "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABAQAAAAA3bvkkAAAACklEQVR4AWNgAAAAAgABc3UBGAAAAABJRU5ErkJggg==";

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let output = |value| Pane::Value(text("Result"), DisplayValue::Open(plain(text, value)));
    let tabs = Pane::Tabs(vec![(true, link(text, "Keys", ADDRESS)), (false, link(text, "Leases", ADDRESS))]);
    let lookup = Pane::Lookup { label: text("Key name"), target: text(ADDRESS), show: text("keys") };
    let search = Pane::Search(Search {
        target: text(ADDRESS),
        show: text("keys"),
        text: text("orders"),
        hint: "Part of a name.",
        order: "name",
        orders: &["expiry", "name"],
    });
    let mount = EnginePage {
        primary: Some(link(text, "New key", ADDRESS)),
        settings: Vec::new(),
        ..page(text, vec![tabs, search, Pane::List(grid(text)), lookup])
    };
    let encrypted = vec![
        Pane::Warning(text("Key orders did not exist and was created.")),
        output(CIPHERTEXT),
        Pane::Form(form(text)),
        Pane::Code(
            text("Creation statements"),
            text("CREATE ROLE \"{{name}}\";\nGRANT shop TO \"{{name}}\""),
        ),
        Pane::Table(grid(text)),
    ];
    let revealed = vec![
        output("4111 1111 1111 1111"),
        Pane::Image(text("QR code"), plain(text, PIXEL)),
        Pane::Facts(vec![(text("Expires"), text("in 12 seconds"))]),
    ];
    let rejected = vec![Pane::Form(RouteForm { is_destructive: true, ..form(text) })];
    let verdicts = vec![
        Pane::Verdict(true, text("The code is valid.")),
        Pane::Verdict(false, text("The code is not valid.")),
        Pane::Form(RouteForm { is_sealed: true, ..form(text) }),
        Pane::Text(text("You are not allowed to read its settings.")),
    ];
    vec![
        sample("10-engine", mount),
        sample("10-key", page(text, encrypted)),
        sample("10-key-decrypted", EnginePage { reveals: true, ..page(text, revealed) }),
        sample(
            "10-key-rejected",
            EnginePage { problem: Some(text("Missing context.")), ..page(text, rejected) },
        ),
        sample("10-key-verdicts", page(text, verdicts)),
    ]
}

fn page(text: Text, panes: Vec<Pane>) -> EnginePage {
    EnginePage {
        frame: frame(text),
        crumbs: vec![link(text, "Engines", "/ui/engines"), link(text, "transit", ADDRESS)],
        title: text("orders"),
        is_name: true,
        subtitle: text("Encrypts and signs data."),
        address: text(ADDRESS),
        primary: None,
        buttons: vec![link(text, "Edit", ADDRESS)],
        menu: vec![link(text, "Delete", ADDRESS)],
        problem: None,
        panes,
        settings: vec![(text("Type"), text("aes256-gcm96")), (text("Issuer"), text(""))],
        reveals: false,
    }
}

fn grid(text: Text) -> Grid {
    let table = table(text);
    let columns = table.columns.iter().map(|column| text(column)).collect();
    Grid {
        title: text("Versions"),
        columns,
        rows: table.rows,
        empty: text("There are none."),
        links: table.links,
    }
}

fn form(text: Text) -> RouteForm {
    let control = |name, kind, value| Control {
        name,
        label: text(name),
        hint: "Explains the field.",
        placeholder: "default",
        kind,
        value: plain(text, value),
        seen: text("before"),
    };
    RouteForm {
        heading: text("Encrypt"),
        help: "Encrypts data.",
        controls: vec![
            control("plaintext", ControlKind::Data(true), CIPHERTEXT),
            control("context", ControlKind::Text, "tenant-17"),
            control("password", ControlKind::Password, ""),
        ],
        advanced: vec![
            control("signature", ControlKind::Lines, CIPHERTEXT),
            control("derived", ControlKind::Checkbox(true), "true"),
            control("format", ControlKind::Select(vec!["", "pem"]), "pem"),
        ],
        button: ("encrypt", "Encrypt"),
        is_destructive: false,
        is_sealed: false,
        cancel: Some(text(ADDRESS)),
    }
}
