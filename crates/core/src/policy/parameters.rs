//! Parameter constraints: `allowed_parameters`, `denied_parameters` and `required_parameters`.
//!
//! They refer to the fields of a Vault API request. A rule that has them therefore grants no write until a frontend has
//! checked the request against them, which only the Vault API can do.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::capability::{Capability, CapabilitySet};

/// The key that stands for all parameters.
pub(super) const ANY: &str = "*";
/// The only parameter that other frontends' reads have an equivalent of.
const VERSION: &str = "version";

/// A value in a policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParameterValue {
    /// May start or end with the wildcard `*`.
    Text(Box<str>),
    /// A number, a boolean or `null`, as written.
    Literal(Box<str>),
    List(Vec<ParameterValue>),
    Object(BTreeMap<String, ParameterValue>),
}

/// A value in a request.
pub trait SubmittedValue {
    /// Whether this has the type and the value of `allowed`.
    fn is(&self, allowed: &ParameterValue) -> bool;
    /// Whether a handler could read this as `denied`, after converting its type or splitting it into a list.
    fn may_mean(&self, denied: &ParameterValue) -> bool;
}

/// The values for each parameter name, which is in lower case. An empty list stands for all values.
pub(super) type ValueLists = BTreeMap<String, Vec<ParameterValue>>;

/// The constraints of one rule.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ParameterRules {
    pub(super) allowed: ValueLists,
    pub(super) denied: ValueLists,
    pub(super) required: BTreeSet<String>,
}

impl ParameterRules {
    /// Whether the request satisfies the constraints. A repeated parameter must satisfy them each time.
    pub fn accepts<V: SubmittedValue>(&self, parameters: &[(&str, V)]) -> bool {
        let is_present = |required: &String| parameters.iter().any(|(name, _)| name == required);
        self.required.iter().all(is_present)
            && parameters.iter().all(|(name, value)| self.accepts_one(&name.to_lowercase(), value))
    }

    /// Whether the rule constrains `policies` but not `roles`. Its author did not mean to leave the choice of roles open.
    #[must_use]
    pub fn restricts_only_policies(&self) -> bool {
        // Token roles call these fields `allowed_policies`, `allowed_policies_glob` and `allowed_roles`.
        let mentions = |word: &str| {
            self.allowed
                .keys()
                .chain(self.denied.keys())
                .any(|name| name.contains(word) && name != "token_roles")
        };
        mentions("policies") && !mentions("roles")
    }

    /// Whether the rule constrains any field that assigns policies or roles.
    #[must_use]
    pub fn restricts_assignments(&self) -> bool {
        self.allowed
            .keys()
            .chain(self.denied.keys())
            .any(|name| name.contains("policies") || name.contains("roles"))
    }

    /// Whether some value of the parameter `name` is accepted. [`ANY`] stands for a parameter of the client's choice.
    pub(super) fn may_accept(&self, name: &str) -> bool {
        let is_allowed = name == ANY
            || self.allowed.is_empty()
            || self.allowed.contains_key(name)
            || self.allowed.contains_key(ANY);
        is_allowed && !self.denied.contains_key(ANY) && !self.denied.get(name).is_some_and(Vec::is_empty)
    }

    fn accepts_one(&self, name: &str, value: &impl SubmittedValue) -> bool {
        let denies =
            |values: &Vec<_>| values.is_empty() || values.iter().any(|denied| value.may_mean(denied));
        if self.denied.contains_key(ANY) || self.denied.get(name).is_some_and(denies) {
            return false;
        }
        match self.allowed.get(name) {
            Some(values) => values.is_empty() || values.iter().any(|allowed| value.is(allowed)),
            None => self.allowed.is_empty() || self.allowed.contains_key(ANY),
        }
    }

    /// The capabilities that the rule withholds from a request that was not checked.
    pub(super) fn withheld(&self) -> CapabilitySet {
        use Capability::{Create, Patch, Read, Update};
        let allows_versions = match self.allowed.get(VERSION) {
            Some(values) => values.is_empty(),
            None => self.allowed.is_empty() || self.allowed.contains_key(ANY),
        };
        let denies_versions = self.denied.contains_key(ANY) || self.denied.contains_key(VERSION);
        if self.required.is_empty() && allows_versions && !denies_versions {
            CapabilitySet::of(&[Create, Patch, Update])
        } else {
            CapabilitySet::of(&[Create, Patch, Read, Update])
        }
    }

    /// Adds the constraints of another rule for the same path.
    pub(super) fn merge(&mut self, other: &ParameterRules) {
        for (own, others) in [(&mut self.allowed, &other.allowed), (&mut self.denied, &other.denied)] {
            others.iter().for_each(|(name, values)| add_values(own, name, values));
        }
        self.required.extend(other.required.iter().cloned());
    }
}

/// Describes the constraints as in `required: ttl; allowed: ttl (1h or 2h)`.
impl fmt::Display for ParameterRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = |(name, values): (&String, &Vec<ParameterValue>)| match values.is_empty() {
            true => name.clone(),
            false => format!("{name} ({})", joined(values, " or ")),
        };
        let lists = [
            ("required", joined(&self.required, ", ")),
            ("allowed", joined(self.allowed.iter().map(entry), ", ")),
            ("denied", joined(self.denied.iter().map(entry), ", ")),
        ];
        let used = lists.iter().filter(|(_, list)| !list.is_empty());
        f.write_str(&joined(used.map(|(label, list)| format!("{label}: {list}")), "; "))
    }
}

impl fmt::Display for ParameterValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ParameterValue::Text(text) | ParameterValue::Literal(text) => f.write_str(text),
            ParameterValue::List(items) => write!(f, "[{}]", joined(items, ", ")),
            ParameterValue::Object(members) => {
                write!(
                    f,
                    "{{{}}}",
                    joined(members.iter().map(|(name, value)| format!("{name} = {value}")), ", ")
                )
            }
        }
    }
}

fn joined(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// Forms the union of two value lists, in which an empty list stands for all values.
pub(super) fn add_values(lists: &mut ValueLists, name: &str, values: &[ParameterValue]) {
    match lists.get_mut(name) {
        Some(own) if own.is_empty() || values.is_empty() => own.clear(),
        Some(own) => own.extend_from_slice(values),
        None => drop(lists.insert(name.to_owned(), values.to_vec())),
    }
}
