//! Finds the rules that rank higher at the destination because they contain a literal `+`.
//!
//! If any segment of a rule starts with `+`, OpenBao and Vault rank the rule as if its first `+` were a wildcard. The
//! destination doesn't, because a wider grant would then override a `deny`.

use super::rewrite::{fill_templates, paths};

/// Returns the first such rule of a policy whose templates all have `value`.
pub(crate) fn higher_ranked_rule<'a>(policy: &'a str, value: &str) -> Option<&'a str> {
    paths(policy).find(|path| {
        // Some JSON encoders escape the character.
        let path = fill_templates(path, value).replace(r"\u002B", "+").replace(r"\u002b", "+");
        let first = path.split('/').find(|segment| segment.contains('+'));
        first != Some("+") && path.split('/').any(|segment| segment.starts_with('+'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_literal_plus_that_the_source_takes_for_the_first_wildcard() {
        for (path, is_found) in [
            ("kv/c++/+", true),
            ("kv/+49/*", true),
            (r"kv/a\u002Bb/\u002b", true),
            ("kv/{{identity.entity.name}}/+/db", true),
            ("kv/{{identity.entity.name}}/*", false),
            ("kv/c++/*", false),
            ("kv/+/c++/+", false),
            ("kv/*", false),
        ] {
            let policy = format!("path \"{path}\" {{ capabilities = [\"read\"] }}");
            assert_eq!(higher_ranked_rule(&policy, "a+b"), is_found.then_some(path));
        }
    }
}
