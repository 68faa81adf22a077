//! Query string parsing. Unknown parameters are accepted, and handlers can report them in a warning.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;

/// The parameter used by clients that cannot send the `LIST` method.
const LIST: &str = "list";
/// The values that Go's `strconv.ParseBool` accepts as true.
const TRUE_VALUES: [&str; 6] = ["1", "t", "T", "true", "TRUE", "True"];

pub(crate) fn is_list_query(query: Option<&str>) -> bool {
    has_flag(query, LIST)
}

/// Whether the parameter `flag` is true.
pub(crate) fn has_flag(query: Option<&str>, flag: &str) -> bool {
    parameters(query.unwrap_or_default()).any(|(name, value)| name == flag && TRUE_VALUES.contains(&&*value))
}

/// Iterates over the decoded names and values.
pub(crate) fn parameters(query: &str) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (decode(name), decode(value))
    })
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

fn decode(text: &str) -> Cow<'_, str> {
    if text.contains('+') {
        let spaced = text.replace('+', " ");
        return Cow::Owned(percent_decode_str(&spaced).decode_utf8_lossy().into_owned());
    }
    percent_decode_str(text).decode_utf8_lossy()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_parameter_accepts_go_booleans() {
        for yes in ["list=true", "list=1", "after=x&list=True"] {
            assert!(is_list_query(Some(yes)), "{yes}");
        }
        for no in ["", "list", "list=false", "list=yes", "lists=true"] {
            assert!(!is_list_query(Some(no)), "{no}");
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
