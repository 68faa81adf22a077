//! Limits one ACL by another, so that a token can lose the grants of a policy and keep its restrictions.

use std::sync::{Arc, OnceLock};

use super::{Acl, CapabilitySet, DENIED, Granted, MatchedRule, canonical};

impl Acl {
    /// Returns an ACL that allows only what both allow. `ceiling` must be this ACL with further policies.
    #[must_use]
    pub fn limited_by(&self, ceiling: Arc<Acl>) -> Acl {
        let limit = ceiling.policies_only.as_ref().unwrap_or(&ceiling);
        let policies_only = self.policies_only().map(|own| Arc::new(own.limited_by(Arc::clone(limit))));
        Acl { ceiling: Some(ceiling), policies_only, is_admin: OnceLock::new(), ..self.clone() }
    }

    /// Like [`Acl::rule`], for a check that passes if no rule matches. The result must not grant anything.
    pub(in crate::policy) fn restricting_rule(&self, path: &str) -> Option<CapabilitySet> {
        self.rule(path).or_else(|| self.ceiling.as_ref()?.rule(path))
    }

    /// Like [`Acl::matched_rule`], for explanations. Returns the ceiling's rule if that withholds something.
    pub(in crate::policy) fn deciding_rule(&self, path: &str) -> Option<MatchedRule> {
        let path = canonical(path);
        let alias = path.strip_suffix('/');
        let is_limited = self.granted(&path, alias).as_ref() != self.best_match(&path, alias);
        self.ceiling.as_deref().filter(|_| is_limited).unwrap_or(self).matched_rule(&path)
    }

    /// Like [`Acl::best_match`], without what the ceiling withholds.
    pub(super) fn granted(&self, path: &str, alias: Option<&str>) -> Option<Granted> {
        let own = self.best_match(path, alias);
        let Some(limit) = self.ceiling.as_ref().and_then(|ceiling| ceiling.best_match(path, alias)) else {
            return own.cloned();
        };
        if limit.capabilities.denies() || own.is_some_and(|own| own.capabilities.denies()) {
            return Some(DENIED.clone());
        }
        let own = own?;
        let mut capabilities = own.capabilities.intersection(limit.capabilities);
        // A request is checked against one set of constraints.
        if let (Some(checked), Some(unchecked)) = (&own.constraints, &limit.constraints)
            && checked != unchecked
        {
            capabilities = capabilities.without(unchecked.withheld());
        }
        Some(Granted {
            capabilities,
            constraints: own.constraints.clone().or_else(|| limit.constraints.clone()),
            wrapping: own.wrapping.intersection(limit.wrapping),
        })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::mount::Mount;
    use crate::name::SecretName;
    use crate::policy::{Capability, Operation, Policy};

    #[test]
    fn a_rule_that_prevented_a_rotation_still_does() {
        let own = Policy::parse(r#"path "secret/rotate/db" { capabilities = ["update"] }"#).unwrap();
        for (capabilities, may_rotate) in [(r#"["read"]"#, false), (r#"["read", "update"]"#, true)] {
            let data = format!(r#"path "secret/data/db" {{ capabilities = {capabilities} }}"#);
            let former = Arc::new(Acl::compile(&[], &[&own, &Policy::parse(&data).unwrap()]));
            let limited = Acl::compile(&[], &[&own]).limited_by(Arc::clone(&former));
            let name = SecretName::parse("db").unwrap();
            let rotates = |acl: &Acl| acl.allows_in(&Mount::default(), Operation::Rotate, &name);
            assert_eq!((rotates(&former), rotates(&limited)), (may_rotate, may_rotate), "{capabilities}");
        }
    }

    #[test]
    fn keeps_the_restrictions_of_a_policy_and_none_of_its_grants() {
        let own = Policy::parse(r#"path "shop/*" { capabilities = ["read", "update"] }"#).unwrap();
        let mixed = r#"
            path "prod/*" { capabilities = ["read"] }
            path "shop/cards" { capabilities = ["deny"] }
            path "shop/orders" { capabilities = ["read", "delete"] }
            path "shop/flags" {
                capabilities = ["read", "update"]
                denied_parameters = { "all" = [] }
            }
            path "shop/{{identity.entity.name}}/key" { capabilities = ["deny"] }"#;
        let former = Arc::new(Acl::compile(&[], &[&own, &Policy::parse(mixed).unwrap()]));
        let limited = Arc::new(Acl::compile(&[], &[&own]).limited_by(Arc::clone(&former)));
        assert_eq!(limited.capabilities("prod/db"), ["deny"]);
        assert_eq!(limited.capabilities("shop/cards"), ["deny"]);
        assert_eq!(limited.capabilities("shop/ada/key"), ["deny"]);
        assert_eq!(limited.capabilities("shop/orders"), ["read"]);
        assert!(former.names_last_segment("shop/orders") && !limited.names_last_segment("shop/orders"));
        assert_eq!(limited.deciding_rule("shop/orders").unwrap().path.unwrap(), "shop/orders");
        assert_eq!(limited.capabilities("shop/db"), ["read", "update"]);
        assert!(!limited.permits("shop/flags", Capability::Update) && !limited.exceeds(&former));
        assert!(Arc::clone(&limited).for_request("shop/flags", |_| false).is_err());
        assert!(
            limited.for_request("shop/flags", |_| true).unwrap().permits("shop/flags", Capability::Update)
        );
    }
}
