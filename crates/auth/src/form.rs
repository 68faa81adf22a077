//! The forms from which the web UI builds its pages for an auth method.

use std::collections::BTreeMap;

use hyperion_vault_engine::secret_json;
use serde::Serialize;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::AuthError;

/// Shows the response of a read route, and is saved through the write route with the same pattern.
#[derive(Clone, Copy)]
pub struct Form {
    pub pattern: &'static str,
    pub inputs: &'static [Input],
}

#[derive(Clone, Copy)]
pub struct Input {
    /// The field in requests and responses.
    pub field: &'static str,
    /// The name of the input in the page.
    pub key: &'static str,
    pub label: &'static str,
    pub kind: InputKind,
    pub hint: &'static str,
    /// The value for a new row.
    pub default: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum InputKind {
    Text,
    /// Text with line breaks, such as PEM.
    Document,
    /// Never shown, and omitted from the request if left empty.
    Secret,
    /// Yes or no. The default is no, unless it is `true`.
    Flag,
    List,
    /// An object with one or more values for each name.
    Pairs,
    /// A whole number. Zero is shown as empty.
    Count,
    /// Seconds, with the label for zero.
    Duration(&'static str),
    /// Values and their labels. The first is the default.
    Choice(&'static [(&'static str, &'static str)]),
}

impl Input {
    #[must_use]
    pub const fn new(field: &'static str, label: &'static str, kind: InputKind) -> Input {
        Input { field, key: field, label, kind, hint: "", default: "" }
    }

    #[must_use]
    pub const fn key(self, key: &'static str) -> Input {
        Input { key, ..self }
    }

    #[must_use]
    pub const fn hint(self, hint: &'static str) -> Input {
        Input { hint, ..self }
    }

    #[must_use]
    pub const fn with_default(self, default: &'static str) -> Input {
        Input { default, ..self }
    }
}

/// The fields of a write that does not come from the Vault API.
#[derive(Default)]
pub struct Submission {
    values: BTreeMap<&'static str, Value>,
    secrets: BTreeMap<&'static str, Zeroizing<String>>,
}

impl Submission {
    /// Sets a field, unless the value is `None`.
    #[must_use]
    pub fn with(mut self, field: &'static str, value: impl Into<Value>) -> Submission {
        self.values.extend(Some((field, value.into())).filter(|(_, value)| !value.is_null()));
        self
    }

    #[must_use]
    pub fn with_secret(mut self, field: &'static str, secret: Option<Zeroizing<String>>) -> Submission {
        self.secrets.extend(secret.map(|secret| (field, secret)));
        self
    }

    #[must_use]
    pub fn get(&self, field: &str) -> Option<&Value> {
        self.values.get(field)
    }

    pub fn to_json(&self) -> Result<Zeroizing<Vec<u8>>, AuthError> {
        #[derive(Serialize)]
        struct Body<'a> {
            #[serde(flatten)]
            values: &'a BTreeMap<&'static str, Value>,
            #[serde(flatten)]
            secrets: BTreeMap<&'a str, &'a str>,
        }
        let secrets = self.secrets.iter().map(|(field, secret)| (*field, secret.as_str())).collect();
        secret_json::to_vec(&Body { values: &self.values, secrets }).map_err(AuthError::internal)
    }
}
