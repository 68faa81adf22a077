//! Finds the restrictions that something escapes by getting another path. Rules name paths, and do not follow it.

use super::comparison::{OTHER, common_path};
use super::{Acl, Granted, RulePath};
use crate::mount::Mount;
use crate::policy::operation::Folder;

/// A restriction that applies to one path, and not to the path that replaces it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiftedRule {
    pub old_path: String,
    pub new_path: String,
    /// Whether the rule allows nothing. Otherwise it narrows a broader rule, or has constraints or wrapping limits.
    pub is_denial: bool,
}

impl Acl {
    /// Returns what is lifted if a secret gets another name. If both names end in `/`, everything below them moves.
    #[must_use]
    pub fn lifted_by_move(&self, from: (&Mount, &str), to: (&Mount, &str)) -> Vec<LiftedRule> {
        let path = |(mount, name): (&Mount, &str), folder: Folder| {
            [mount.path(), folder.path_in(self.version_of(mount)), name].concat()
        };
        let is_same_layout = self.version_of(from.0) == self.version_of(to.0);
        let folders = Folder::ALL.into_iter().filter(|folder| is_same_layout || *folder == Folder::Data);
        folders.flat_map(|folder| self.lifted_rules(&path(from, folder), &path(to, folder))).collect()
    }

    /// Like [`Acl::lifted_by_move`], for API paths.
    #[must_use]
    pub fn lifted_rules(&self, from: &str, to: &str) -> Vec<LiftedRule> {
        if !from.ends_with('/') {
            return Vec::from_iter(self.lifted_at(from, to));
        }
        let below = format!("{from}*");
        let patterns = self.patterns().into_iter().chain(self.unresolved_denials.iter().map(pattern_of));
        let samples = patterns.map(|pattern| common_path(&pattern, &below));
        samples.filter_map(|old| self.lifted_at(&old, &[to, old.strip_prefix(from)?].concat())).collect()
    }

    fn lifted_at(&self, old_path: &str, new_path: &str) -> Option<LiftedRule> {
        let old = self.best_match(old_path, None)?;
        let new = self.best_match(new_path, None);
        let is_denial = !old.capabilities.allows_any();
        let has_limits = old.constraints.is_some() || old.wrapping.requires_wrapping();
        let is_lifted = match new {
            Some(new) if is_denial => {
                new.capabilities.allows_any() || (old.capabilities.denies() && !new.capabilities.denies())
            }
            // A rule without limits restricts only the broader rules that it overrides.
            Some(new) => {
                new.exceeds(std::slice::from_ref(old))
                    && !self.covers(old, new_path)
                    && (has_limits || self.covers(new, old_path))
            }
            None => is_denial || has_limits,
        };
        is_lifted.then(|| LiftedRule {
            old_path: old_path.replace(OTHER, "*"),
            new_path: new_path.replace(OTHER, "*"),
            is_denial,
        })
    }

    /// Whether one of this ACL's own rules matches `path`, even if another takes precedence there.
    fn covers(&self, rule: &Granted, path: &str) -> bool {
        self.path_of(rule).and_then(|text| RulePath::parse(&text).ok()).is_some_and(|own| own.matches(path))
    }
}

fn pattern_of(path: &RulePath) -> String {
    match path {
        RulePath::Exact(path) => path.to_string(),
        RulePath::Prefix(prefix) => format!("{prefix}*"),
        RulePath::Wildcard(wildcard) => wildcard.text().to_owned(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::policy::Policy;

    const DENY: &str = r#"capabilities = ["deny"]"#;
    const READ: &str = r#"capabilities = ["read"]"#;
    const WRITE: &str = r#"capabilities = ["read", "update"]"#;

    /// Returns the first path that is missing from the policy if `shop/prod` is renamed to `shop/live`.
    fn missing(rules: &[(&str, &str)]) -> Option<String> {
        let rules =
            Vec::from_iter(rules.iter().map(|(path, rule)| format!("path \"secret/{path}\" {{ {rule} }}")));
        let acl = Acl::compile(&[], &[&Policy::parse(&rules.join("\n")).unwrap()]);
        let mount = Mount::default();
        let names = [("shop/prod", "shop/live"), ("shop/prod/", "shop/live/")].into_iter();
        let mut lifted = names.flat_map(|(from, to)| acl.lifted_by_move((&mount, from), (&mount, to)));
        lifted.next().map(|rule| rule.new_path)
    }

    #[test]
    fn finds_each_restriction_that_names_only_the_old_path() {
        let constrained = format!("{READ}\nrequired_parameters = [\"version\"]");
        for (rules, path) in [
            (&[("data/shop/prod", DENY)][..], "data/shop/live"),
            (&[("data/shop/prod", "capabilities = []")], "data/shop/live"),
            (&[("data/shop/pr*", DENY)], "data/shop/live"),
            (&[("+/+/prod", DENY)], "data/shop/live"),
            (&[("destroy/shop/prod", DENY)], "destroy/shop/live"),
            (&[("metadata/shop/prod/", DENY)], "metadata/shop/live/"),
            (&[("data/shop/prod/pr-*", DENY)], "data/shop/live/pr-*"),
            (&[("data/+/prod/db", DENY)], "data/shop/live/db"),
            (&[("data/shop/prod/{{identity.entity.name}}", DENY)], "data/shop/live/*"),
            (&[("data/shop/*", DENY), ("data/shop/live", READ)], "data/shop/live"),
            (&[("data/shop/*", WRITE), ("data/shop/prod", READ)], "data/shop/live"),
            (&[("data/shop/prod", &constrained)], "data/shop/live"),
        ] {
            assert_eq!(missing(rules), Some(format!("secret/{path}")), "{rules:?}");
        }
    }

    #[test]
    fn accepts_rules_that_cover_both_paths_or_restrict_nothing() {
        for rules in [
            &[("data/shop/*", DENY)][..],
            &[("data/shop/prod", DENY), ("data/shop/live", DENY)],
            &[("data/shop/+/admin", DENY)],
            &[("data/shop/production", DENY)],
            &[("data/shop/live", DENY)],
            &[("data/shop/prod", READ)],
            &[("data/shop/prod", READ), ("data/shop/live", WRITE)],
            &[("data/shop/*", READ), ("data/shop/live", WRITE)],
        ] {
            assert_eq!(missing(rules), None, "{rules:?}");
        }
    }
}
