//! A server whose master key is in the stand-in for Azure Key Vault.

use std::time::Duration;

use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::command::{InitializeCluster, InstallIntegrityKey};
use hyperion_vault_core::state::table::meta::WrappedIntegrityKey;
use hyperion_vault_crypto::{DataKey, EncryptionContext, RsaMasterKey};
use hyperion_vault_fixtures::azure::{Azure, CLIENT_SECRET, KEY};
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::json;

use super::branch_keys::settled;
use super::verify::{expect_report, start_verification};
use super::{create, expect_value, readiness, rewrap};
use crate::offline_storage::open_node;
use crate::terminal::{expect_code, run};
use crate::vault::{Vault, expect};

fn prepare(azure: &Azure) -> Vault {
    let mut vault = Vault::prepare(&[]);
    vault.unset("VAULT_LOCAL_MASTER_KEY");
    point_at(&mut vault, azure);
    vault
}

fn point_at(vault: &mut Vault, azure: &Azure) {
    for (name, value) in azure.settings() {
        vault.set(name, &value);
    }
}

#[tokio::test]
async fn readiness_probes_make_no_calls_and_a_restart_reads_old_versions() {
    let azure = Azure::start();
    let mut vault = prepare(&azure);
    for (name, value) in azure.client_secret_environment(vault.home()) {
        vault.set(name, &value);
    }
    vault.resume();
    create(&vault, "a", "old").await;
    azure.rotate(KEY);
    create(&vault, "b", "new").await;
    vault.terminate();
    vault.resume();
    expect_value(&vault, "a", "old").await;
    expect_value(&vault, "b", "new").await;

    until("the vault is ready", async || (readiness(&vault).await.0 == 200).then_some(())).await;
    let before = azure.count("/keys/");
    for _ in 0..100 {
        assert_eq!(readiness(&vault).await.0, 200);
    }
    // The work that follows a start may not have ended.
    assert!(azure.count("/keys/") < before + 25);
    let log = vault.log();
    assert!(!log.contains(CLIENT_SECRET) && !azure.state().tokens.keys().any(|token| log.contains(token)));
}

async fn start(azure: &Azure, uses_branch_keys: bool) -> Vault {
    let mut vault = prepare(azure);
    vault.set("VAULT_KMS_BRANCH_KEYS", &uses_branch_keys.to_string());
    vault.set("VAULT_KMS_REWRAP_MAX_PER_SEC", "0");
    vault.resume();
    settled(&vault).await;
    vault
}

async fn expect_after_restart(vault: &mut Vault, values: &[(&str, &str)]) {
    vault.terminate();
    vault.resume();
    for (name, value) in values {
        expect_value(vault, name, value).await;
    }
}

#[tokio::test]
async fn a_safe_version_can_be_disabled_until_an_older_backup_is_restored() {
    for uses_branch_keys in [false, true] {
        let azure = Azure::start();
        let mut vault = start(&azure, uses_branch_keys).await;
        let first = azure.newest_version(KEY);
        let safe = format!("{first}: safe to retire");
        create(&vault, "a", "old").await;
        expect_code(&run(&vault, &["backup", "old.jsonl"]), 0, "");
        let second = azure.rotate(KEY);
        create(&vault, "b", "new").await;
        expect_report(&vault, 0, &[&format!("{first}: in use"), &format!("{second}: current")]);
        rewrap(&vault).await;
        expect_code(&run(&vault, &["kms", "rewrap"]), 0, "no rotation that is still to be applied");
        expect_report(&vault, 0, &[&safe]);
        azure.set_enabled(KEY, &first, false);
        let both = [("a", "old"), ("b", "new")];
        expect_after_restart(&mut vault, &both).await;

        expect_code(&run(&vault, &["backup", "new.jsonl"]), 0, "");
        let mut rebuilt = start(&azure, uses_branch_keys).await;
        let [old, new] = ["old.jsonl", "new.jsonl"].map(|name| vault.home().join(name).display().to_string());
        expect_code(&run(&rebuilt, &["restore", &new, "--yes"]), 0, "restored");
        expect_after_restart(&mut rebuilt, &both).await;

        if uses_branch_keys {
            // The live copy of the branch key has been rewrapped, and opens the backup.
            expect_code(&run(&vault, &["restore", &old, "--yes"]), 0, "restored");
        } else {
            expect_code(&run(&vault, &["restore", &old, "--yes"]), 1, &first);
            expect_value(&vault, "b", "new").await;
            azure.set_enabled(KEY, &first, true);
            expect_code(&run(&vault, &["restore", &old, "--yes"]), 0, "restored");
            expect_report(&vault, 0, &[&format!("{first}: in use")]);
            rewrap(&vault).await;
        }
        expect_report(&vault, 0, &[&safe]);
        azure.set_enabled(KEY, &first, false);
        expect_after_restart(&mut vault, &[("a", "old")]).await;
    }
}

#[tokio::test]
async fn a_node_starts_and_reads_under_an_expired_version() {
    for uses_branch_keys in [false, true] {
        let azure = Azure::start();
        let mut vault = start(&azure, uses_branch_keys).await;
        create(&vault, "a", "old").await;
        azure.change_version(KEY, &azure.newest_version(KEY), |version| version.expire_in(-60));
        expect_after_restart(&mut vault, &[("a", "old")]).await;
        vault.wait_for_log("this node cannot use the KMS").await;
        assert!(readiness(&vault).await.1.contains("has expired; rotate the key"));
        let secret = json!({"name": "b", "kind": "manual", "value": "new"});
        vault.expect(Method::POST, "/v1/secrets", secret, 503).await;
        expect_value(&vault, "a", "old").await;
        azure.rotate(KEY);
        vault.wait_for_log("this node can use the KMS again").await;
        create(&vault, "b", "new").await;
    }
}

/// Regression: nothing opened, because the stored key IDs have the former address.
#[tokio::test]
async fn secrets_and_backups_open_with_the_key_restored_at_another_address() {
    for uses_branch_keys in [false, true] {
        let lost = Azure::start();
        let mut vault = start(&lost, uses_branch_keys).await;
        let first = lost.newest_version(KEY);
        create(&vault, "a", "first").await;
        lost.rotate(KEY);
        create(&vault, "b", "second").await;
        expect_code(&run(&vault, &["backup", "before.jsonl"]), 0, "");
        vault.terminate();
        let restored = lost.restore_elsewhere();
        let calls = lost.count("/");

        point_at(&mut vault, &restored);
        vault.resume();
        create(&vault, "c", "third").await;
        let all = [("a", "first"), ("b", "second"), ("c", "third")];
        expect_after_restart(&mut vault, &all).await;
        expect_report(&vault, 0, &[&format!("{first}: in use")]);
        let rebuilt = start(&restored, uses_branch_keys).await;
        let backup = vault.home().join("before.jsonl").display().to_string();
        expect_code(&run(&rebuilt, &["restore", &backup, "--yes"]), 0, "restored");
        expect_value(&rebuilt, "a", "first").await;
        rewrap(&vault).await;
        expect_report(&vault, 0, &[&format!("{first}: safe to retire")]);
        assert_eq!(lost.count("/"), calls);

        point_at(&mut vault, &lost);
        expect_after_restart(&mut vault, &all).await;
    }
}

/// Regression: each used up the quota, so that Azure refused the calls for clients. Slow because they keep to their share.
#[tokio::test]
async fn rewrapping_and_verification_make_at_most_ten_calls_a_second() {
    let azure = Azure::start();
    let vault = start(&azure, false).await;
    for number in 0..16 {
        create(&vault, &format!("s{number}"), "v").await;
    }
    azure.rotate(KEY);
    // The last of these calls need not be waited for.
    for (command, paced_calls) in [("rewrap", 3 * 16), ("verify", 16)] {
        let started = tokio::time::Instant::now();
        expect_code(&run(&vault, &["kms", command]), 0, "");
        assert!(started.elapsed() >= Duration::from_millis(100) * paced_calls, "{command}");
    }
}

#[tokio::test]
async fn a_verification_waits_while_others_use_up_the_quota() {
    let azure = Azure::start();
    let mut vault = prepare(&azure);
    vault.set("VAULT_KMS_MAX_RETRIES", "0");
    vault.resume();
    create(&vault, "a", "v").await;
    azure.state().quota = Some(0);
    let verification = start_verification(&vault);
    until("calls are throttled", async || (azure.state().over_quota >= 3).then_some(())).await;
    azure.state().quota = None;
    expect_code(&verification.wait_with_output().unwrap(), 0, "2 of 2 keys");
}

/// Its first version looks like a rotation of the purged key.
#[tokio::test]
async fn a_new_key_of_the_same_name_is_not_taken_for_the_old_one() {
    let azure = Azure::start();
    let vault = start(&azure, false).await;
    create(&vault, "a", "old").await;
    azure.state().keys.remove(KEY);
    azure.create_key(KEY, "RSA");
    expect_report(&vault, 1, &["UNREADABLE: 2", "same name cannot replace it", "before any restart"]);
    expect_code(&run(&vault, &["kms", "rewrap"]), 1, "keep the old key");
    // `kms check` tries only the newest version, and passes.
    expect_code(&run(&vault, &["kms", "rewrap"]), 1, "`kms verify`");
}

/// With an integrity key of their choice, someone who can write to the disk could make an admin token.
#[tokio::test]
async fn an_integrity_key_planted_on_the_disk_is_refused() {
    let azure = Azure::start();
    let mut vault = prepare(&azure);
    let cluster_id = [1; 16];
    let kms_key_id = format!("azure:{}/{}", azure.key_url(KEY), azure.newest_version(KEY));
    let modulus = azure.state().keys[KEY][0].modulus();
    let public_key = RsaMasterKey::new(kms_key_id.clone(), &modulus, &[1, 0, 1]).unwrap();
    let context = EncryptionContext::for_integrity_key(&cluster_id);
    let ciphertext = public_key.encrypt(&DataKey::from_bytes(&[6; 32]), &context).unwrap();
    let wrapped = [&[1][..], &ciphertext, &[0; 256]].concat();
    let key =
        WrappedIntegrityKey { kms_key_id, wrapped, wrapped_rotation_at: None, recovery: None, ring: None };
    std::fs::create_dir_all(vault.data_dir()).unwrap();
    let node = open_node(&vault).await;
    node.propose(Command::InitializeCluster(InitializeCluster { cluster_id })).await.unwrap();
    node.propose(Command::InstallIntegrityKey(InstallIntegrityKey { key })).await.unwrap();
    node.shutdown().await.unwrap();
    drop(node);

    vault.resume();
    vault.wait_for_log("the master key has not signed it").await;
    expect(vault.admin(Method::GET, "/v1/roles"), 503).await;
}
