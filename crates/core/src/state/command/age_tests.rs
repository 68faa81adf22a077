//! Retention by age.

use super::*;

fn after_writes(count: u8) -> Vault {
    let mut vault = Vault::new();
    vault.create_as("a", 0, |create| create.history = Some(HistorySettings::for_environment())).unwrap();
    // A version's age counts from when it was replaced.
    vault.now_ms += 365 * 86_400_000;
    for mark in 1..=count {
        vault.write("a", mark).unwrap();
    }
    vault.check();
    vault
}

/// Regression test: twelve changes to other variables erased a key's only previous value.
#[test]
fn keeps_versions_for_ninety_days_and_then_the_usual_ten() {
    let mut vault = after_writes(30);
    vault.now_ms += 90 * 86_400_000 - 1;
    vault.write("a", 31).unwrap();
    assert_eq!(vault.read("a", 1), Some(0));
    vault.now_ms += 1;
    vault.write("a", 32).unwrap();
    assert_eq!(vault.states("a").len(), 11);
    vault.check();
}

#[test]
fn keeps_a_hundred_at_most_and_obeys_an_explicit_limit() {
    let mut vault = after_writes(102);
    assert_eq!(vault.states("a")[0], (3, Past));
    vault.set("a", |set| set.versions_max = Some(Setting::Set(VersionsMax::parse(1).unwrap()))).unwrap();
    vault.write("a", 103).unwrap();
    assert_eq!(vault.states("a"), [(103, Past), (104, Current)]);
}

/// Regression test: only a map that was created as an environment kept more than ten.
#[test]
fn every_map_keeps_versions_by_age_once_the_cluster_is_upgraded() {
    let mut vault = Vault::at_level(crate::state::SAFE_DEFAULTS_SINCE - 1);
    vault.create_as("map", 0, |create| create.format = SecretFormat::Map).unwrap();
    vault.create("text", 0).unwrap();
    let write = |vault: &mut Vault| {
        ["map", "text"].map(|name| {
            (1..=20).for_each(|mark| drop(vault.write(name, mark).unwrap()));
            vault.states(name).len()
        })
    };
    assert_eq!(write(&mut vault), [11, 11]);
    vault.raise(FEATURE_LEVEL);
    assert_eq!(write(&mut vault), [31, 11]);
    vault.check();
}
