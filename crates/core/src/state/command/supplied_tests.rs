//! Rotation of values that were stored before their origin was recorded.

use super::*;
use crate::state::OPTIONAL_ROTATION_SINCE;

fn before_upgrade(grace_secs: u64) -> Vault {
    let mut vault = Vault::at_level(OPTIONAL_ROTATION_SINCE - 1);
    vault.create_as("a", 1, automatic).unwrap();
    vault.update("a", |update| update.grace_period = Some(Seconds::new(grace_secs))).unwrap();
    vault
}

fn rotate(vault: &mut Vault, author: &str) {
    let Secret { name, id, current, .. } = vault.found("a");
    let author = Author::parse(author).ok();
    let command = RotateSecret { name, id, expected: current, sealed: sealed(99), author };
    vault.secret(Command::RotateSecret(command)).unwrap();
}

fn upgrade_and_rotate(vault: &mut Vault) {
    vault.raise(OPTIONAL_ROTATION_SINCE);
    for _ in 0..20 {
        rotate(vault, "ada");
        vault.now_ms += 60_000;
        vault.expire();
        vault.check();
    }
}

/// Regression: the first rotation after the upgrade removed a typed value.
#[test]
fn keeps_first_version() {
    let mut vault = before_upgrade(0);
    upgrade_and_rotate(&mut vault);
    assert_eq!(vault.states("a"), [(1, Past), (21, Current)]);
    assert_eq!(vault.read("a", 1), Some(1));
}

#[test]
fn keeps_later_versions_unless_the_scheduler_wrote_them() {
    let mut vault = before_upgrade(60);
    rotate(&mut vault, "system:rotation");
    let typed = |update: &mut UpdateSecret| {
        update.sealed = Some(sealed(3));
        update.author = Author::parse("ada").ok();
    };
    vault.update("a", typed).unwrap();
    upgrade_and_rotate(&mut vault);
    assert_eq!(vault.states("a"), [(1, Past), (3, Past), (23, Current)]);
    assert_eq!(vault.read("a", 3), Some(3));
}

/// Nodes running different builds must derive the same state from the same log.
#[test]
fn older_level_neither_keeps_nor_marks_versions() {
    let mut vault = before_upgrade(0);
    rotate(&mut vault, "ada");
    let history = histories::get(&vault.rows, &secret_name("a")).unwrap().unwrap();
    assert_eq!((history.versions.len(), history.versions[0].is_supplied), (1, None));
}

/// Regression: a typed password stayed readable although the secret was to keep no past version.
#[test]
fn explicit_zero_keeps_no_supplied_value_from_level_16() {
    let mut vault = Vault::at_level(15);
    let create = |create: &mut CreateSecret| {
        automatic(create);
        create.grace_period = Seconds::ZERO;
        create.history = settings(0);
    };
    vault.create_as("a", 1, create).unwrap();
    rotate(&mut vault, "ada");
    assert_eq!(vault.states("a"), [(1, Past), (2, Current)]);
    vault.raise(16);
    rotate(&mut vault, "ada");
    assert_eq!(vault.states("a"), [(3, Current)]);
    vault.check();
}
