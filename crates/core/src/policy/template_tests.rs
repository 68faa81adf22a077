//! Tests for templated policies.

use super::*;
use crate::identity::{Alias, AliasName, Identity, IdentityId, IdentityKind, IdentityName, ResolvedEntity};
use crate::service_token::{TokenMetadata, TokenText};

const ACCESSOR: &str = "auth_jwt_0123abcd";
const GROUP_ID: &str = "02020202-0202-0202-0202-020202020202";

fn entity(team: &str) -> ResolvedEntity {
    let metadata = |value| TokenMetadata::parse([("a.name", value)]).unwrap();
    let new = |kind, byte, name| {
        Identity::new(
            kind,
            IdentityId::from_bytes([byte; 16]),
            IdentityName::parse(name).unwrap(),
            Timestamp::EPOCH,
        )
    };
    let (mount, name) = (TokenText::parse(ACCESSOR).unwrap(), AliasName::parse("ada+ci@example").unwrap());
    let alias = Alias::new(IdentityId::from_bytes([3; 16]), mount, name, Timestamp::EPOCH);
    let aliases = vec![Alias { metadata: metadata("login"), custom_metadata: metadata("custom"), ..alias }];
    ResolvedEntity {
        entity: Identity { metadata: metadata(team), aliases, ..new(IdentityKind::Entity, 1, "ada") },
        groups: vec![Identity { metadata: metadata("group"), ..new(IdentityKind::Group, 2, "Dev.Ops") }],
    }
}

fn acl(rules: &[(&str, &str)], entity: &ResolvedEntity) -> Acl {
    let rules =
        rules.iter().map(|(path, granted)| format!("path {path:?} {{ capabilities = [{granted:?}] }}\n"));
    let policy = Policy::parse(&rules.collect::<String>()).unwrap();
    let values = policy.placeholders().filter_map(|each| Some((each, each.value(entity, Some(ACCESSOR))?)));
    let values: Vec<_> = values.collect();
    Acl::compile_for_entity(
        &[],
        AclMounts::default(),
        &[&policy],
        &[],
        &values.iter().map(|(each, value)| (*each, &**value)).collect(),
    )
}

#[test]
fn fills_every_documented_placeholder() {
    for (expression, value) in [
        ("entity.id", "01010101-0101-0101-0101-010101010101"),
        ("entity.name", "ada"),
        ("entity.metadata.a.name", "shop"),
        ("entity.aliases.auth_jwt_0123abcd.id", "03030303-0303-0303-0303-030303030303"),
        ("entity.aliases.auth_jwt_0123abcd.name", "ada+ci@example"),
        ("entity.aliases.ci/gitlab.com.metadata.a.name", "login"),
        ("entity.aliases.jwt/.custom_metadata.a.name", "custom"),
        (&format!("groups.ids.{GROUP_ID}.name"), "Dev.Ops"),
        (&format!("groups.ids.{GROUP_ID}.metadata.a.name"), "group"),
        ("groups.names.dev.ops.id", GROUP_ID),
        ("groups.names.Dev.Ops.metadata.a.name", "group"),
    ] {
        let acl = acl(&[(&format!("kv/{{{{ identity.{expression} }}}}/*"), "read")], &entity("shop"));
        assert_eq!(acl.capabilities(&format!("kv/{value}/a")), ["read"], "{expression}");
        assert_eq!(acl.capabilities("kv/other/a"), ["deny"], "{expression}");
    }
}

#[test]
fn value_is_never_a_wildcard_or_several_segments() {
    let path = "kv/{{identity.entity.metadata.a.name}}";
    for team in ["+", "*", "s*", "shop/a", "/", "..", "", "{{identity.entity.name}}"] {
        let acl = acl(&[(path, "read"), (&format!("{path}/*"), "read")], &entity(team));
        for path in ["kv/shop", "kv/shop/a", "kv/ada", "kv/", &format!("kv/{team}")] {
            assert_eq!(acl.capabilities(path), ["deny"], "{team} {path}");
        }
    }
}

#[test]
fn deny_without_a_usable_value_covers_every_candidate() {
    let rules =
        [("*", "read"), ("kv/shop/key", "read"), ("kv/x{{identity.entity.metadata.a.name}}/key", "deny")];
    let readable = |team| {
        let acl = acl(&rules, &entity(team));
        ["kv/xa/key", "kv/shop/key", "kv/xa/b/key", "sys/a"].map(|path| acl.permits(path, Capability::Read))
    };
    assert_eq!(readable("a"), [false, true, true, true]);
    assert_eq!(readable(""), [false, false, true, true]);
    assert_eq!(readable("a/b"), [false, false, false, true]);
}

#[test]
fn grant_without_a_value_leaves_other_rules_in_effect() {
    let acl = acl(&[("kv/*", "read"), ("kv/{{identity.entity.metadata.a.name}}", "update")], &entity(""));
    assert_eq!(acl.capabilities("kv/shop"), ["read"]);
}

#[test]
fn rejects_unknown_placeholders() {
    for path in [
        "{{identity.entity.email}}",
        "{{identity.entity.metadata.}}",
        "{{identity.entity.custom_metadata.a}}",
        "{{identity.entity.aliases.name}}",
        "{{identity.entity.name",
        "{{time.now}}",
        "a/*/{{identity.entity.name}}",
    ] {
        assert!(Policy::parse(&format!("path {path:?} {{}}")).is_err(), "{path}");
    }
}

#[test]
fn identity_never_makes_an_admin() {
    let parse = |path: &str| {
        Policy::parse(&format!("path {path:?} {{ capabilities = [\"update\", \"sudo\"] }}")).unwrap()
    };
    let (all, templated) = (parse("*"), parse("sys/{{identity.entity.name}}"));
    let values = templated.placeholders().map(|each| (each, "hyperion-vault")).collect();
    let is_admin = |own: &[&Policy], inherited: &[&Policy]| {
        Acl::compile_for_entity(&[], AclMounts::default(), own, inherited, &values).is_admin()
    };
    assert!(is_admin(&[&all], &[&templated]));
    assert!(!is_admin(&[], &[&all]) && !is_admin(&[&templated], &[]));
}

#[test]
fn accessor_is_never_taken_for_a_mount_path() {
    for (mount, is_path) in
        [(ACCESSOR, false), ("jwt", true), ("auth_jwt_0123", true), ("auth_jwt_internal", true)]
    {
        let placeholder = Placeholder::parse(&format!("identity.entity.aliases.{mount}.name")).unwrap();
        assert_eq!(placeholder.mount_path(), is_path.then_some(mount));
    }
}

#[test]
fn deny_without_a_value_keeps_its_depth() {
    for (suffix, expected) in [("", [false, true, true]), ("*", [false, false, true])] {
        let denied = ["kv/{{identity.entity.metadata.a.name}}", suffix].concat();
        let acl = acl(&[("*", "read"), (&denied, "deny")], &entity(""));
        assert_eq!(
            ["kv/a", "kv/a/b", "sys/a"].map(|path| acl.permits(path, Capability::Read)),
            expected,
            "{denied}"
        );
    }
}
