//! Finds the restrictions that stop applying when the API paths of a mount change.

use super::Policy;
use crate::policy::acl::Granted;
use crate::policy::rule_path::RulePath;
use crate::policy::template::PathSource;

impl Policy {
    /// Whether a `deny`, parameter constraint or wrapping limit at or below `from` lacks an equal rule for the same place
    /// at `to`. Rules that are written for a folder in `prepared` don't count. No folder ends with a slash.
    #[must_use]
    pub fn loses_restriction(&self, from: &str, to: &str, prepared: &[String]) -> bool {
        let restricting = self.rules().iter().filter(|(_, granted)| restricts(granted));
        let rules = Vec::from_iter(restricting.map(|(path, granted)| (pattern(path), granted)));
        rules.iter().any(|(path, granted)| {
            let Some(place) = below(path, from) else { return false };
            let is_prepared =
                |folder: &String| path.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/'));
            !prepared.iter().any(is_prepared)
                && !rules.iter().any(|(other, same)| same == granted && below(other, to) == Some(place))
        })
    }
}

fn restricts(granted: &Granted) -> bool {
    !granted.capabilities.allows_any()
        || granted.constraints.is_some()
        || granted.wrapping.requires_wrapping()
}

/// A template counts as the folder before its first placeholder.
fn pattern(source: &PathSource) -> String {
    let path = match source {
        PathSource::Fixed(path) => path,
        PathSource::Template(template) => &template.enclosing,
    };
    match path {
        RulePath::Exact(text) => text.to_string(),
        RulePath::Prefix(text) => format!("{text}*"),
        RulePath::Wildcard(wildcard) => wildcard.text().to_owned(),
    }
}

/// Returns what a rule's pattern selects below `folder`, or `None` if it matches neither the folder nor anything in it.
fn below<'a>(mut pattern: &'a str, folder: &str) -> Option<&'a str> {
    for name in folder.split('/') {
        let (segment, rest) = pattern.split_once('/').unwrap_or((pattern, ""));
        if let Some(start) = segment.strip_suffix('*') {
            return name.starts_with(start).then_some("*");
        }
        if segment != name && segment != "+" {
            return None;
        }
        pattern = rest;
    }
    Some(pattern)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn denying(paths: &[&str]) -> Policy {
        let rules = paths.iter().map(|path| format!("path {path:?} {{ capabilities = [\"deny\"] }}\n"));
        Policy::parse(&rules.collect::<String>()).unwrap()
    }

    #[test]
    fn a_move_needs_the_same_restriction_at_the_new_path() {
        for (paths, is_lost) in [
            (&["pay/data/card"][..], true),
            (&["pa*"], true),
            (&["pay/data/{{identity.entity.name}}"], true),
            (&["+/data/card"], true),
            (&["pay/data/card", "eu/hr/data/other"], true),
            (&["pay/data/card", "eu/hr/data/card"], false),
            (&["pay/*", "eu/*"], false),
            (&["payroll/*"], false),
            (&["*"], false),
        ] {
            assert_eq!(denying(paths).loses_restriction("pay", "eu/hr", &[]), is_lost, "{paths:?}");
        }
        for (rule, is_lost) in
            [("", false), ("min_wrapping_ttl = \"1m\"", true), ("required_parameters = [\"a\"]", true)]
        {
            let text = format!("path \"pay/x\" {{ capabilities = [\"read\"]\n{rule} }}");
            assert_eq!(Policy::parse(&text).unwrap().loses_restriction("pay", "hr", &[]), is_lost, "{rule}");
        }
    }

    #[test]
    fn an_upgrade_needs_the_restriction_below_data() {
        let prepared = ["kv/data".to_owned()];
        for (paths, is_lost) in [
            (&["kv/root"][..], true),
            (&["kv/+/root"], true),
            (&["kv/root", "kv/data/root"], false),
            (&["kv/*"], false),
        ] {
            assert_eq!(denying(paths).loses_restriction("kv", "kv/data", &prepared), is_lost, "{paths:?}");
        }
    }
}
