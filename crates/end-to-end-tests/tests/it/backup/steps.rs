//! A restore is atomic across crashes.

use super::{backup, content, put, restore};
use crate::vault::Vault;

/// Pauses a restore at `step`, then kills and restarts the server.
async fn kill_at(vault: &mut Vault, step: &str, file: String) {
    vault.terminate();
    vault.set("HYPERION_VAULT_PAUSE_RESTORE_AT", step);
    vault.resume();
    {
        let restoring = restore(vault, "", file);
        tokio::select! {
            _ = vault.wait_for_log("restore paused") => {}
            response = restoring => panic!("restore did not pause at {step}: {response:?}"),
        }
    }
    vault.kill();
    vault.unset("HYPERION_VAULT_PAUSE_RESTORE_AT");
    vault.resume();
}

#[tokio::test]
async fn restore_is_atomic_across_crashes() {
    for (step, is_restored) in [("begun", false), ("staging", false), ("staged", false), ("switched", true)] {
        let mut vault = Vault::start(&[]);
        put(&vault, "a", "one").await;
        put(&vault, "b", "two").await;
        let (backed_up, file) = (content(&vault).await, backup(&vault).await);
        put(&vault, "a", "later").await;
        put(&vault, "c", "later").await;
        let old = content(&vault).await;
        kill_at(&mut vault, step, file.clone()).await;
        let expected = if is_restored { &backed_up } else { &old };
        assert_eq!(content(&vault).await, *expected, "killed at step {step}");
        put(&vault, "d", "it goes on").await;
    }
}

/// A partially staged restore blocks new ones until it is abandoned after two minutes.
#[tokio::test]
async fn stalled_restore_blocks_only_other_restores() {
    let mut vault = Vault::start(&[]);
    put(&vault, "a", "one").await;
    let file = backup(&vault).await;
    kill_at(&mut vault, "staging", file.clone()).await;
    let response = restore(&vault, "", file.clone()).await;
    assert_eq!(response.status(), 409);
    assert!(response.text().await.unwrap().contains("another restore is running"));
    put(&vault, "a", "two").await;
    assert_eq!(restore(&vault, "?dry_run=true", file).await.status(), 409);
}
