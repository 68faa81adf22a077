//! The reference of the secrets engines, from their route declarations.

use hyperion_vault_commands::admin::engines::{ENGINES, default_mount};
use hyperion_vault_engine::{Access, Field, FieldKind, Prominence, Route, Verb};

use super::shared_rows::SharedRows;
use super::{code_list, escaped, table};

const INTRODUCTION: &str = "# Secrets engine reference

Each path is below `/v1/`, and starts with the engine's default mount. Use it with `hyperion-vault read`, `write`, `list`
or `delete`. Pass a secret field as `NAME=-` or `NAME=@FILE`.";

pub(super) fn page() -> Vec<String> {
    let index = ENGINES.iter().map(|(kind, summary, _)| format!("- [{kind}](#{kind}): {}", escaped(summary)));
    let mut blocks = vec![INTRODUCTION.to_owned(), Vec::from_iter(index).join("\n")];
    for (kind, _, routes) in ENGINES {
        blocks.push(format!("## {kind}"));
        let mut operations = Vec::new();
        let mut remaining: Vec<&Route> = routes.iter().collect();
        while let Some(first) = remaining.first().copied() {
            let same: Vec<_> = remaining
                .extract_if(.., |route| {
                    (route.title, route.help, route.fields) == (first.title, first.help, first.fields)
                })
                .collect();
            operations.push(same);
        }
        let all_fields = operations.iter().flat_map(|same| fields(same));
        let optional = all_fields.filter(|field| field.prominence != Prominence::Required);
        let common = SharedRows::among(["Field", "Type", "Meaning"], optional.map(row));
        let link = format!("[Common fields](#common-{kind}-fields)");
        for same in &operations {
            blocks.extend(describe(default_mount(kind), same));
            blocks.extend(common.abridge(fields(same).into_iter().map(row).collect(), &link));
        }
        blocks.push(common.section(&format!("### Common {kind} fields")));
    }
    blocks
}

/// Describes the paths of one operation.
fn describe(mount: &str, routes: &[&Route]) -> [String; 3] {
    let request = |route: &Route| {
        format!(
            "`{} {mount}/{}`",
            method_and_capability(route.verb).0,
            route.path(|field| field.name.to_uppercase())
        )
    };
    let first = routes[0];
    [
        format!("### {}", request(first)),
        format!("{} Needs {}.", escaped(first.help), needs(first)),
        table(["Also at", "Needs"], routes[1..].iter().map(|route| [request(route), needs(route)])),
    ]
}

fn fields<'a>(routes: &[&'a Route]) -> Vec<&'a Field> {
    let mut fields = Vec::<&Field>::new();
    for field in routes[0].fields.iter().chain(routes.iter().flat_map(|route| route.path_fields())) {
        if *field != Field::NAME && !fields.iter().any(|known| known.name == field.name) {
            fields.push(field);
        }
    }
    fields
}

fn needs(route: &Route) -> String {
    let (_, capability) = method_and_capability(route.verb);
    match route.access {
        Access::Verb => format!("`{capability}`"),
        Access::Sudo => format!("`{capability}` and `sudo`"),
        Access::Upsert(_) => "`create` if new, otherwise `update`".to_owned(),
        Access::Public => "no token".to_owned(),
    }
}

fn row(field: &Field) -> [String; 3] {
    let kind = match field.kind {
        FieldKind::Choice(values) => code_list(values.iter().copied()),
        kind => kind.as_str().to_owned(),
    };
    let secret = if field.is_secret { ", secret" } else { "" };
    let required = if field.prominence == Prominence::Required { ", required" } else { "" };
    let default = field.default.filter(|text| !text.is_empty()).map(|text| format!(" Default: `{text}`."));
    [
        format!("`{}`", field.name),
        format!("{kind}{secret}{required}"),
        format!("{}{}", field.help, default.unwrap_or_default()),
    ]
}

pub(super) fn method_and_capability(verb: Verb) -> (&'static str, &'static str) {
    match verb {
        Verb::Read => ("GET", "read"),
        Verb::List => ("LIST", "list"),
        Verb::Write => ("POST", "update"),
        Verb::Patch => ("PATCH", "patch"),
        Verb::Delete => ("DELETE", "delete"),
    }
}
