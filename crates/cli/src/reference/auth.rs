//! The reference of the auth methods, from their routes. `auth_fields.txt` describes the fields of logins.

use hyperion_vault_auth::{Declaration, Purpose, Route, Verb, token_fields};
use hyperion_vault_engine::{Field, FieldKind, Prominence};

use super::engines::method_and_capability;
use super::{code_list, registered, table};

const INTRODUCTION: &str = "# Auth method reference

Each path is below `/v1/auth/MOUNT/`. `hyperion-vault auth edit` writes the fields of a configuration, and
`auth role edit` those of a login role. See [auth methods](../guides/auth-methods.md) for how to set one up.

## Token fields

Login roles, userpass users and the LDAP configuration take these fields.";
/// Sections start with `[TYPE PATTERN, …]`. Their lines have field names, a colon and the meaning.
const OTHER_FIELDS: &str = include_str!("auth_fields.txt");
/// Inputs of the JWT form that stand for other fields.
const FORM_ONLY: [&str; 3] = ["source", "keys", "ca"];
const HEADER: [&str; 2] = ["Field", "Meaning"];

pub(super) fn page() -> Vec<String> {
    let mut blocks =
        vec![INTRODUCTION.to_owned(), table(HEADER, token_fields::FIELDS.iter().filter_map(row))];
    for method in registered() {
        let declared = method.declaration();
        let labels = declared.types.iter().map(|(kind, label)| format!("{label}, with the type `{kind}`."));
        blocks.extend([format!("## {}", kind_of(declared)), Vec::from_iter(labels).join(" ")]);
        let paths = declared.routes.chunk_by(|one, next| one.pattern == next.pattern);
        let paths = paths.map(|routes| {
            [format!("`{}`", routes[0].path("NAME")), Vec::from_iter(routes.iter().map(access)).join(", ")]
        });
        blocks.push(table(["Path", "Methods and the capabilities that they need"], paths));
        for route in declared.routes.iter().filter(|route| route.verb == Verb::Write) {
            let rows =
                route.fields.iter().filter(|field| !token_fields::FIELDS.contains(field)).filter_map(row);
            let fields = table(HEADER, rows.chain(other_fields(&section_of(declared, route))));
            if !fields.is_empty() {
                blocks.extend([format!("### `POST {}/{}`", kind_of(declared), route.path("NAME")), fields]);
            }
        }
    }
    blocks
}

fn kind_of(declared: &Declaration) -> &'static str {
    declared.types.last().unwrap().0
}

fn section_of(declared: &Declaration, route: &Route) -> String {
    format!("{} {}", kind_of(declared), route.pattern)
}

fn access(route: &Route) -> String {
    let (method, capability) = method_and_capability(route.verb);
    match route.purpose {
        Purpose::Login | Purpose::PasswordLogin | Purpose::SignOn => format!("{method} (no token)"),
        Purpose::Transition => format!("{method} (`{capability}` and `sudo`)"),
        _ if route.is_upsert => format!("{method} (`create` or `update`)"),
        Purpose::Setting(_) | Purpose::SecretIds => format!("{method} (`{capability}`)"),
    }
}

/// Omits the fields that have neither a label nor help.
fn row(field: &Field) -> Option<[String; 2]> {
    let kind = match field.kind {
        _ if field.is_secret => " (write-only)",
        FieldKind::Flag => " (boolean)",
        FieldKind::List => " (list)",
        FieldKind::Json => " (object)",
        FieldKind::Number => " (number)",
        FieldKind::Duration => " (duration)",
        FieldKind::Choice(values) => &format!(" ({})", code_list(values.iter().copied())),
        _ => "",
    };
    let help = field.help.replace("One per line. ", "").replace("One per line, in", "In");
    let meaning = if field.prominence == Prominence::ApiOnly {
        help
    } else {
        format!("{}{kind}. {help}", field.label())
    };
    (!meaning.is_empty() && !FORM_ONLY.contains(&field.name)).then(|| [format!("`{}`", field.name), meaning])
}

fn sections() -> impl Iterator<Item = (&'static str, &'static str)> {
    OTHER_FIELDS.split("\n\n").flat_map(|section| {
        let (names, lines) = section.split_once('\n').unwrap();
        names.trim_matches(['[', ']']).split(", ").map(move |name| (name, lines))
    })
}

fn other_fields(section: &str) -> Vec<[String; 2]> {
    let lines = sections().filter(|(name, _)| *name == section).flat_map(|(_, lines)| lines.lines());
    lines
        .map(|line| line.split_once(": ").unwrap())
        .map(|(names, text)| [code_list(names.split(' ')), text.to_owned()])
        .collect()
}

#[test]
fn other_fields_belong_to_declared_routes() {
    let mut known = Vec::new();
    for declared in registered().iter().map(|method| method.declaration()) {
        known.extend(declared.routes.iter().map(|route| section_of(declared, route)));
    }
    for (name, _) in sections() {
        assert!(known.iter().any(|section| section == name), "{name}");
    }
}
