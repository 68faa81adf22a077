//! Tests for the changes that a watcher may see.

use super::acl_tests::{mixed_acl, policy_acl, principal};
use super::*;
use crate::mount::MountId;

fn watcher(acl: Acl) -> Watcher {
    Watcher { principal: Some(principal(acl)), reads_by_address: None }
}

fn name(text: &str) -> SecretName {
    SecretName::parse(text).unwrap()
}

#[test]
fn read_access_covers_only_an_exact_name() {
    let by_token = watcher(policy_acl(&[("secret/data/db/a", "read")]));
    assert!(!by_token.sees(&name("db/b"), "db/b"));
    for watcher in [by_token, Watcher { principal: None, reads_by_address: Some(Arc::default()) }] {
        let prefixes = ["db/a", "db/", ""];
        assert_eq!(prefixes.map(|prefix| watcher.sees(&name("db/a"), prefix)), [true, false, false]);
        assert_eq!(prefixes.map(|prefix| watcher.may_see_any(prefix)), [true, false, false]);
    }
}

#[test]
fn list_access_covers_a_folder_except_denied_names() {
    let watcher = watcher(policy_acl(&[("secret/metadata/db/", "list"), ("secret/metadata/db/b", "deny")]));
    let seen = ["db/a", "db/b", "db/sub/a", "web/a"].map(|text| watcher.sees(&name(text), ""));
    assert_eq!(seen, [true, false, false, false]);
    assert_eq!(
        ["", "db/", "db/b", "web/"].map(|prefix| watcher.may_see_any(prefix)),
        [true, true, true, false]
    );
}

#[test]
fn role_reveals_the_names_that_it_covers() {
    let watcher = watcher(mixed_acl(Action::Read, &[]));
    assert_eq!(["app/db", "app/other"].map(|text| watcher.sees(&name(text), "")), [true, false]);
    assert_eq!(["", "app/", "web/"].map(|prefix| watcher.may_see_any(prefix)), [true, true, false]);
}

#[test]
fn other_mounts_are_hidden() {
    let watcher = Watcher { reads_by_address: Some(Arc::default()), ..watcher(policy_acl(&[("*", "list")])) };
    assert!(watcher.sees(&name("a"), "a"));
    assert!(!watcher.sees(&name("a").in_mount(Some(MountId::Kv([1; 16]))), "a"));
}
