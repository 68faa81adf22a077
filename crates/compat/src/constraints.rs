//! Supplies a request's parameters to the parameter constraints of policies. This runs before every handler.
//!
//! As in OpenBao, a write's parameters are the top-level fields of its body, a read's are its query string, and lists and
//! deletions have none. A request that skipped this step would be denied, not left unchecked.

use hyperion_vault_core::policy::{ParameterRules, ParameterValue, SubmittedValue};
use hyperion_vault_pipeline::{Call, RequestError};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::fields::Fields;
use crate::route::{Access, Endpoint, Verb};
use crate::{duration, query};

/// Query parameters that select how this vault serves a read, not what it reads.
pub(crate) const TRANSPORT_PARAMETERS: [&str; 2] = ["consistency", "list"];

pub(crate) async fn supply_parameters(endpoint: Endpoint, call: &mut Call) -> Result<(), RequestError> {
    if matches!(endpoint.access, Access::Probe | Access::Open) {
        return Ok(());
    }
    let path = endpoint.path(call.mount(), &call.parameter);
    match endpoint.verb {
        Verb::Read => {
            let query = call.raw_query().to_owned();
            call.set_parameters(path, move |rules| accepts_query(rules, &query));
        }
        // Only an authenticated client may make the server read a body.
        Verb::Write | Verb::Patch if call.has_constraints_on(&path) => {
            let body = call.peek_bytes().await?;
            Fields::parse(&body)?;
            call.set_parameters(path, move |rules| accepts_body(rules, &body));
        }
        Verb::Write | Verb::Patch | Verb::List | Verb::Delete => {}
    }
    Ok(())
}

fn accepts_query(rules: &ParameterRules, query: &str) -> bool {
    let decoded: Vec<_> =
        query::parameters(query).filter(|(name, _)| !TRANSPORT_PARAMETERS.contains(&&**name)).collect();
    rules.accepts(&Vec::from_iter(decoded.iter().map(|(name, value)| (&**name, Submitted::Query(value)))))
}

/// Whether the JSON body of a write satisfies the constraints.
#[must_use]
pub fn accepts_body(rules: &ParameterRules, body: &[u8]) -> bool {
    Fields::parse(body).is_ok_and(|fields| {
        rules.accepts(&Vec::from_iter(fields.iter().map(|(name, value)| (name, Submitted::Json(value)))))
    })
}

/// A field of a body, or a parameter of a query string.
#[derive(Clone, Copy)]
enum Submitted<'a> {
    Json(&'a RawValue),
    Query(&'a str),
}

impl<'a> Submitted<'a> {
    fn text(self) -> Option<Zeroizing<String>> {
        match self {
            Submitted::Json(json) => serde_json::from_str(json.get()).ok().map(Zeroizing::new),
            Submitted::Query(text) => Some(Zeroizing::new(text.to_owned())),
        }
    }

    fn raw(self) -> &'a str {
        match self {
            Submitted::Json(json) => json.get(),
            Submitted::Query(text) => text,
        }
    }

    fn items(self) -> Option<Vec<Submitted<'a>>> {
        let Submitted::Json(json) = self else { return None };
        let items: Vec<&RawValue> = serde_json::from_str(json.get()).ok()?;
        Some(items.into_iter().map(Submitted::Json).collect())
    }

    fn members(self) -> Option<Fields<'a>> {
        let Submitted::Json(json) = self else { return None };
        Fields::parse(json.get().as_bytes()).ok().filter(|_| json.get().starts_with('{'))
    }

    /// Whether this, or a part of it between commas, can be converted to the scalar `denied`.
    fn may_mean_scalar(self, denied: &str) -> bool {
        let text = self.text();
        let whole = text.as_deref().map_or(self.raw(), String::as_str);
        [whole].into_iter().chain(whole.split(',')).any(|part| is_equivalent(part.trim(), denied))
    }
}

/// Both methods descend only as deep as the policy's value, and at most one level more.
impl SubmittedValue for Submitted<'_> {
    fn is(&self, allowed: &ParameterValue) -> bool {
        match allowed {
            // Handlers split a string at commas, which must not smuggle a second value past a wildcard.
            ParameterValue::Text(pattern) => self.text().is_some_and(|text| {
                **text == **pattern
                    || (pattern.len() > 1 && text.split(',').all(|part| matches_glob(pattern, part.trim())))
            }),
            ParameterValue::Literal(literal) => self.raw() == &**literal,
            ParameterValue::List(expected) => self.items().is_some_and(|items| {
                items.len() == expected.len()
                    && items.iter().zip(expected).all(|(item, expected)| item.is(expected))
            }),
            ParameterValue::Object(expected) => self.members().is_some_and(|members| {
                let is_expected =
                    |(name, value)| expected.get(name).is_some_and(|one| Submitted::Json(value).is(one));
                members.iter().all(is_expected) && expected.keys().all(|name| members.has(name))
            }),
        }
    }

    fn may_mean(&self, denied: &ParameterValue) -> bool {
        if matches!(self, Submitted::Json(json) if json.get() == "null") && is_empty(denied) {
            return true;
        }
        match denied {
            ParameterValue::Text(scalar) | ParameterValue::Literal(scalar) => match self.items() {
                Some(items) => items.iter().any(|item| item.may_mean_scalar(scalar)),
                None => self.may_mean_scalar(scalar),
            },
            ParameterValue::List(all) if all.is_empty() => self.is(denied) || self.may_mean_scalar(""),
            ParameterValue::List(all) => all.iter().all(|one| self.may_mean(one)),
            ParameterValue::Object(all) => self.members().is_some_and(|members| {
                let has = |(name, one): (&String, _)| {
                    members.iter().any(|(key, value)| key == name && Submitted::Json(value).may_mean(one))
                };
                all.iter().all(has) && (!all.is_empty() || members.iter().next().is_none())
            }),
        }
    }
}

/// Whether this is a value that a field can have once `null` has cleared it.
fn is_empty(value: &ParameterValue) -> bool {
    match value {
        ParameterValue::Text(scalar) | ParameterValue::Literal(scalar) => is_equivalent("", scalar),
        ParameterValue::List(all) => all.is_empty(),
        ParameterValue::Object(all) => all.is_empty(),
    }
}

/// As in Vault, `*` is a wildcard only at the start or end of a pattern.
fn matches_glob(pattern: &str, text: &str) -> bool {
    match (pattern.strip_prefix('*'), pattern.strip_suffix('*')) {
        (Some(rest), Some(_)) => text.contains(rest.strip_suffix('*').unwrap_or(rest)),
        (Some(suffix), None) => text.ends_with(suffix),
        (None, Some(prefix)) => text.starts_with(prefix),
        (None, None) => text == pattern,
    }
}

/// Covers the spellings that handlers treat alike: letter case, booleans, numbers and durations.
fn is_equivalent(text: &str, denied: &str) -> bool {
    let text = Zeroizing::new(text.to_lowercase());
    let denied = denied.to_lowercase();
    let is_same_flag = match denied.as_str() {
        "true" => matches!(text.as_str(), "1" | "t"),
        "false" => matches!(text.as_str(), "0" | "f" | ""),
        _ => false,
    };
    let number = |text: &str| text.parse::<f64>().ok().map(f64::to_bits);
    let seconds = |text: &str| duration::parse(text).ok();
    is_same_flag
        || matches_glob(&denied, &text)
        || number(&denied).is_some_and(|denied| number(&text) == Some(denied))
        || seconds(&denied).is_some_and(|denied| seconds(&text) == Some(denied))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use hyperion_vault_core::policy::{Acl, Policy};

    use super::*;

    /// Checks bodies against the merged constraints of rules for one path.
    fn check(rules: &[&str], accepted: &[&str], refused: &[&str]) {
        let text: String = rules.iter().map(|rule| format!("path \"a\" {{ {rule} }}\n")).collect();
        let acl = Acl::compile(&[], &[&Policy::parse(&text).unwrap()]);
        for body in accepted.iter().chain(refused) {
            let is_accepted = accepts_body(acl.constraints("a").unwrap(), body.as_bytes());
            assert_eq!(is_accepted, accepted.contains(body), "{text}{body}");
        }
    }

    #[test]
    fn allowed_values_match_by_type() {
        check(
            &[r#"allowed_parameters = { "A" = ["x*", "*z", true, ["p", "q"], {b = "c"}], b = [] }"#],
            &[
                "",
                r#"{"A":"xy"}"#,
                r#"{"a":"az"}"#,
                r#"{"a":true}"#,
                r#"{"a":["p","q"]}"#,
                r#"{"a":{"b":"c"},"b":1}"#,
            ],
            &[
                r#"{"a":"Xy"}"#,
                r#"{"a":"true"}"#,
                r#"{"a":["x"]}"#,
                r#"{"c":null}"#,
                r#"{"a":"x,root"}"#,
                r#"{"a":"x","a":"y"}"#,
            ],
        );
        check(&[r#"allowed_parameters { "*" = [], a = ["x"] }"#], &[r#"{"b":1}"#], &[r#"{"a":1}"#]);
    }

    #[test]
    fn denied_values_match_in_every_spelling() {
        check(
            &[r#"denied_parameters = { a = ["admin*", true, "1h"], b = [] }"#],
            &[r#"{"a":"dev","c":1}"#, r#"{"a":["dev"]}"#, r#"{"a":false}"#],
            &[
                r#"{"B":null}"#,
                r#"{"a":"Admins"}"#,
                r#"{"a":["dev","admin"]}"#,
                r#"{"a":"dev, admin"}"#,
                r#"{"a":"t"}"#,
                r#"{"a":3600}"#,
            ],
        );
        check(&[r#"denied_parameters = { "*" = [] }"#], &["{}"], &[r#"{"a":1}"#]);
    }

    #[test]
    fn null_cannot_stand_in_for_a_forbidden_empty_value() {
        for empty in ["[]", "{}", r#""""#, "false", "0"] {
            let rule = format!(r#"denied_parameters = {{ a = [{empty}], b = ["x"] }}"#);
            check(&[&rule], &[r#"{"a":"x","b":null}"#], &[r#"{"a":null}"#]);
        }
        check(&[r#"allowed_parameters = { a = ["n*", ["x"]] }"#], &[r#"{"a":["x"]}"#], &[r#"{"a":null}"#]);
    }

    #[test]
    fn rules_for_one_path_add_up() {
        let rules = [
            r#"allowed_parameters = { a = ["x"], b = ["x"] }"#,
            r#"allowed_parameters = { a = [], b = ["y"] } required_parameters = ["B"]"#,
            "",
        ];
        check(&rules, &[r#"{"a":1,"b":"x"}"#, r#"{"b":"y"}"#], &[r#"{"a":1}"#, r#"{"b":"z"}"#]);
    }
}
