//! `kms verify`, and master keys that are not what their names say.

use std::fs;
use std::process::{Child, Stdio};

use hyperion_vault_fixtures::openbao::OpenBao;
use reqwest::Method;
use serde_json::{Value, json};

use super::{AwsVault, create, expect_value, metric, readiness, rewrap, until};
use crate::terminal::run;
use crate::vault::{ADMIN, MASTER_KEY, Vault};

const UNREADABLE: &str = "hyperion_vault_kms_unreadable_keys";

pub(super) fn transit_vault(bao: &OpenBao) -> Vault {
    let mut vault = Vault::prepare(&[("VAULT_KMS_MODE", "transit"), ("VAULT_KMS_REWRAP_MAX_PER_SEC", "0")]);
    vault.unset("VAULT_LOCAL_MASTER_KEY");
    bao.settings("1h").iter().for_each(|(name, value)| vault.set(name, value));
    vault.resume();
    vault
}

/// Regression: the announced key came into use under a version that had been called safe, and the vault never opened again.
#[tokio::test]
async fn announced_integrity_key_follows_a_rewrap() {
    let bao = OpenBao::start();
    let mut vault = transit_vault(&bao);
    create(&vault, "a", "v").await;
    vault.expect(Method::POST, "/v1/admin/kms/keys/replace", json!({"integrity_key": true}), 202).await;
    bao.post("transit/keys/master-1/rotate", &json!({}));
    rewrap(&vault).await;
    assert_eq!(crate::at_rest::settled(&vault).await["integrity_key"]["generation"], 1);
    expect_report(&vault, 0, &["version 1: safe to retire"]);
    bao.post("transit/keys/master-1/config", &json!({"min_decryption_version": 2}));
    vault.terminate();
    vault.resume();
    create(&vault, "b", "v").await;
}

#[track_caller]
pub(super) fn expect_report(vault: &Vault, code: i32, parts: &[&str]) {
    let output = run(vault, &["kms", "verify"]);
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.code() == Some(code) && parts.iter().all(|part| report.contains(part)),
        "{output:?}"
    );
}

pub(super) fn start_verification(vault: &Vault) -> Child {
    let mut command = crate::terminal::command(vault, &["kms", "verify"]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

async fn expect_write_refused(vault: &Vault) {
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": "new", "kind": "manual", "value": "v"}), 503)
        .await;
}

#[tokio::test]
async fn names_the_scheduled_backups_that_need_an_old_key() {
    let mut aws = AwsVault::prepare(&[]);
    let directory = aws.vault.home().join("backups");
    aws.vault.set("VAULT_BACKUP_DIR", directory.to_str().unwrap());
    aws.vault.resume();
    aws.vault.wait_for_log("scheduled backup completed").await;
    let backup = fs::read_dir(&directory).unwrap().next().unwrap().unwrap().path();
    aws.create("a", "v").await;
    aws.vault.terminate();
    aws.vault.set("VAULT_KMS_KEY_ID", &aws.emulator.create_key());
    aws.vault.resume();
    let old = |status: &str| format!("{}: {status}", aws.key);
    expect_report(
        &aws.vault,
        0,
        &["2 of 2 keys", &old("in use (keys: 2)"), "AWS KMS retires only whole keys", "Manual backups"],
    );

    rewrap(&aws.vault).await;
    expect_report(&aws.vault, 0, &[&old("needed by backups"), backup.to_str().unwrap()]);
    fs::write(&backup, "damaged").unwrap();
    expect_report(&aws.vault, 1, &[&old("unproven"), "cannot read the scheduled backups"]);
    fs::remove_file(backup).unwrap();
    expect_report(&aws.vault, 0, &[&old("safe to retire")]);
    assert_eq!(metric(&aws.vault, "hyperion_vault_snapshots_total").await, 1.0, "one compaction is enough");
    crate::terminal::expect_code(&run(&aws.vault, &["kms", "verify", "--compact"]), 0, "safe to retire");
    assert_eq!(metric(&aws.vault, "hyperion_vault_snapshots_total").await, 2.0);
}

/// Regression: the node stayed healthy and wrapped new secrets with the new key, so that neither key opened them all.
#[tokio::test]
async fn recreated_key_is_detected_and_wraps_nothing() {
    let bao = OpenBao::start();
    bao.post("transit/keys/other", &json!({}));
    let [original, other] = ["master-1", "other"].map(|key| {
        bao.post(&format!("transit/keys/{key}/config"), &json!({"exportable": true, "allow_plaintext_backup": true}));
        json!({"backup": bao.request(&format!("transit/backup/{key}"), None).unwrap()["data"]["backup"], "force": true})
    });
    let vault = transit_vault(&bao);
    create(&vault, "a", "v").await;
    expect_value(&vault, "a", "v").await;

    bao.post("transit/restore/master-1", &other);
    expect_write_refused(&vault).await;
    let (status, reason) = readiness(&vault).await;
    assert!(status == 503 && reason.contains("recreated") && reason.contains("key cache"), "{reason}");
    assert!(reason.contains("if you have a recovery key"), "anyone can read this: {reason}");
    expect_report(&vault, 1, &["NOT VERIFIED, 0 of 2", "secret a version 1", "UNREADABLE: 2"]);
    assert_eq!(metric(&vault, UNREADABLE).await, 2.0);
    expect_value(&vault, "a", "v").await;

    bao.post("transit/restore/master-1", &original);
    create(&vault, "new", "v").await;
    expect_report(&vault, 0, &["version 1: current (keys: 3)"]);
    assert_eq!(metric(&vault, UNREADABLE).await, 0.0);
}

/// Regression: the move succeeded, and the vault never started again.
#[tokio::test]
async fn move_into_its_own_transit_engine_is_refused() {
    let listen = format!("127.0.0.1:{}", hyperion_vault_fixtures::port::reserve_ports().start);
    let (mut vault, other) = (Vault::start(&[("VAULT_API_LISTEN", &listen)]), Vault::start(&[]));
    // The address stays the same across restarts, so a pooled connection would be stale.
    vault.http = reqwest::Client::builder().tls_certs_only([]).pool_max_idle_per_host(0).build().unwrap();
    for server in [&vault, &other] {
        server.expect(Method::POST, "/v1/sys/mounts/transit", json!({"type": "transit"}), 204).await;
        server.expect(Method::POST, "/v1/transit/keys/master", json!({}), 200).await;
    }
    create(&vault, "a", "v").await;
    vault.terminate();
    vault.unset("VAULT_LOCAL_MASTER_KEY");
    vault.set("VAULT_LOCAL_PREVIOUS_KEYS", MASTER_KEY);
    vault.set("VAULT_KMS_MODE", "transit");
    vault.set("VAULT_TRANSIT_TOKEN", ADMIN);
    vault.set("VAULT_TRANSIT_KEY", "transit/master");
    vault.set("VAULT_TRANSIT_ADDR", &format!("http://{listen}"));
    vault.resume();
    let refusal = vault.expect(Method::POST, "/v1/admin/kms/rewrap", Value::Null, 409).await;
    assert!(refusal.to_string().contains("own Transit engine"), "{refusal}");
    expect_write_refused(&vault).await;

    vault.terminate();
    vault.set("VAULT_TRANSIT_ADDR", &format!("http://{}", other.address()));
    vault.resume();
    until("the vault is ready", async || (readiness(&vault).await.0 == 200).then_some(())).await;
    assert_eq!(rewrap(&vault).await["rewrapped"], 2);
    expect_report(&vault, 0, &["safe to retire", "transit:transit/master version 1: current (keys: 3)"]);
}
