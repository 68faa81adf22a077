//! Shows the fields of an auth method on an admin page, and turns their edits into the fields of a write.

use std::collections::BTreeMap;

use hyperion_vault_app::error::AppError;
use hyperion_vault_auth::form::Submission;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::{Field, FieldKind};
use serde_json::Value;

use super::edits::Edits;
use crate::view::{Input, InputKind};

/// The fields that all users, login roles and group mappings have.
pub(super) const GRANTS: &[Field; 2] = &[
    Field::new("token_roles", FieldKind::List, "").labeled("Roles").keyed("roles"),
    Field::new(
        "token_policies",
        FieldKind::List,
        "Removed policies and roles end at once. Added ones give access from the next login.",
    )
    .labeled("Policies")
    .keyed("policies"),
];

/// The further fields of users and login roles.
pub(super) const LIMITS: &[Field] = &[
    Field::new("token_ttl", FieldKind::Duration, "")
        .labeled("Token lifetime")
        .zero_label("the auth method's default")
        .keyed("ttl"),
    Field::new(
        "token_bound_cidrs",
        FieldKind::List,
        "One address or network per line. Leave empty to allow any.",
    )
    .labeled("Allowed IP addresses")
    .keyed("addresses"),
];

type Pairs = BTreeMap<String, Vec<String>>;

/// `stored` is the response of the form's read route, or `None` for a new row.
pub(super) fn inputs(fields: impl IntoIterator<Item = &'static Field>, stored: Option<&Value>) -> Vec<Input> {
    fields.into_iter().map(|field| input(field, stored)).collect()
}

/// Builds [`GRANTS`] as choices among the existing roles and policies.
pub(super) fn grant_inputs(offered: [Vec<String>; 2], stored: Option<&Value>) -> Vec<Input> {
    let inputs = GRANTS.iter().zip(offered).map(|(field, offered)| {
        described(Input::choices(field.form.key, "", &offered, texts(value(field, stored))), field)
    });
    inputs.collect()
}

fn input(field: &Field, stored: Option<&Value>) -> Input {
    let key = field.form.key;
    let value = value(field, stored);
    let text = value.as_str().unwrap_or(field.form.initial);
    let number = value.as_u64().filter(|number| *number > 0);
    let input = match field.kind {
        _ if field.is_secret && stored.is_some() => {
            return described(Input::password(key, ""), field).hint("Leave empty to keep the stored one.");
        }
        _ if field.is_secret => Input::password(key, ""),
        FieldKind::Lines => Input::new(InputKind::Lines, key, "", text),
        FieldKind::Flag => {
            let is_set = value.as_bool().unwrap_or(field.form.initial == "true");
            Input::select(key, "", &[("false", "No"), ("true", "Yes")], &is_set.to_string())
        }
        FieldKind::List => Input::lines(key, "", &texts(value)),
        FieldKind::Json => pairs_input(key, value),
        FieldKind::Number => {
            Input::text(key, "", &number.map(|number| number.to_string()).unwrap_or_default())
        }
        FieldKind::Duration => Input::ttl(key, "", number.map(Seconds::new), field.form.zero_label),
        FieldKind::Choice(values) => {
            let labels = if field.form.choice_labels.is_empty() { values } else { field.form.choice_labels };
            let options = Vec::from_iter(values.iter().copied().zip(labels.iter().copied()));
            let stored = texts(value).pop();
            Input::select(
                key,
                "",
                &options,
                stored.as_deref().or(values.first().copied()).unwrap_or_default(),
            )
        }
        _ => Input::text(key, "", text),
    };
    described(input, field)
}

/// Adds the label, and the help unless the field has none.
fn described(input: Input, field: &Field) -> Input {
    let hint = if field.help.is_empty() { input.hint } else { field.help };
    Input { label: field.label().into(), hint, ..input }
}

fn value<'a>(field: &Field, stored: Option<&'a Value>) -> &'a Value {
    stored.and_then(|stored| stored.get(field.name)).unwrap_or(&Value::Null)
}

fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::Null => Vec::new(),
        Value::Array(items) => items.iter().flat_map(texts).collect(),
        Value::String(text) => vec![text.clone()],
        other => vec![other.to_string()],
    }
}

fn pairs_input(key: &'static str, value: &Value) -> Input {
    let pairs: Pairs =
        value.as_object().into_iter().flatten().map(|(name, values)| (name.clone(), texts(values))).collect();
    let lines =
        pairs.iter().flat_map(|(name, values)| values.iter().map(move |value| format!("{name}={value}")));
    let lines: Vec<_> = lines.collect();
    if lines.iter().any(|line| line.contains(['\r', '\n'])) || parse_pairs(&lines) != Some(pairs) {
        return Input::select("unchanged", "", &[("", "Unchanged")], "")
            .hint("These cannot be written as NAME=VALUE lines. Edit them with the CLI.");
    }
    Input::lines(key, "", &lines).hint("One NAME=VALUE per line. Repeat a name to allow several values.")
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
pub(super) fn submission(
    fields: impl IntoIterator<Item = &'static Field>,
    edits: &Edits<'_>,
) -> Result<Submission, AppError> {
    fields.into_iter().try_fold(Submission::default(), |sent, field| {
        let key = field.form.key;
        Ok(match field.kind {
            _ if field.is_secret => sent.with_secret(field.name, edits.secret(key)),
            FieldKind::List => sent.with(field.name, edits.list(key)),
            FieldKind::Number | FieldKind::Duration => sent.with(field.name, edits.number(key)?),
            FieldKind::Json => {
                let invalid =
                    || AppError::Invalid(format!("write each line of {} as NAME=VALUE", field.label()));
                let pairs =
                    edits.list(key).map(|lines| parse_pairs(&lines).ok_or_else(invalid)).transpose()?;
                sent.with(field.name, pairs.map(Value::from_iter))
            }
            _ => sent.with(field.name, edits.text(key)),
        })
    })
}
