//! Builds the forms that auth methods declare, and turns their edits into the fields of a write.

use std::collections::BTreeMap;

use hyperion_vault_app::error::AppError;
use hyperion_vault_auth::form::{Input as Declared, InputKind as Kind, Submission};
use hyperion_vault_core::time::Seconds;
use serde_json::Value;

use super::edits::Edits;
use crate::view::{Input, InputKind};

/// The inputs that all users, login roles and group mappings have.
pub(super) const GRANTS: [Declared; 2] = [
    Declared::new("token_roles", "Roles", Kind::List).key("roles"),
    Declared::new("token_policies", "Policies", Kind::List)
        .key("policies")
        .hint("Changes to this list and to the roles apply at the next login."),
];

/// The further inputs of users and login roles.
pub(super) const LIMITS: [Declared; 2] = [
    Declared::new("token_ttl", "Token lifetime", Kind::Duration("the auth method's default")).key("ttl"),
    Declared::new("token_bound_cidrs", "Allowed IP addresses", Kind::List)
        .key("addresses")
        .hint("One address or network per line. Leave empty to allow any."),
];

type Pairs = BTreeMap<String, Vec<String>>;

/// `stored` is the response of the form's read route, or `None` for a new row.
pub(super) fn inputs(declared: &[Declared], stored: Option<&Value>) -> Vec<Input> {
    declared.iter().map(|declared| input(declared, stored)).collect()
}

/// Builds [`GRANTS`] as choices among the existing roles and policies.
pub(super) fn grant_inputs(offered: [Vec<String>; 2], stored: Option<&Value>) -> Vec<Input> {
    let inputs = GRANTS.iter().zip(offered).map(|(declared, offered)| {
        with_hint(
            Input::choices(declared.key, declared.label, &offered, texts(value(declared, stored))),
            declared,
        )
    });
    inputs.collect()
}

fn input(declared: &Declared, stored: Option<&Value>) -> Input {
    let (key, label, value) = (declared.key, declared.label, value(declared, stored));
    let (text, number) =
        (value.as_str().unwrap_or(declared.default), value.as_u64().filter(|number| *number > 0));
    let input = match declared.kind {
        Kind::Text => Input::text(key, label, text),
        Kind::Document => Input::new(InputKind::Lines, key, label, text),
        Kind::Secret if stored.is_some() => {
            return Input::password(key, label).hint("Leave empty to keep the stored one.");
        }
        Kind::Secret => Input::password(key, label),
        Kind::Flag => {
            let is_set = value.as_bool().unwrap_or(declared.default == "true");
            Input::select(
                key,
                label,
                &[("false", "No"), ("true", "Yes")],
                if is_set { "true" } else { "false" },
            )
        }
        Kind::List => Input::lines(key, label, &texts(value)),
        Kind::Pairs => pairs_input(declared, value),
        Kind::Count => Input::text(key, label, &number.map(|number| number.to_string()).unwrap_or_default()),
        Kind::Duration(none) => Input::ttl(key, label, number.map(Seconds::new), none),
        Kind::Choice(options) => {
            let first = options.first().map_or("", |(first, _)| first);
            Input::select(key, label, options, value.as_str().unwrap_or(first))
        }
    };
    with_hint(input, declared)
}

fn with_hint(input: Input, declared: &Declared) -> Input {
    if declared.hint.is_empty() { input } else { input.hint(declared.hint) }
}

fn value<'a>(declared: &Declared, stored: Option<&'a Value>) -> &'a Value {
    stored.and_then(|stored| stored.get(declared.field)).unwrap_or(&Value::Null)
}

fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::Null => Vec::new(),
        Value::Array(items) => items.iter().flat_map(texts).collect(),
        Value::String(text) => vec![text.clone()],
        other => vec![other.to_string()],
    }
}

fn pairs_input(declared: &Declared, value: &Value) -> Input {
    let pairs: Pairs =
        value.as_object().into_iter().flatten().map(|(name, values)| (name.clone(), texts(values))).collect();
    let lines =
        pairs.iter().flat_map(|(name, values)| values.iter().map(move |value| format!("{name}={value}")));
    let lines: Vec<_> = lines.collect();
    if lines.iter().any(|line| line.contains(['\r', '\n'])) || parse_pairs(&lines) != Some(pairs) {
        return Input::select("unchanged", declared.label, &[("", "Unchanged")], "")
            .hint("These cannot be written as NAME=VALUE lines. Edit them with the CLI.");
    }
    Input::lines(declared.key, declared.label, &lines)
        .hint("One NAME=VALUE per line. Repeat a name to allow several values.")
}

fn parse_pairs(lines: &[String]) -> Option<Pairs> {
    let mut pairs = Pairs::new();
    for line in lines {
        let (name, value) = line.split_once('=')?;
        pairs.entry(name.trim().to_owned()).or_default().push(value.trim().to_owned());
    }
    Some(pairs)
}

/// Returns the fields of the changed inputs.
pub(super) fn submission(declared: &[Declared], edits: &Edits<'_>) -> Result<Submission, AppError> {
    declared.iter().try_fold(Submission::default(), |fields, &Declared { field, key, label, kind, .. }| {
        Ok(match kind {
            Kind::Text | Kind::Document | Kind::Flag | Kind::Choice(_) => fields.with(field, edits.text(key)),
            Kind::Secret => fields.with_secret(field, edits.secret(key)),
            Kind::List => fields.with(field, edits.list(key)),
            Kind::Count | Kind::Duration(_) => fields.with(field, edits.number(key)?),
            Kind::Pairs => {
                let invalid = || AppError::Invalid(format!("write each line of {label} as NAME=VALUE"));
                let pairs =
                    edits.list(key).map(|lines| parse_pairs(&lines).ok_or_else(invalid)).transpose()?;
                fields.with(field, pairs.map(Value::from_iter))
            }
        })
    })
}
