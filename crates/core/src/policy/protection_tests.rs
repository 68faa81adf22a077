//! Tests for the secrets that need a token.

#![allow(clippy::unwrap_used)]

use proptest::prelude::*;

use super::*;
use crate::mount::{KvVersion, MountId};

const NAMES: [&str; 6] = ["pay", "pay/card", "pay/eu/card", "payroll/card", "web/card", "web/key"];

fn name(text: &str) -> SecretName {
    SecretName::parse(text).unwrap()
}

fn policy(path: &str, capabilities: &str) -> Policy {
    Policy::parse(&format!("path {path:?} {{ capabilities = [{capabilities}] }}")).unwrap()
}

fn protection(built_in: KvVersion, policy: &Policy) -> Protection {
    let mut builder = ProtectionBuilder::new(built_in);
    builder.add_policy(policy);
    builder.build()
}

fn covered(protection: &Protection) -> String {
    Vec::from_iter(NAMES.into_iter().filter(|text| protection.covers(&name(text)))).join(" ")
}

fn of_project(folder: &SecretName) -> Protection {
    let mut builder = ProtectionBuilder::new(KvVersion::V2);
    builder.add_project(folder);
    builder.build()
}

#[test]
fn project_protects_its_folder_in_its_own_mount() {
    let other_mount = Some(MountId::Kv([1; 16]));
    assert_eq!(covered(&of_project(&name("pay"))), "pay/card pay/eu/card");
    assert_eq!(covered(&of_project(&name("pay/eu"))), "pay/eu/card");
    assert_eq!(covered(&of_project(&name("pay").in_mount(other_mount))), "");
    assert!(Protection::default().covers(&name("web/key").in_mount(other_mount)));
}

#[test]
fn deny_protects_what_it_names_within_the_mount() {
    for (path, expected) in [
        ("*", ""),
        ("secret/*", ""),
        ("secret/data/*", ""),
        ("secret/+/*", ""),
        ("+/data/*", ""),
        ("secret/metadata/pay/*", ""),
        ("other/data/pay/*", ""),
        ("secret/data/pay", "pay"),
        ("secret/data/+", "pay"),
        ("secret/data/pay/*", "pay/card pay/eu/card"),
        ("+/+/pay/*", "pay/card pay/eu/card"),
        ("secret/data/pay*", "pay pay/card pay/eu/card payroll/card"),
        ("secret/+/+/card", "pay/card payroll/card web/card"),
        ("secret/data/pay/{{identity.entity.name}}/*", "pay/eu/card"),
        ("secret/data/{{identity.entity.name}}/key", "web/key"),
        ("secret/data/{{identity.entity.name}}*", &NAMES.join(" ")),
    ] {
        for capabilities in [r#""deny""#, r#""read", "deny""#, ""] {
            let found = covered(&protection(KvVersion::V2, &policy(path, capabilities)));
            assert_eq!(found, expected, "{path} [{capabilities}]");
        }
        assert_eq!(covered(&protection(KvVersion::V2, &policy(path, r#""list""#))), "", "{path}");
    }
}

#[test]
fn paths_follow_the_served_version() {
    for (path, expected) in [("secret/*", ""), ("secret/web/*", "web/card web/key"), ("secret/data/*", "")] {
        assert_eq!(covered(&protection(KvVersion::V1, &policy(path, r#""deny""#))), expected, "{path}");
    }
}

#[test]
fn finds_grants_of_read_that_restrict_nothing() {
    let protection = of_project(&name("pay"));
    for (path, expected) in [
        ("secret/data/pay/*", false),
        ("secret/+/pay/card", false),
        ("secret/data/pay/{{identity.entity.name}}", false),
        ("other/*", false),
        ("secret/data/pay*", true),
        ("secret/data/+/card", true),
        ("secret/*", true),
    ] {
        assert_eq!(protection.omits_reads_of_policy(&policy(path, r#""read""#)), expected, "{path}");
    }
}

proptest! {
    #[test]
    fn a_fixed_deny_protects_what_the_acl_denies(path in r"(secret|\+)(/(data|metadata|\+))?(/[ab+]){0,2}(/\*)?") {
        let deny = policy(&path, r#""deny""#);
        let acl = Acl::compile(&[], &[&deny]);
        let names = ["a", "b", "a/a", "a/b", "b/a", "b/b/a", "c", "c/c/c/c"];
        let denied = names.map(|text| acl.rule(&format!("secret/data/{text}")).is_some());
        let expected = if denied == [true; 8] { [false; 8] } else { denied };
        let protection = protection(KvVersion::V2, &deny);
        prop_assert_eq!(names.map(|text| protection.covers(&name(text))), expected);
    }
}
