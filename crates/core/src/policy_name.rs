//! Validated policy names.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::limits::{POLICY_NAME_BYTES_MAX, TOKEN_POLICIES_MAX};
use crate::policy::{DEFAULT_POLICY, ROOT_POLICY};
use crate::short_text::{ShortText, ShortTextError};

/// The reserved policy of wrapping tokens.
pub const RESPONSE_WRAPPING: &str = "response-wrapping";

/// The name of a policy: 1 to 128 bytes of UTF-8 in lower case, without control characters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct PolicyName(#[n(0)] ShortText<POLICY_NAME_BYTES_MAX>);

impl PolicyName {
    /// Policies that always exist.
    pub const BUILT_IN: [&str; 2] = [DEFAULT_POLICY, ROOT_POLICY];

    /// Validates and lowercases a name. Decoding does not lowercase, so stored names are unaffected by changes to
    /// Unicode case mappings.
    pub fn parse(text: &str) -> Result<PolicyName, ShortTextError> {
        if text.is_empty() {
            return Err(ShortTextError::Empty);
        }
        Ok(PolicyName(ShortText::parse(&text.to_lowercase())?))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    #[must_use]
    pub fn is_root(&self) -> bool {
        self.as_str() == ROOT_POLICY
    }

    #[must_use]
    pub fn is_default(&self) -> bool {
        self.as_str() == DEFAULT_POLICY
    }

    #[must_use]
    pub fn is_built_in(&self) -> bool {
        PolicyName::BUILT_IN.contains(&self.as_str())
    }

    #[must_use]
    pub fn can_be_written(&self) -> bool {
        !matches!(self.as_str(), ROOT_POLICY | RESPONSE_WRAPPING)
    }

    /// Whether no segment is empty, `.` or `..`. In a URL, such a name would be taken for another policy's.
    #[must_use]
    pub fn is_normalized_path(&self) -> bool {
        !self.as_str().split('/').any(|segment| matches!(segment, "" | "." | ".."))
    }

    #[must_use]
    pub fn can_be_deleted(&self) -> bool {
        self.can_be_written() && self.as_str() != DEFAULT_POLICY
    }
}

impl fmt::Display for PolicyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The list exceeds [`TOKEN_POLICIES_MAX`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must have at most {TOKEN_POLICIES_MAX} policies")]
pub struct TooManyPolicyNames;

/// A sorted set of at most [`TOKEN_POLICIES_MAX`] policy names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct PolicyNames(#[n(0)] Vec<PolicyName>);

impl PolicyNames {
    /// Sorts and deduplicates the names before checking the limit.
    pub fn new(names: impl IntoIterator<Item = PolicyName>) -> Result<PolicyNames, TooManyPolicyNames> {
        let mut names: Vec<_> = names.into_iter().collect();
        names.sort_unstable();
        names.dedup();
        if names.len() > TOKEN_POLICIES_MAX { Err(TooManyPolicyNames) } else { Ok(PolicyNames(names)) }
    }

    /// Returns a set containing only `root`.
    #[must_use]
    pub fn root() -> PolicyNames {
        PolicyNames(PolicyName::parse(ROOT_POLICY).into_iter().collect())
    }

    pub fn iter(&self) -> std::slice::Iter<'_, PolicyName> {
        self.0.iter()
    }

    #[must_use]
    pub fn as_slice(&self) -> &[PolicyName] {
        &self.0
    }

    #[must_use]
    pub fn contains(&self, name: &PolicyName) -> bool {
        self.0.binary_search(name).is_ok()
    }

    /// Whether the set contains `root`.
    #[must_use]
    pub fn contains_root(&self) -> bool {
        self.0.iter().any(PolicyName::is_root)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn name(text: &str) -> PolicyName {
        PolicyName::parse(text).unwrap()
    }

    #[test]
    fn validates_and_lowercases_name() {
        assert_eq!(name("Team A/Äpfel").as_str(), "team a/äpfel");
        assert_eq!(PolicyName::parse(""), Err(ShortTextError::Empty));
        assert!(PolicyName::parse(&"x".repeat(129)).is_err());
    }

    #[test]
    fn protects_built_in_policies() {
        assert!(!name("ROOT").can_be_written() && !name("response-wrapping").can_be_written());
        assert!(name("default").can_be_written() && !name("default").can_be_deleted());
        assert!(name("app").can_be_deleted());
    }

    #[test]
    fn sorts_and_deduplicates_names() {
        let names = PolicyNames::new(["b", "a", "B"].map(name)).unwrap();
        assert_eq!(names.as_slice(), ["a", "b"].map(name));
        assert!(names.contains(&name("b")) && !names.contains(&name("c")) && !names.contains_root());
        let many = (0..=TOKEN_POLICIES_MAX).map(|number| name(&number.to_string()));
        assert_eq!(PolicyNames::new(many), Err(TooManyPolicyNames));
    }
}
