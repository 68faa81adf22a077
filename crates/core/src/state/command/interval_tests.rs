//! Which writes start a secret's rotation interval again.

use super::*;

fn provision(vault: &mut Vault, interval_secs: u64) -> Secret {
    let update = UpdateSecret {
        kind: Some(SecretKind::Automatic),
        rotation_interval: Some(Seconds::new(interval_secs)),
        target: Some(Setting::Set(target("db1"))),
        ..vault.no_change()
    };
    vault.run(Command::UpdateSecret(update)).unwrap()
}

/// Regression: a secret whose settings were written every week never reached its monthly rotation.
#[test]
fn only_another_interval_moves_the_rotation() {
    for (level, interval_secs, moved_ms) in
        [(16, INTERVAL, 0), (16, INTERVAL + 1, 1_500), (15, INTERVAL, 500)]
    {
        let mut vault = Vault::at_level(level);
        let due_at = vault.create(Some(target("db1")), 0).unwrap().due_at().unwrap();
        vault.now_ms += 500;
        assert_eq!(provision(&mut vault, interval_secs).due_at(), Some(due_at.plus_ms(moved_ms)));
        vault.check();
    }
}

#[test]
fn same_settings_do_not_hide_a_failing_rotation() {
    let mut vault = Vault::with_target(0);
    vault.now_ms += INTERVAL * 1_000;
    let failed = vault.fail(None, 2_000).unwrap();
    let provisioned = provision(&mut vault, INTERVAL);
    assert_eq!(provisioned.due_at(), failed.due_at());
    assert_eq!(provisioned.rotation.unwrap().failures, 1);
}
