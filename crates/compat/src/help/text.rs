//! The help as text, with the headings and indentation of Vault's.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_engine::{Field, FieldKind, Prominence};

use super::{MountHelp, RouteHelp};
use crate::route::method_of;

const PATHS_INTRODUCTION: &str = "To see the parameters of a path, ask for its help, with any value in place of each \
                                  placeholder.\nYour token's policies decide which of these paths you can use.";

/// Describes the routes that share the pattern of the requested path.
pub(super) fn of_path(request: &str, routes: &[&RouteHelp]) -> String {
    let pattern = routes.first().map_or("", |route| route.pattern.as_str());
    let mut blocks = vec![format!("Request:        {request}\nMatching Route: {pattern}")];
    // Reversed, so that the first declaration of a name is the one that stays.
    let fields = routes.iter().flat_map(|route| route.path_fields.iter().chain(route.fields)).rev();
    let fields: BTreeMap<_, _> = fields.map(|field| (field.name, field)).collect();
    if !fields.is_empty() {
        blocks.push("## PARAMETERS".to_owned());
        blocks.extend(fields.into_values().map(parameter));
    }
    blocks.push("## DESCRIPTION".to_owned());
    blocks.extend(routes.iter().map(|route| summary(route)));
    blocks.join("\n\n")
}

/// Lists every path of a mount.
pub(super) fn of_mount(mount: &MountHelp) -> String {
    let mut blocks =
        vec![format!("## DESCRIPTION\n\n{}\n\n## PATHS\n\n{PATHS_INTRODUCTION}", mount.description)];
    let patterns: BTreeSet<_> = mount.routes.iter().map(|route| route.pattern.as_str()).collect();
    for pattern in patterns {
        let summaries: Vec<_> = mount.routes_at(pattern).map(summary).collect();
        blocks.push(format!("    {pattern}\n        {}", summaries.join("\n        ")));
    }
    blocks.join("\n\n")
}

fn summary(route: &RouteHelp) -> String {
    format!("{}: {}", method_of(route.verb), route.summary)
}

fn parameter(field: &Field) -> String {
    let mut traits = vec![match field.kind {
        FieldKind::Choice(values) => format!("one of {values:?}"),
        kind => kind.as_str().to_owned(),
    }];
    traits.extend((field.prominence == Prominence::Required).then(|| "required".to_owned()));
    traits.extend(field.default.filter(|value| !value.is_empty()).map(|value| format!("default: {value}")));
    format!("    {} ({})\n\n        {}", field.name, traits.join(", "), field.help.trim())
        .trim_end()
        .to_owned()
}
