//! The server's machine is suspended, so its wall clock advances and its monotonic clock does not.

use hyperion_vault_fixtures::faketime;
use hyperion_vault_fixtures::prerequisite::require;
use serde_json::json;

use super::{RIGHT, get, post, set_up_pki};
use crate::engines::{mount, wait_until};
use crate::vault::Vault;

/// Regression test: the daily backup waited until the machine had been awake for a day.
#[tokio::test]
async fn work_that_fell_due_during_a_suspend_runs_after_it() {
    require("faketime", faketime::environment(RIGHT).is_some());
    // No job may depend on polling.
    let mut vault = Vault::prepare(&[("VAULT_ROTATION_POLL_SECS", "86400")]);
    let clock = vault.home().join("clock");
    let folder = vault.home().join("backups");
    std::fs::write(&clock, RIGHT).unwrap();
    for (name, value) in faketime::environment_from(&clock).unwrap() {
        vault.set(name, &value);
    }
    std::fs::create_dir(&folder).unwrap();
    vault.set("VAULT_BACKUP_DIR", folder.to_str().unwrap());
    vault.resume();
    post(&vault, "secrets", json!({"name": "key", "kind": "automatic", "rotation_interval_secs": 86_400}))
        .await;
    mount(&vault, "transit", "transit").await;
    post(&vault, "transit/keys/key", json!({"auto_rotate_period": "24h"})).await;
    set_up_pki(&vault).await;
    post(&vault, "pki/tidy", json!({})).await;
    let tidied_at = async || get(&vault, "pki/tidy-status").await["data"]["time_finished"].take();
    wait_until("the new deadline has woken the worker", async || tidied_at().await.is_string()).await;
    let backups = || std::fs::read_dir(&folder).unwrap().count();
    wait_until("the first backup is taken", async || backups() == 1).await;
    let crl = async || get(&vault, "pki/cert/crl").await["data"]["certificate"].take();
    let first_crl = crl().await;
    let first_tidied_at = tidied_at().await;

    std::fs::write(&clock, "+2d").unwrap();
    wait_until("the next backup is taken", async || backups() == 2).await;
    wait_until("the secret is rotated", async || get(&vault, "secrets/key").await["version"] == 2).await;
    wait_until("the Transit key is rotated", async || {
        get(&vault, "transit/keys/key").await["data"]["latest_version"] == 2
    })
    .await;
    wait_until("the CRL is renewed", async || crl().await != first_crl).await;
    wait_until("tidying has run again", async || tidied_at().await != first_tidied_at).await;
}
