//! A server whose master key is in the stand-in for Google Cloud KMS.

use hyperion_vault_fixtures::gcp::{Google, KEY};
use hyperion_vault_fixtures::wait::until;

use super::branch_keys::settled;
use super::verify::{expect_report, start_verification};
use super::{create, expect_value, rewrap};
use crate::terminal::{expect_code, run};
use crate::vault::Vault;

const DELAY: &str = "VAULT_GCP_KMS_ROTATION_DELAY_SECS";

fn start(google: &Google, settings: &[(&str, &str)]) -> Vault {
    let mut vault = Vault::prepare(settings);
    vault.unset("VAULT_LOCAL_MASTER_KEY");
    for (name, value) in google.settings() {
        vault.set(name, &value);
    }
    vault.set("VAULT_KMS_REWRAP_MAX_PER_SEC", "0");
    vault.set(DELAY, settings.iter().find(|(name, _)| *name == DELAY).map_or("0", |(_, secs)| secs));
    vault.resume();
    vault
}

async fn expect_values_after_restart(vault: &mut Vault) {
    vault.terminate();
    vault.resume();
    expect_value(vault, "a", "old").await;
    expect_value(vault, "b", "new").await;
}

#[tokio::test]
async fn a_version_that_is_no_longer_primary_can_be_destroyed_once_it_is_called_safe() {
    for uses_branch_keys in ["false", "true"] {
        let google = Google::start();
        let mut vault = start(&google, &[("VAULT_KMS_BRANCH_KEYS", uses_branch_keys)]);
        settled(&vault).await;
        create(&vault, "a", "old").await;
        google.rotate(KEY);
        rewrap(&vault).await;
        create(&vault, "b", "new").await;
        expect_report(&vault, 0, &["cryptoKeyVersions/2: current", "cryptoKeyVersions/1: safe to retire"]);

        google.set_primary(KEY, 1);
        expect_report(&vault, 0, &["cryptoKeyVersions/1: current", "cryptoKeyVersions/2: in use"]);
        rewrap(&vault).await;
        expect_report(&vault, 0, &["cryptoKeyVersions/1: current", "cryptoKeyVersions/2: safe to retire"]);
        google.set_state(KEY, 2, "DESTROYED");
        expect_values_after_restart(&mut vault).await;
        let log = vault.log();
        assert!(!google.state().tokens.keys().any(|token| log.contains(token)));
    }
}

/// Regression: the new version was taken for another master key.
#[tokio::test]
async fn the_integrity_key_is_replaced_after_a_rotation_without_a_rewrap() {
    let google = Google::start();
    let mut vault = start(&google, &[]);
    create(&vault, "a", "old").await;
    google.rotate(KEY);
    expect_code(&run(&vault, &["kms", "replace-key", "--integrity"]), 0, "generation 1");
    expect_report(&vault, 0, &["cryptoKeyVersions/1: in use", "cryptoKeyVersions/2: current (keys: 1)"]);
    create(&vault, "b", "new").await;
    rewrap(&vault).await;
    expect_report(&vault, 0, &["cryptoKeyVersions/1: safe to retire"]);
    google.set_state(KEY, 1, "DESTROYED");
    expect_values_after_restart(&mut vault).await;
}

#[tokio::test]
async fn the_vault_moves_to_a_key_in_another_project() {
    let google = Google::start();
    let mut vault = start(&google, &[]);
    create(&vault, "a", "old").await;
    vault.terminate();
    vault.set("VAULT_GCP_KMS_KEY", &google.create_key(&KEY.replace("acme", "acme-prod")));
    vault.set("VAULT_GCP_KMS_PREVIOUS_KEYS", KEY);
    vault.resume();
    create(&vault, "b", "new").await;
    expect_code(&run(&vault, &["kms", "replace-key", "--integrity"]), 1, "under another master key");
    rewrap(&vault).await;
    expect_report(&vault, 0, &[&format!("{KEY}/cryptoKeyVersions/1: safe to retire")]);
    google.grant(KEY, &[]);
    vault.unset("VAULT_GCP_KMS_PREVIOUS_KEYS");
    expect_values_after_restart(&mut vault).await;
}

/// Regression: one late answer from the former primary version made the new one look unused.
#[tokio::test]
async fn the_primary_version_is_not_called_safe_while_google_answers_with_the_former_one() {
    let google = Google::start();
    let vault = start(&google, &[(DELAY, "21600")]);
    create(&vault, "a", "old").await;
    expect_report(&vault, 0, &["cryptoKeyVersions/1: current"]);
    google.rotate(KEY);
    create(&vault, "b", "new").await;
    google.lag_behind(KEY, Some(1));
    rewrap(&vault).await;
    expect_report(&vault, 1, &["cryptoKeyVersions/2: unproven", "verify again in about"]);
    expect_code(&run(&vault, &["kms", "verify", "--json"]), 1, "the verification is incomplete");
}

/// Slow because a verification watches Google's answers for the whole delay.
#[tokio::test]
async fn a_version_is_safe_after_the_delay_unless_it_returns_during_the_verification() {
    let google = Google::start();
    let vault = start(&google, &[(DELAY, "3")]);
    create(&vault, "a", "old").await;
    google.rotate(KEY);
    rewrap(&vault).await;
    let verify = || String::from_utf8(run(&vault, &["kms", "verify"]).stdout).unwrap();
    let is_safe = async || verify().contains("cryptoKeyVersions/1: safe to retire").then_some(());
    until("the former version is safe", is_safe).await;

    google.set_primary(KEY, 1);
    google.lag_behind(KEY, Some(2));
    let calls = || google.state().requests.len();
    let before = calls();
    let verification = start_verification(&vault);
    // Five calls find the current version, unwrap both keys and begin the watch.
    until("the verification watches", async || (calls() >= before + 5).then_some(())).await;
    google.lag_behind(KEY, None);
    let report = String::from_utf8(verification.wait_with_output().unwrap().stdout).unwrap();
    assert!(report.contains("cryptoKeyVersions/1: current"), "{report}");
}
