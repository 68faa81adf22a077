//! A model of a secret and of the changes applied to it.

use serde_json::{Value, json};

/// Long enough that no version expires during a run.
const GRACE_SECS: u64 = 86_400;

/// The expected state of a secret, including all versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Model {
    pub(super) automatic: bool,
    /// Updated together with a manual secret's value, which exposes partially applied changes.
    pub(super) description: String,
    /// Values from version 1 onwards. `None` is a generated value that the client never received.
    pub(super) values: Vec<Option<String>>,
}

impl Model {
    pub(super) fn version(&self) -> u64 {
        self.values.len() as u64
    }

    /// Returns whether the observed state matches this model. Unknown values match anything.
    pub(super) fn matches(&self, observed: &Model) -> bool {
        let same =
            |(model, observed): (&Option<String>, &Option<String>)| model.is_none() || model == observed;
        self.automatic == observed.automatic
            && self.description == observed.description
            && self.values.len() == observed.values.len()
            && self.values.iter().zip(&observed.values).all(same)
    }
}

#[derive(Debug, Clone)]
pub(super) enum Change {
    Create {
        automatic: bool,
        text: String,
    },
    /// Sets both the value and the description.
    Update {
        text: String,
    },
    /// Sets only the description, which creates no version.
    Describe {
        text: String,
    },
    Rotate,
    Delete,
}

impl Change {
    pub(super) fn method(&self) -> &'static str {
        match self {
            Change::Create { .. } | Change::Rotate => "POST",
            Change::Update { .. } | Change::Describe { .. } => "PUT",
            Change::Delete => "DELETE",
        }
    }

    pub(super) fn path(&self, name: &str) -> String {
        match self {
            Change::Create { .. } => "/v1/secrets".to_owned(),
            Change::Rotate => format!("/v1/secrets/{name}/rotate"),
            _ => format!("/v1/secrets/{name}"),
        }
    }

    pub(super) fn body(&self, name: &str) -> Option<Value> {
        Some(match self {
            Change::Create { automatic: true, text } => json!({"name": name, "kind": "automatic",
                "rotation_interval_secs": 86_400, "grace_period_secs": GRACE_SECS, "description": text}),
            Change::Create { automatic: false, text } => {
                json!({"name": name, "kind": "manual", "value": text,
                "grace_period_secs": GRACE_SECS, "description": text})
            }
            Change::Update { text } => json!({"value": text, "description": text}),
            Change::Describe { text } => json!({"description": text}),
            Change::Rotate | Change::Delete => return None,
        })
    }

    pub(super) fn success(&self) -> u16 {
        match self {
            Change::Create { .. } => 201,
            Change::Delete => 204,
            _ => 200,
        }
    }

    /// Returns the audit action for this change.
    pub(super) fn action(&self) -> &'static str {
        match self {
            Change::Create { .. } => "secret.create",
            Change::Update { .. } | Change::Describe { .. } => "secret.update",
            Change::Rotate => "secret.rotate",
            Change::Delete => "secret.delete",
        }
    }

    /// Returns the state after this change. `generated` is the value in the response, if any.
    pub(super) fn apply(&self, before: Option<&Model>, generated: Option<String>) -> Option<Model> {
        let mut model = before.cloned();
        match (self, &mut model) {
            (Change::Create { automatic, text }, _) => {
                let value = if *automatic { generated } else { Some(text.clone()) };
                let description = text.clone();
                return Some(Model { automatic: *automatic, description, values: vec![value] });
            }
            (Change::Update { text }, Some(model)) => {
                model.values.push(Some(text.clone()));
                model.description.clone_from(text);
            }
            (Change::Describe { text }, Some(model)) => model.description.clone_from(text),
            (Change::Rotate, Some(model)) => model.values.push(generated),
            (Change::Delete, _) => return None,
            (change, None) => panic!("{change:?} of a secret that isn't there"),
        }
        model
    }
}
