//! Automatic deletion of versions: `delete_version_after` in KV v2.

use super::*;

#[test]
fn undelete_restarts_automatic_deletion() {
    let mut vault = Vault::new();
    vault.set("a", |set| set.delete_after = Some(Setting::Set(Seconds::new(10)))).unwrap();
    vault.write("a", 1).unwrap();
    // The first undelete precedes the deletion, and the second follows it.
    for _ in 0..2 {
        vault.now_ms += 5_000;
        vault.change("a", [&[], &[1], &[]]).unwrap();
        vault.now_ms += 9_999;
        assert_eq!((vault.found("a").is_readable(vault.now()), vault.accepted("a")), (true, vec![1]));
        vault.now_ms += 1;
        assert_eq!((vault.found("a").is_readable(vault.now()), vault.accepted("a")), (false, vec![]));
    }
    vault.set("a", |set| set.delete_after = Some(Setting::Clear)).unwrap();
    vault.change("a", [&[], &[1], &[]]).unwrap();
    vault.now_ms += 1_000_000;
    assert_eq!(vault.accepted("a"), [1]);
    vault.check();
}

#[test]
fn undelete_cancels_automatic_deletion_at_level_9() {
    let mut vault = Vault::at_level(HISTORY_SINCE);
    vault.set("a", |set| set.delete_after = Some(Setting::Set(Seconds::new(10)))).unwrap();
    vault.write("a", 1).unwrap();
    vault.now_ms += 9_999;
    assert_eq!((vault.found("a").is_readable(vault.now()), vault.accepted("a")), (true, vec![1]));
    vault.now_ms += 1;
    assert_eq!((vault.found("a").is_readable(vault.now()), vault.accepted("a")), (false, vec![]));
    assert_eq!((vault.states("a"), vault.read("a", 1)), (vec![(1, Deleted)], None));
    vault.change("a", [&[], &[1], &[]]).unwrap();
    vault.now_ms += 1_000_000;
    assert_eq!(vault.accepted("a"), [1]);
    vault.set("a", |set| set.delete_after = Some(Setting::Clear)).unwrap();
    vault.write("a", 2).unwrap();
    vault.now_ms += 1_000_000;
    assert_eq!(vault.accepted("a"), [2]);
    vault.check();
}
