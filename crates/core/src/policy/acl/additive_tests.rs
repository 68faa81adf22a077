//! A role only adds to what a token may do.

#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use proptest::prelude::*;

use super::{Acl, Capability, Policy, Role};
use crate::mount::Mount;
use crate::policy::{ACTIONS, Action, Attempt, Decision, PathPattern, Rule};
use crate::time::Timestamp;

fn role(action: Action, path: &str) -> Role {
    let rules = vec![Rule { action, path: PathPattern::parse(path).unwrap() }];
    Role { rules, is_admin: false, ..Role::built_in(Timestamp::EPOCH).unwrap() }
}

fn any_role() -> impl Strategy<Value = Role> {
    let actions = prop::sample::select(vec![Action::Read, Action::Update, Action::Delete, Action::Rotate]);
    (actions, r"[ab](/[ab])?(\*|/\*)?").prop_map(|(action, path)| role(action, &path))
}

fn any_policy() -> impl Strategy<Value = Policy> {
    let path = r"secret/(data|metadata|rotate|\+)(/[ab+]){0,2}(/\*)?";
    let capabilities = prop::sample::subsequence(vec!["create", "read", "update", "delete", "list"], 0..=5);
    let condition =
        prop::sample::select(vec!["", "", r#"denied_parameters = { "x" = [] }"#, "min_wrapping_ttl = 60"]);
    (path, capabilities, condition).prop_map(|(path, capabilities, condition)| {
        Policy::parse(&format!("path {path:?} {{\ncapabilities = {capabilities:?}\n{condition}\n}}")).unwrap()
    })
}

proptest! {
    /// Regression test: the read rule of a layer overrode a policy's broader rule, which allowed writes.
    #[test]
    fn a_role_takes_no_right_away(
        policies in prop::collection::vec(any_policy(), 1..4),
        held in prop::collection::vec(any_role(), 0..2),
        added in any_role(),
    ) {
        let policies = Vec::from_iter(&policies);
        let before = Arc::new(Acl::compile(&Vec::from_iter(&held), &policies));
        let after = Arc::new(Acl::compile(&Vec::from_iter(held.iter().chain([&added])), &policies));
        for name in ["a", "b", "a/a", "a/b", "b/a/b"] {
            for (action, operation) in ACTIONS {
                let mount = Mount::default();
                let attempt = Attempt::Secret { name: mount.name(name).unwrap(), mount, operation };
                match before.decide(&attempt) {
                    Decision::Denied => {}
                    Decision::Allowed => prop_assert_eq!(after.decide(&attempt), Decision::Allowed, "{} {}", action, name),
                    _ => prop_assert_ne!(after.decide(&attempt), Decision::Denied, "{} {}", action, name),
                }
            }
        }
    }
}

#[test]
fn a_policy_keeps_its_conditions_below_a_role() {
    const PATH: &str = "secret/data/shop/base";
    let reader = role(Action::Read, "shop/base");
    let policy = |text: &str| Policy::parse(&format!("path \"secret/data/shop/*\" {{\n{text}\n}}")).unwrap();
    let constrained = policy("capabilities = [\"update\"]\ndenied_parameters = { \"options\" = [] }");
    let acl = Arc::new(Acl::compile(&[&reader], &[&constrained]));
    assert!(acl.permits(PATH, Capability::Read) && !acl.permits(PATH, Capability::Update));
    for is_satisfied in [true, false] {
        let checked = Arc::clone(&acl).for_request(PATH, |_| is_satisfied).unwrap();
        assert_eq!(checked.permits(PATH, Capability::Update), is_satisfied);
    }

    let writer = policy(r#"capabilities = ["update"]"#);
    let acl = Acl::compile(&[&reader], &[&writer]);
    assert_eq!(acl.capabilities(PATH), ["read", "update"]);
    assert!(!Acl::compile(&[], &[&writer]).exceeds(&acl));
    let narrower = Policy::parse(r#"path "secret/data/shop/b*" { capabilities = ["read"] }"#).unwrap();
    let ceiling = Arc::new(Acl::compile(&[&reader], &[&writer, &narrower]));
    assert!(acl.exceeds(&ceiling));
    assert_eq!(acl.limited_by(ceiling).capabilities(PATH), ["read"]);
}
