//! The help as an OpenAPI document, which `vault path-help -format=json` prints.

use std::collections::BTreeMap;

use hyperion_vault_engine::{Field, FieldKind, Prominence};
use serde_json::{Map, Value, json};

use super::RouteHelp;
use crate::route::Verb;

/// As in Vault's document, paths are relative to the mount, and that of a listing ends with a slash.
pub(super) fn document(routes: &[&RouteHelp]) -> Value {
    let mut paths = BTreeMap::<String, BTreeMap<&str, Value>>::new();
    for route in routes {
        let (method, slash) = match route.verb {
            Verb::Read => ("get", ""),
            Verb::List => ("get", "/"),
            Verb::Write => ("post", ""),
            Verb::Patch => ("patch", ""),
            Verb::Delete => ("delete", ""),
        };
        let item = paths.entry(format!("/{}{slash}", route.pattern)).or_default();
        item.insert("parameters", route.path_fields.iter().map(|field| parameter(field, "path")).collect());
        item.insert(method, operation(route));
    }
    let info = json!({"title": "hyperion-vault", "version": env!("CARGO_PKG_VERSION")});
    json!({"openapi": "3.0.2", "info": info, "paths": paths})
}

fn operation(route: &RouteHelp) -> Value {
    const LIST: Field = Field::new("list", FieldKind::Choice(&["true"]), "Must be true.").required();
    let responses = json!({"2XX": {"description": "Success"}});
    if matches!(route.verb, Verb::Write | Verb::Patch) {
        let properties: Map<_, _> =
            route.fields.iter().map(|field| (field.name.to_owned(), schema(field))).collect();
        let body = json!({"content": {"application/json": {"schema": {"type": "object", "properties": properties}}}});
        return json!({"summary": route.summary, "requestBody": body, "responses": responses});
    }
    let fields = route.fields.iter().chain((route.verb == Verb::List).then_some(&LIST));
    let parameters: Vec<_> = fields.map(|field| parameter(field, "query")).collect();
    json!({"summary": route.summary, "parameters": parameters, "responses": responses})
}

fn parameter(field: &Field, place: &str) -> Value {
    let is_required = place == "path" || field.prominence == Prominence::Required;
    json!({"name": field.name, "in": place, "required": is_required, "schema": schema(field)})
}

fn schema(field: &Field) -> Value {
    let description = field.help.trim();
    let kind = match field.kind {
        FieldKind::Choice(values) => {
            return json!({"description": description, "type": "string", "enum": values});
        }
        FieldKind::List => {
            return json!({"description": description, "type": "array", "items": {"type": "string"}});
        }
        // An object or an array.
        FieldKind::Json | FieldKind::Versions => return json!({"description": description}),
        FieldKind::Number => "integer",
        FieldKind::Flag | FieldKind::Verdict(..) => "boolean",
        FieldKind::Text
        | FieldKind::Lines
        | FieldKind::Bytes
        | FieldKind::Encoded
        | FieldKind::Duration
        | FieldKind::Image
        | FieldKind::Time => "string",
    };
    json!({"description": description, "type": kind})
}
