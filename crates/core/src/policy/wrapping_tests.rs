//! Wrapping limits. The differential test compares them with OpenBao's.

#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use super::*;
use crate::time::Seconds;

const TTLS: [u64; 7] = [0, 1, 2, 60, 120, 300, 301];
const ALL: &str = r#"capabilities = ["create", "read", "update", "patch", "delete", "list", "scan", "sudo"]"#;

fn policy(path: &str, limits: &str) -> Policy {
    Policy::parse(&format!("path {path:?} {{ {ALL}\n{limits} }}")).unwrap()
}

fn acl(policies: &[Policy]) -> Arc<Acl> {
    Arc::new(Acl::compile(&[], &Vec::from_iter(policies)))
}

fn name() -> SecretName {
    SecretName::parse("app/db").unwrap()
}

/// Returns the TTLs with which the secret can be read. Zero stands for no wrapping.
fn admitted(acl: &Arc<Acl>) -> Vec<u64> {
    let request =
        |ttl| if ttl == 0 { Arc::clone(acl) } else { Arc::clone(acl).wrapped_for(Seconds::new(ttl)) };
    TTLS.into_iter().filter(|ttl| request(*ttl).allows(Operation::Read, &name())).collect()
}

fn decide(acl: &Arc<Acl>, operation: Operation) -> Decision {
    acl.decide(&Attempt::Secret { mount: Mount::default(), operation, name: name() })
}

#[test]
fn rules_for_one_path_get_the_lowest_minimum_and_maximum() {
    let cases: [(&[&str], &[u64]); 10] = [
        (&["min_wrapping_ttl = \"1m\""], &[60, 120, 300, 301]),
        (&["max_wrapping_ttl = 120"], &[1, 2, 60, 120]),
        (&["min_wrapping_ttl = \"60\"\nmax_wrapping_ttl = \"5m\""], &[60, 120, 300]),
        (&["min_wrapping_ttl = 0\nmax_wrapping_ttl = \"\""], &TTLS),
        (&["min_wrapping_ttl = \"1500ms\""], &[2, 60, 120, 300, 301]),
        (&["max_wrapping_ttl = \"500ms\""], &[]),
        (&["min_wrapping_ttl = 300", "min_wrapping_ttl = 120"], &[120, 300, 301]),
        (&["max_wrapping_ttl = 2", "max_wrapping_ttl = 120"], &[1, 2]),
        (&["", "min_wrapping_ttl = 300"], &[300, 301]),
        (&["min_wrapping_ttl = 120", "max_wrapping_ttl = 60"], &[]),
    ];
    for (rules, expected) in cases {
        let acl = acl(&Vec::from_iter(rules.iter().map(|limits| policy("secret/*", limits))));
        assert_eq!(admitted(&acl), expected, "{rules:?}");
        let is_conditional = matches!(decide(&acl, Operation::Read), Decision::Wrapped(..));
        assert_eq!(is_conditional, expected.first().is_some_and(|ttl| *ttl > 0), "{rules:?}");
        assert_eq!(decide(&acl, Operation::Read) == Decision::Denied, expected.is_empty(), "{rules:?}");
    }
}

#[test]
fn rejects_limits_that_it_cannot_enforce() {
    for (limits, message) in [
        ("min_wrapping_ttl = \"soon\"", "expected seconds or a duration"),
        ("min_wrapping_ttl = -5", "expected seconds or a duration"),
        ("max_wrapping_ttl = [60]", "expected seconds or a duration"),
        ("min_wrapping_ttl = 61\nmax_wrapping_ttl = 60", "cannot be less than"),
    ] {
        let error = Policy::parse(&format!("path \"a\" {{ {ALL}\n{limits} }}")).unwrap_err();
        assert!(error.to_string().contains(message), "{limits}: {error}");
    }
    assert!(Policy::parse(&format!("path \"a/*/b\" {{ {ALL}\nmin_wrapping_ttl = 1 }}")).is_err());
}

#[test]
fn json_policy_may_set_one_limit_to_null() {
    let json =
        r#"{"path": {"a": {"capabilities": ["read"], "min_wrapping_ttl": null, "max_wrapping_ttl": 9}}}"#;
    assert_eq!(Policy::parse(json).unwrap().restriction(), Some("wrapping limits"));
}

#[test]
fn nothing_is_granted_without_wrapping() {
    let acl = acl(&[policy("*", "min_wrapping_ttl = 60")]);
    for (action, operation) in ACTIONS {
        assert!(!acl.allows(operation, &name()), "{action}");
        let is_in_vault_api = operation != Operation::Rotate;
        assert_eq!(
            matches!(decide(&acl, operation), Decision::Wrapped(_, None)),
            is_in_vault_api,
            "{action}"
        );
    }
    let listing = Requirement::WithSudo(Capability::List);
    assert!(matches!(listing.check(&acl, "auth/token/accessors"), Err(Denied::Unwrapped(_))));
    assert!(acl.capabilities("secret/data/app/db").contains(&"read"));
    let wrapped = Arc::clone(&acl).wrapped_for(Seconds::new(60));
    assert_eq!(listing.check(&wrapped, "auth/token/accessors"), Ok(()));
    assert!(!acl.is_admin() && !wrapped.is_admin());
}

#[test]
fn a_role_gets_no_value_past_a_more_specific_limit() {
    let rules = vec![Rule { action: Action::Any, path: PathPattern::parse("*").unwrap() }];
    let role = Role { is_admin: false, rules, ..Role::built_in(Timestamp::EPOCH).unwrap() };
    let acl = Arc::new(Acl::compile(&[&role], &[&policy("secret/data/app/*", "min_wrapping_ttl = 300")]));
    assert_eq!(admitted(&acl), [300, 301]);
    assert!(!acl.allows(Operation::Rotate, &name()));
}

#[test]
fn a_token_that_loses_a_policy_keeps_its_limits() {
    let own = policy("secret/*", "min_wrapping_ttl = 120");
    let former =
        acl(&[own.clone(), policy("secret/data/*", "min_wrapping_ttl = 60\nmax_wrapping_ttl = 300")]);
    let fewer = acl(&[own]);
    assert!(fewer.exceeds(&former));
    assert_eq!(admitted(&Arc::new(fewer.limited_by(former))), [120, 300]);
}

#[test]
fn parameter_constraints_apply_as_well() {
    let acl = acl(&[policy("secret/*", "min_wrapping_ttl = 60\nrequired_parameters = [\"version\"]")]);
    assert!(admitted(&acl).is_empty());
    assert!(
        !Arc::clone(&acl)
            .for_request("secret/data/app/db", |_| true)
            .unwrap()
            .allows(Operation::Read, &name())
    );
    assert!(matches!(decide(&acl, Operation::Read), Decision::Wrapped(_, Some(_))));
}
