//! Query string parsing. Unknown parameters are accepted, and handlers can report them in a warning.

use std::borrow::Cow;

use hyperion_vault_pipeline::RequestError;

use crate::error::invalid;

/// The parameter used by clients that cannot send the `LIST` method.
pub(crate) const LIST: &str = "list";
/// The same for OpenBao's `SCAN`.
pub(crate) const SCAN: &str = "scan";
/// The values that Go's `strconv.ParseBool` accepts as true.
const TRUE_VALUES: [&str; 6] = ["1", "t", "T", "true", "TRUE", "True"];
/// Those that it accepts as false, and the empty value, which counts as omitted.
const FALSE_VALUES: [&str; 7] = ["0", "f", "F", "false", "FALSE", "False", ""];

/// Whether the parameter `flag` is true.
pub(crate) fn has_flag(query: &str, flag: &str) -> bool {
    parameters(query).any(|(name, value)| name == flag && TRUE_VALUES.contains(&&*value))
}

/// Fails if the parameter `flag` is neither true nor false.
pub(crate) fn check_flag(query: &str, flag: &str) -> Result<(), RequestError> {
    let is_boolean = |value: &str| TRUE_VALUES.contains(&value) || FALSE_VALUES.contains(&value);
    if parameters(query).any(|(name, value)| name == flag && !is_boolean(&value)) {
        return Err(invalid(format!("{flag} must be true or false")));
    }
    Ok(())
}

/// Whether the parameter has a value that is not empty.
pub(crate) fn is_given(query: &str, parameter: &str) -> bool {
    parameters(query).any(|(name, value)| name == parameter && !value.is_empty())
}

/// Iterates over the decoded names and values.
pub(crate) fn parameters(query: &str) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    form_urlencoded::parse(query.as_bytes())
}

/// Returns the first value of a parameter.
pub(crate) fn value<'a>(query: &'a str, name: &str) -> Option<Cow<'a, str>> {
    parameters(query).find(|(key, _)| key == name).map(|(_, value)| value)
}

/// Returns the sorted names of the parameters other than `known` and `list`.
pub(crate) fn unknown<'a>(query: &'a str, known: &[&str]) -> Vec<Cow<'a, str>> {
    let unknown = parameters(query).map(|(name, _)| name);
    let mut unknown: Vec<_> = unknown.filter(|name| name != LIST && !known.contains(&&**name)).collect();
    unknown.sort_unstable();
    unknown.dedup();
    unknown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_parameter_accepts_go_booleans() {
        for yes in ["list=true", "list=1", "after=x&list=True"] {
            assert!(has_flag(yes, LIST), "{yes}");
        }
        for no in ["", "list", "list=false", "list=yes", "lists=true"] {
            assert!(!has_flag(no, LIST), "{no}");
        }
    }

    #[test]
    fn finds_values_and_unknown_parameters() {
        let query = "version=2&b=x%20y&a=1+2&b=z&list=true";
        assert_eq!(value(query, "version").as_deref(), Some("2"));
        assert_eq!(value(query, "a").as_deref(), Some("1 2"));
        assert_eq!(value(query, "c"), None);
        assert_eq!(unknown(query, &["version"]), ["a", "b"]);
    }
}
