//! Kubernetes label selectors, which admit namespaces by their labels.

use std::collections::BTreeMap;

use hyperion_vault_formats::{read_map, read_yaml_map};
use serde::Deserialize;

const SELECTOR_BYTES_MAX: usize = 4_096;

pub(super) type Labels = BTreeMap<String, String>;

/// All requirements must hold, so an empty selector matches everything.
#[derive(Debug)]
pub struct LabelSelector(Vec<Requirement>);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Requirement {
    key: String,
    operator: Operator,
    #[serde(default)]
    values: Vec<String>,
}

#[derive(Debug, Clone, Copy, Deserialize)]
enum Operator {
    In,
    NotIn,
    Exists,
    DoesNotExist,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    #[error("must have at most {SELECTOR_BYTES_MAX} bytes")]
    TooLong,
    #[error("must be a JSON or YAML object with only matchLabels and matchExpressions")]
    Shape,
    #[error("must map labels to strings in matchLabels; quote numbers and booleans")]
    Labels,
    #[error(
        "needs a key and an operator in each expression: In or NotIn with values, or Exists or DoesNotExist without"
    )]
    Expression,
}

impl LabelSelector {
    /// Rejects unknown fields, because a misspelt one would match every namespace.
    pub fn parse(text: &str) -> Result<LabelSelector, SelectorError> {
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(SelectorError::TooLong);
        }
        let fields = read_map(text).or_else(|_| read_yaml_map(text)).map_err(|_| SelectorError::Shape)?;
        if fields.is_empty() && !text.trim_start().starts_with('{') {
            return Err(SelectorError::Shape);
        }
        let mut requirements = Vec::new();
        for (field, value) in fields.iter() {
            let json = value.json().unwrap_or_default();
            requirements.extend(match field {
                "matchLabels" => {
                    let labels: Labels = serde_json::from_str(json).map_err(|_| SelectorError::Labels)?;
                    labels
                        .into_iter()
                        .map(|(key, value)| Requirement { key, operator: Operator::In, values: vec![value] })
                        .collect()
                }
                "matchExpressions" => {
                    serde_json::from_str::<Vec<Requirement>>(json).map_err(|_| SelectorError::Expression)?
                }
                _ => return Err(SelectorError::Shape),
            });
        }
        let is_valid = |each: &Requirement| {
            matches!(each.operator, Operator::Exists | Operator::DoesNotExist) == each.values.is_empty()
        };
        if requirements.iter().all(is_valid) {
            Ok(LabelSelector(requirements))
        } else {
            Err(SelectorError::Expression)
        }
    }

    #[must_use]
    pub fn matches(&self, labels: &Labels) -> bool {
        self.0.iter().all(|Requirement { key, operator, values }| {
            let is_listed = labels.get(key).is_some_and(|value| values.contains(value));
            match operator {
                Operator::In => is_listed,
                Operator::NotIn => !is_listed,
                Operator::Exists => labels.contains_key(key),
                Operator::DoesNotExist => !labels.contains_key(key),
            }
        })
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn all_requirements_must_hold() {
        let labels = Labels::from([("team".to_owned(), "shop".to_owned())]);
        for (text, expected) in [
            ("{}", true),
            (r#"{"matchLabels": {"team": "shop"}}"#, true),
            ("matchLabels:\n  team: shop\n  tier: web\n", false),
            ("matchExpressions: [{key: team, operator: In, values: [a, shop]}]", true),
            ("matchExpressions: [{key: team, operator: NotIn, values: [shop]}]", false),
            (
                "matchExpressions: [{key: tier, operator: NotIn, values: [web]}, {key: team, operator: Exists}]",
                true,
            ),
            ("matchLabels: {team: shop}\nmatchExpressions: [{key: team, operator: DoesNotExist}]", false),
        ] {
            assert_eq!(LabelSelector::parse(text).unwrap().matches(&labels), expected, "{text}");
        }
    }

    #[test]
    fn rejects_what_could_match_too_much() {
        for text in [
            "team=shop",
            "# only a comment",
            "team: shop",
            "matchLabels:",
            "matchLabel: {team: shop}",
            "matchLabels: {team: true}",
            "matchExpressions: [{key: team, operator: NotIn}]",
            "matchExpressions: [{key: team, operator: Exists, values: [shop]}]",
        ] {
            assert!(LabelSelector::parse(text).is_err(), "{text}");
        }
    }
}
