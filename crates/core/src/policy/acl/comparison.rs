//! Compares two ACLs. Removing a rule can add access, because a rule also overrides the less specific ones.

use std::collections::BTreeMap;

use super::{Acl, Capability, Granted};

/// Stands for any text that no rule names. Rules cannot contain control characters.
pub(super) const OTHER: &str = "\u{1}";

impl Acl {
    /// Whether this ACL, which has only rules of `former`, may allow a request that `former` refuses.
    #[must_use]
    pub fn exceeds(&self, former: &Acl) -> bool {
        if former.is_root {
            return false;
        }
        let restricting = self.ceiling.as_deref().unwrap_or(self);
        if self.is_root || restricting.unresolved_denials.len() < former.unresolved_denials.len() {
            return true;
        }
        let kept = self.rules();
        let mut changed = former.rules();
        changed.retain(|pattern, granted| kept.get(pattern) != Some(&*granted));
        let all = restricting.rules();
        changed.keys().any(|one| all.keys().any(|other| self.exceeds_at(former, &common_path(one, other))))
    }

    /// Whether both ACLs allow some request that `counts` accepts. It is offered one path for each pair of rules.
    pub fn overlaps(&self, other: &Acl, counts: impl Fn(&str, Capability) -> bool) -> bool {
        let theirs = other.patterns();
        let is_shared = |path: String| {
            Capability::ALL.into_iter().any(|(capability, _)| {
                self.may_permit(&path, capability)
                    && other.may_permit(&path, capability)
                    && counts(&path, capability)
            })
        };
        self.patterns().iter().any(|own| theirs.iter().any(|their| is_shared(common_path(own, their))))
    }

    /// Whether this ACL denies nothing, and allows only what one of `scopes` allows.
    #[must_use]
    pub fn is_within(&self, scopes: &[&Acl]) -> bool {
        let is_outside =
            |path: &str, capability| !scopes.iter().any(|scope| scope.may_permit(path, capability));
        self.unresolved_denials.is_empty()
            && self.rules().values().all(|granted| granted.capabilities.allows_any())
            && !self.overlaps(&Acl::root(), is_outside)
    }

    /// Like [`Acl::permits`] for a canonical path, but takes any parameter constraints and wrapping limits as satisfied.
    #[must_use]
    pub fn may_permit(&self, path: &str, capability: Capability) -> bool {
        self.is_root
            || self.applying_rules(path, None).any(|rule| rule.capabilities.allows(capability.into()))
    }

    pub(super) fn patterns(&self) -> Vec<String> {
        if self.is_root { vec!["*".to_owned()] } else { self.rules().into_keys().collect() }
    }

    fn exceeds_at(&self, former: &Acl, path: &str) -> bool {
        let old = Vec::from_iter(former.applying_rules(path, None));
        self.applying_rules(path, None).any(|new| new.exceeds(&old))
    }

    fn rules(&self) -> BTreeMap<String, &Granted> {
        let exact = self.exact.iter().map(|(path, granted)| (path.to_string(), granted));
        let prefixes = self.prefixes.iter().map(|(prefix, granted)| (format!("{prefix}*"), granted));
        let wildcards = self.wildcards.iter().map(|(path, granted)| (path.text().to_owned(), granted));
        exact.chain(prefixes).chain(wildcards).collect()
    }
}

impl Granted {
    /// Whether this rule allows a request that none of `former` allows.
    pub(super) fn exceeds(&self, former: &[Granted]) -> bool {
        let covers = |old: &Granted, capability: Capability| {
            old.capabilities.allows(capability.into())
                && (old.constraints.is_none() || old.constraints == self.constraints)
                && old.wrapping.intersection(self.wrapping) == self.wrapping
        };
        Capability::ALL.into_iter().any(|(capability, _)| {
            self.capabilities.allows(capability.into()) && !former.iter().any(|old| covers(old, capability))
        })
    }
}

/// Returns a path that matches both patterns, if any does, and as few other rules as possible.
pub(super) fn common_path(one: &str, other: &str) -> String {
    let one = Vec::from_iter(one.split('/'));
    let other = Vec::from_iter(other.split('/'));
    let specificity =
        |segment: &&str| (*segment != "+" && !segment.ends_with('*'), *segment != "+", segment.len());
    let segments = (0..one.len().max(other.len())).map(|index| {
        let segment = one.get(index).into_iter().chain(other.get(index)).copied().max_by_key(specificity);
        segment.filter(|segment| *segment != "+").unwrap_or(OTHER).replace('*', OTHER)
    });
    segments.collect::<Vec<_>>().join("/")
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use crate::policy::{Acl, Policy};

    #[test]
    fn finds_shared_and_contained_access() {
        let acl = |path: &str, capability: &str| {
            let text = format!("path \"{path}\" {{ capabilities = [\"{capability}\"] }}");
            Acl::compile(&[], &[&Policy::parse(&text).unwrap()])
        };
        let lost = acl("kv/shop/*", "read");
        for (other, expected) in [
            (acl("kv/shop/db", "read"), (true, true)),
            (acl("kv/+/db", "read"), (true, false)),
            (acl("kv/sh*", "read"), (true, false)),
            (acl("kv/shop/db", "update"), (false, false)),
            (acl("kv/shop/db", "deny"), (false, false)),
            (acl("kv/shops/*", "read"), (false, false)),
            (Acl::root(), (true, false)),
        ] {
            assert_eq!(
                (other.overlaps(&lost, |_, _| true), other.is_within(&[&lost])),
                expected,
                "{other:?}"
            );
        }
    }

    #[test]
    fn notices_when_a_removed_rule_was_a_restriction() {
        let policy =
            |path: &str, rule: &str| Policy::parse(&format!("path \"{path}\" {{ {rule} }}")).unwrap();
        let kept = policy("secret/data/*", r#"capabilities = ["read", "update"]"#);
        for (path, rule, is_restriction) in [
            ("secret/data/payroll", r#"capabilities = ["deny"]"#, true),
            ("secret/data/*", r#"capabilities = ["deny"]"#, true),
            ("secret/data/+/payroll", r#"capabilities = ["deny"]"#, true),
            ("secret/data/pay*", r#"capabilities = ["read"]"#, true),
            ("secret/data/a", "capabilities = [\"read\", \"update\"]\nrequired_parameters = [\"b\"]", true),
            ("secret/data/{{identity.entity.name}}", r#"capabilities = ["deny"]"#, true),
            ("secret/data/a", r#"capabilities = ["read", "update", "delete"]"#, false),
            ("secret/data/*", r#"capabilities = ["delete"]"#, false),
            ("secret/*", r#"capabilities = ["read"]"#, false),
            ("sys/mounts", r#"capabilities = ["deny"]"#, false),
        ] {
            let former = Acl::compile(&[], &[&kept, &policy(path, rule)]);
            assert_eq!(Acl::compile(&[], &[&kept]).exceeds(&former), is_restriction, "{path}: {rule}");
        }
    }
}
