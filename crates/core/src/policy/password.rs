//! Password policies, which describe generated passwords in Vault's syntax.

use std::iter::repeat_n;

use super::document::{PolicyError, decode};
use super::parser;

/// Vault's limits, so that a policy is valid in both products.
const LENGTH_MIN: usize = 4;
const LENGTH_MAX: usize = 100;
const ALPHABET_CHARS_MAX: usize = 256;
const TEXT_BYTES_MAX: usize = 16 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PasswordPolicyError {
    #[error(transparent)]
    Syntax(#[from] PolicyError),
    #[error("`length` must be from {LENGTH_MIN} to {LENGTH_MAX}")]
    Length,
    #[error("at least one `rule \"charset\"` block is required, each with a `charset` that is not empty")]
    NoCharset,
    #[error("a `charset` must contain only printable characters")]
    Unprintable,
    #[error("the rules must have at most {ALPHABET_CHARS_MAX} different characters")]
    AlphabetTooLarge,
    #[error("the rules require {required} characters, but `length` is {length}")]
    TooShort { required: usize, length: usize },
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct CharsetRule {
    pub charset: Vec<char>,
    pub min_chars: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PasswordPolicy {
    text: Box<str>,
    length: usize,
    rules: Vec<CharsetRule>,
    alphabet: Vec<char>,
}

impl PasswordPolicy {
    /// Parses HCL or JSON, optionally base64-encoded. Unknown keys are refused, because a misspelled one would weaken
    /// the passwords unnoticed.
    pub fn parse(input: &str) -> Result<PasswordPolicy, PasswordPolicyError> {
        if input.len() > TEXT_BYTES_MAX {
            return Err(PolicyError::TooLong { max: TEXT_BYTES_MAX }.into());
        }
        let text = decode(input);
        let (length, mut rules) = parser::password::parse(&text)?;
        if !(LENGTH_MIN..=LENGTH_MAX).contains(&length) {
            return Err(PasswordPolicyError::Length);
        }
        if rules.is_empty() || rules.iter().any(|rule| rule.charset.is_empty()) {
            return Err(PasswordPolicyError::NoCharset);
        }
        let mut alphabet: Vec<char> = rules.iter().flat_map(|rule| rule.charset.iter().copied()).collect();
        for set in rules.iter_mut().map(|rule| &mut rule.charset).chain([&mut alphabet]) {
            set.sort_unstable();
            set.dedup();
        }
        if alphabet.iter().any(|&char| char.is_control() || (char.is_whitespace() && char != ' ')) {
            return Err(PasswordPolicyError::Unprintable);
        }
        if alphabet.len() > ALPHABET_CHARS_MAX {
            return Err(PasswordPolicyError::AlphabetTooLarge);
        }
        let required = rules.iter().map(|rule| rule.min_chars).fold(0, usize::saturating_add);
        if required > length {
            return Err(PasswordPolicyError::TooShort { required, length });
        }
        Ok(PasswordPolicy { text: text.into(), length, rules, alphabet })
    }

    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Every character that a password can contain.
    #[must_use]
    pub fn alphabet(&self) -> &[char] {
        &self.alphabet
    }

    /// Returns, for each character of a password, the set from which it is drawn. The result must be shuffled.
    pub fn sets(&self) -> impl Iterator<Item = &[char]> {
        let required = self.rules.iter().flat_map(|rule| repeat_n(rule.charset.as_slice(), rule.min_chars));
        required.chain(repeat_n(self.alphabet.as_slice(), self.length)).take(self.length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sets(text: &str) -> Result<String, String> {
        let policy = PasswordPolicy::parse(text).map_err(|error| error.to_string())?;
        Ok(policy.sets().map(String::from_iter).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn every_spelling_gives_the_same_rules() {
        for text in [
            "\u{feff}length = 4 # short\r\nrule \"charset\" { charset = \"aäa\" }\r\nrule \"charset\" {\r\ncharset = \"1\"\r\nmin-chars = 2\r\n}",
            r#"{"length": 4, "rule": {"charset": [{"charset": "aä"}, {"charset": "1", "min-chars": 2}]}}"#,
            r#"{"length": "4", "rule": [{"charset": {"charset": "aä"}}, {"charset": [{"charset": "1", "min-chars": 2}]}]}"#,
        ] {
            assert_eq!(sets(text).as_deref(), Ok("1 1 1aä 1aä"), "{text}");
        }
    }

    #[test]
    fn errors_name_the_cause() {
        for (length, rule, cause) in [
            (3, r#"charset = "ab""#, "from 4 to 100"),
            (101, r#"charset = "ab""#, "from 4 to 100"),
            (8, "min-chars = 1", "not empty"),
            (8, r#"charset = "a\n""#, "printable"),
            (8, r#"charset = "ab" min-chars = 9"#, "require 9 characters"),
            (8, r#"charset = "ab" min-chars = -1"#, "a whole number"),
            (8, r#"charset = "ab" min_chars = 1"#, "line 2: expected `charset` or `min-chars`"),
        ] {
            let refused = sets(&format!("length = {length}\nrule \"charset\" {{ {rule} }}"));
            assert!(refused.as_ref().is_err_and(|error| error.contains(cause)), "{refused:?}");
        }
    }
}
