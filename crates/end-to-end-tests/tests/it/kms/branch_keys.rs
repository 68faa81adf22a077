//! Branch keys take the KMS off the request path, and every key procedure still works.

use std::fs;
use std::process::Command;
use std::time::Duration;

use hyperion_vault_core::wrap::BranchKeyId;
use hyperion_vault_fixtures::age::AgeKey;
use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::prerequisite::skip;
use hyperion_vault_fixtures::softhsm::SoftHsm;
use hyperion_vault_fixtures::{executable, faketime};
use reqwest::Method;
use serde_json::{Value, json};

use super::{AwsVault, create, expect_value, kms_settings, rewrap, until};
use crate::backup::{backup, refusal, restore};
use crate::terminal::{command, expect_code, run};
use crate::vault::{MASTER_KEY, Vault};

const SETTING: &str = "VAULT_KMS_BRANCH_KEYS";
const ON: [(&str, &str); 2] = [(SETTING, "true"), ("VAULT_KMS_REWRAP_MAX_PER_SEC", "0")];

async fn status(vault: &Vault) -> Value {
    vault.expect(Method::GET, "/v1/admin/kms/status", Value::Null, 200).await
}

/// Waits until the vault has followed its setting and converted everything, and returns its branch keys.
pub(super) async fn settled(vault: &Vault) -> Value {
    until("the conversion is complete", async || {
        let keys = status(vault).await["branch_keys"].take();
        (keys["enabled"] == keys["active_key_id"].is_string() && keys["versions_to_convert"] == 0)
            .then_some(keys)
    })
    .await
}

async fn start(settings: &[(&str, &str)]) -> AwsVault {
    let aws = AwsVault::start(&[&ON, settings].concat());
    settled(&aws.vault).await;
    aws
}

fn restart(vault: &mut Vault, settings: &[(&str, &str)]) {
    vault.terminate();
    settings.iter().for_each(|(name, value)| vault.set(name, value));
    vault.resume();
}

/// Starts another vault with the same master key.
fn sibling(aws: &AwsVault, settings: &[(&str, &str)]) -> Vault {
    let mut vault = Vault::prepare(settings);
    vault.unset("VAULT_LOCAL_MASTER_KEY");
    kms_settings(&aws.emulator, &aws.key).iter().for_each(|(name, value)| vault.set(name, value));
    vault.resume();
    vault
}

/// Stores one of everything that has a data key, and returns a request to decrypt.
async fn fill(vault: &Vault) -> Value {
    for name in ["app/kept", "app/deleted", "other"] {
        create(vault, name, name).await;
    }
    vault.expect(Method::PUT, "/v1/secrets/app/kept", json!({"value": "new"}), 200).await;
    vault.expect(Method::DELETE, "/v1/secrets/app/deleted?recoverable=true", Value::Null, 204).await;
    vault.expect(Method::POST, "/v1/sys/mounts/keys", json!({"type": "transit"}), 204).await;
    let encrypted = vault.expect(Method::POST, "/v1/keys/encrypt/k", json!({"plaintext": "dg=="}), 200).await;
    json!({"ciphertext": encrypted["data"]["ciphertext"]})
}

async fn expect_filled(vault: &Vault, ciphertext: &Value) {
    vault.expect(Method::POST, "/v1/secrets/app/deleted/undelete", json!({}), 200).await;
    for (name, value) in [
        ("app/kept", "new"),
        ("app/kept?version=1", "app/kept"),
        ("app/deleted", "app/deleted"),
        ("other", "other"),
    ] {
        expect_value(vault, name, value).await;
    }
    vault.expect(Method::DELETE, "/v1/secrets/app/deleted?recoverable=true", Value::Null, 204).await;
    vault.expect(Method::POST, "/v1/keys/decrypt/k", ciphertext.clone(), 200).await;
}

#[tokio::test]
async fn kms_calls_do_not_grow_with_requests_or_secrets() {
    let mut aws = start(&[]).await;
    let before = aws.emulator.stats().total();
    for number in 0..60 {
        aws.create(&format!("s{number}"), "v").await;
    }
    restart(&mut aws.vault, &[]);
    for number in 0..60 {
        aws.expect_value(&format!("s{number}"), "v").await;
    }
    expect_code(&run(&aws.vault, &["kms", "verify"]), 0, "62 of 62 keys");
    let calls = aws.emulator.stats().total() - before;
    assert!(calls < 30, "{calls}");
}

#[tokio::test]
async fn outage_stops_nothing_and_a_refusal_ends_reads_within_the_ttl() {
    let mut aws =
        start(&[("VAULT_DEK_CACHE_TTL_SECS", "1"), ("VAULT_DEK_CACHE_OUTAGE_TTL_SECS", "600")]).await;
    let ciphertext = fill(&aws.vault).await;
    restart(&mut aws.vault, &[]);
    aws.wait_ready().await;
    until("the branch key is cached", async || {
        (super::metric(&aws.vault, "hyperion_vault_data_key_cache_entries").await >= 2.0).then_some(())
    })
    .await;
    aws.emulator.close_port();
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    expect_filled(&aws.vault, &ciphertext).await;
    aws.create("during", "v").await;
    aws.expect_value("during", "v").await;

    aws.emulator.allow_only(&["kms:GenerateDataKey"]);
    aws.emulator.open_port();
    until("reads end", async || (aws.read("during").await.status() == 503).then_some(())).await;
    aws.emulator.close_port();
    aws.expect_unavailable("other").await;
}

#[tokio::test]
async fn converts_both_ways_with_the_basic_permissions_and_across_a_kill() {
    let mut aws = AwsVault::start(&ON[1..]);
    aws.emulator.allow_only(&["kms:GenerateDataKey", "kms:Decrypt"]);
    let ciphertext = fill(&aws.vault).await;
    for number in 0..40 {
        aws.create(&format!("s{number}"), "v").await;
    }
    for (setting, under_branch_key) in [("true", 45), ("false", 0)] {
        restart(&mut aws.vault, &[(SETTING, setting), ("HYPERION_VAULT_PAUSE_CONVERT_AT", "batch")]);
        aws.vault.wait_for_log("convert paused").await;
        let left = status(&aws.vault).await["branch_keys"]["versions_to_convert"].as_u64().unwrap();
        assert!((1..45).contains(&left), "{left}");
        expect_filled(&aws.vault, &ciphertext).await;
        aws.vault.kill();
        aws.vault.unset("HYPERION_VAULT_PAUSE_CONVERT_AT");
        fs::write(aws.vault.log_path(), "").unwrap();
        aws.vault.resume();
        let keys = settled(&aws.vault).await;
        assert_eq!(keys["keys"][0]["versions"].as_u64().unwrap_or(0), under_branch_key);
        assert_eq!(status(&aws.vault).await["versions_by_key"], json!({&aws.key: 45}));
        expect_filled(&aws.vault, &ciphertext).await;
    }
    assert!(backup(&aws.vault).await.starts_with(r#"{"hyperion_vault_backup":3,"#));
}

#[tokio::test]
async fn rewrap_touches_only_the_branch_key_and_the_live_copy_opens_old_backups() {
    let mut aws = start(&[]).await;
    let ciphertext = fill(&aws.vault).await;
    let file = backup(&aws.vault).await;
    aws.emulator.rotate(&aws.key);
    let pass = rewrap(&aws.vault).await;
    assert_eq!([&pass["scanned"], &pass["rewrapped"], &pass["failed"]], [1, 1, 0]);
    assert_eq!(aws.emulator.stats().of("ReEncrypt"), 2, "the branch key and the integrity key");
    aws.emulator.discard_old_key_material(&aws.key);
    restart(&mut aws.vault, &[]);
    expect_filled(&aws.vault, &ciphertext).await;
    let plan: Value = restore(&aws.vault, "?dry_run=true", file.clone()).await.json().await.unwrap();
    assert_eq!(plan["kms_keys"][0]["usable"], false, "no other cluster could restore it");
    assert_eq!(restore(&aws.vault, "", file).await.status(), 204);
    expect_filled(&aws.vault, &ciphertext).await;
}

#[tokio::test]
async fn backup_restores_into_clusters_of_either_mode_and_under_a_prefix() {
    let aws = start(&[]).await;
    let ciphertext = fill(&aws.vault).await;
    let file = backup(&aws.vault).await;
    fs::write(aws.vault.home().join("file.jsonl"), &file).unwrap();
    let requires = format!("requires  master key {} (versions: 5)", aws.key);
    expect_code(&run(&aws.vault, &["backup", "verify", "file.jsonl"]), 0, &requires);

    let direct = sibling(&aws, &ON[1..]);
    assert_eq!(restore(&direct, "?dry_run=true", file.clone()).await.status(), 200);
    assert_eq!(status(&direct).await["branch_keys"]["keys"], json!([]));
    assert_eq!(restore(&direct, "", file.clone()).await.status(), 204);
    expect_filled(&direct, &ciphertext).await;
    assert_eq!(settled(&direct).await["keys"][0]["versions"].as_u64().unwrap_or(0), 0);
    expect_filled(&direct, &ciphertext).await;

    let other = sibling(&aws, &ON);
    let own_key = settled(&other).await["active_key_id"].take();
    create(&other, "own", "v").await;
    assert_eq!(restore(&other, "?prefix=app/&other_cluster=true", file.clone()).await.status(), 204);
    assert_eq!(settled(&other).await["active_key_id"], own_key);
    expect_value(&other, "app/kept", "new").await;
    expect_value(&other, "own", "v").await;

    let refused = refusal(restore(&Vault::start(&[]), "", file).await, 400).await;
    assert!(refused.contains(&aws.key), "{refused}");
}

#[tokio::test]
async fn recovery_key_opens_a_backup_without_the_branch_key() {
    let mut aws = start(&[]).await;
    let ciphertext = fill(&aws.vault).await;
    let key = AgeKey::generate(&aws.vault.home().join("recovery.key"));
    restart(&mut aws.vault, &[("VAULT_RECOVERY_RECIPIENTS", &key.recipient)]);
    until("all is covered", async || {
        (status(&aws.vault).await["recovery"]["complete"] == true).then_some(())
    })
    .await;
    aws.vault.expect(Method::POST, "/v1/admin/kms/keys/replace", json!({"branch_key": true}), 202).await;
    settled(&aws.vault).await;
    aws.emulator.schedule_deletion(&aws.key);
    expect_code(&run(&aws.vault, &["backup", "lost.jsonl"]), 0, "5 of 5 versions have a recovery copy");

    let mut recover =
        command(&aws.vault, &["backup", "recover", "lost.jsonl", "-i", "recovery.key", "-o", "new.jsonl"]);
    recover.env("VAULT_KMS_MODE", "local").env("VAULT_LOCAL_MASTER_KEY", MASTER_KEY);
    expect_code(&recover.output().unwrap(), 0, "recovered 5 of 5");
    let new = Vault::start(&[]);
    let file = fs::read_to_string(aws.vault.home().join("new.jsonl")).unwrap();
    assert_eq!(restore(&new, "", file).await.status(), 204);
    expect_filled(&new, &ciphertext).await;
    assert_eq!(status(&new).await["branch_keys"]["keys"], json!([]));
}

/// Takes over 10 s, the time for which an unused key is kept.
#[tokio::test]
async fn replaced_key_is_removed_and_a_restore_does_not_make_it_active_again() {
    let vault = Vault::start(&ON);
    let old = settled(&vault).await["active_key_id"].take();
    let ciphertext = fill(&vault).await;
    let file = backup(&vault).await;
    expect_code(&run(&vault, &["kms", "replace-key", "--branch"]), 0, "branch key     branch:");
    let keys = settled(&vault).await;
    assert!(keys["active_key_id"] != old && keys["keys"].as_array().unwrap().len() == 1, "{keys}");
    expect_code(&run(&vault, &["kms", "status"]), 0, "(active, versions: 5,");
    assert!(!backup(&vault).await.contains(old.as_str().unwrap()));

    assert_eq!(restore(&vault, "", file).await.status(), 204);
    let restored = settled(&vault).await;
    assert_eq!(restored["active_key_id"], keys["active_key_id"]);
    assert_eq!(restored["keys"].as_array().unwrap().last().unwrap()["versions"], 5);
    expect_filled(&vault, &ciphertext).await;

    expect_code(&run(&Vault::start(&[]), &["kms", "replace-key", "--branch"]), 1, "branch keys are off");
}

#[tokio::test]
async fn key_is_replaced_after_ninety_days_and_its_versions_stay() {
    let Some(later) = faketime::environment("+91d") else { return skip("faketime") };
    let mut vault = Vault::start(&ON);
    let old = settled(&vault).await["active_key_id"].take();
    create(&vault, "old", "v").await;
    restart(&mut vault, &later.iter().map(|(name, value)| (*name, value.as_str())).collect::<Vec<_>>());
    until("the key is replaced", async || (settled(&vault).await["active_key_id"] != old).then_some(()))
        .await;
    create(&vault, "new", "v").await;
    let keys = settled(&vault).await["keys"].take();
    assert_eq!([&keys[0]["id"], &keys[0]["versions"], &keys[1]["versions"]], [&old, &json!(1), &json!(1)]);
    expect_value(&vault, "old", "v").await;
}

#[tokio::test]
async fn moves_through_every_provider_by_rewrapping_one_key() {
    let mut aws = start(&[]).await;
    let ciphertext = fill(&aws.vault).await;
    let (hsm, bao) = (SoftHsm::create(), OpenBao::start());
    for (mode, settings) in [("pkcs11", hsm.settings()), ("transit", bao.settings("1h"))] {
        settings.iter().for_each(|(name, value)| aws.vault.set(name, value));
        restart(&mut aws.vault, &[("VAULT_KMS_MODE", mode)]);
        aws.wait_ready().await;
        assert_eq!(rewrap(&aws.vault).await["rewrapped"], 1);
        let master_key = settled(&aws.vault).await["keys"][0]["master_key_id"].take();
        assert!(master_key.as_str().unwrap().starts_with(mode), "{master_key}");
        aws.emulator.close_port();
        restart(&mut aws.vault, &[]);
        expect_filled(&aws.vault, &ciphertext).await;
    }
}

#[tokio::test]
async fn damaged_key_is_repaired_and_never_discarded() {
    let mut vault = Vault::start(&ON);
    let id = settled(&vault).await["active_key_id"].take();
    let ciphertext = fill(&vault).await;
    vault.terminate();
    let id = BranchKeyId::parse(id.as_str().unwrap()).unwrap();
    // The row's value starts with the ID, after the CBOR headers of the record and of the field.
    let (path, start) = (vault.data_dir().join("vault.redb"), [&[0x86, 0x50], &id.0[..]].concat());
    let mut state = fs::read(&path).unwrap();
    while let Some(at) = state.windows(start.len()).position(|bytes| bytes == start) {
        state[at + 2] ^= 1;
    }
    fs::write(&path, state).unwrap();
    let offline = |words: &[&str]| {
        let mut command = Command::new(executable::path());
        command.env_clear().args(words).arg("--data-dir").arg(vault.data_dir()).output().unwrap()
    };
    expect_code(&offline(&["cluster", "check"]), 1, "no data was lost");
    expect_code(&offline(&["cluster", "salvage", "--yes"]), 1, "no secret has to be discarded");
    vault.resume();
    expect_filled(&vault, &ciphertext).await;
}

/// Regression: a leader without recipients removed every recovery copy, and `replace-key` returned before the conversion.
#[tokio::test]
async fn conversion_waits_for_a_leader_that_can_make_recovery_copies() {
    let mut vault = Vault::prepare(&ON[1..]);
    let key = AgeKey::generate(&vault.home().join("recovery.key"));
    vault.set("VAULT_RECOVERY_RECIPIENTS", &key.recipient);
    vault.resume();
    create(&vault, "a", "v").await;
    until("all is covered", async || (status(&vault).await["recovery"]["complete"] == true).then_some(()))
        .await;
    vault.unset("VAULT_RECOVERY_RECIPIENTS");
    restart(&mut vault, &ON);
    vault.wait_for_log("it would lose its recovery copy").await;
    assert_eq!(status(&vault).await["branch_keys"]["versions_to_convert"], 1);
    expect_code(&run(&vault, &["kms", "keys"]), 0, "replacing an earlier key");

    restart(&mut vault, &[("VAULT_RECOVERY_RECIPIENTS", &key.recipient)]);
    settled(&vault).await;
    assert_eq!(status(&vault).await["recovery"]["complete"], true);
}

/// Regression: for minutes, writes were acknowledged under a cached key that nobody could unwrap again.
#[tokio::test]
async fn writes_stop_once_the_master_key_is_known_to_be_unusable() {
    let aws = start(&[]).await;
    aws.create("a", "v").await;
    aws.emulator.disable(&aws.key);
    // The background sample would test the key within 30 s.
    aws.vault.expect(Method::POST, "/v1/admin/kms/verify", Value::Null, 200).await;
    aws.vault.wait_for_log("this node cannot use the KMS").await;
    aws.vault.expect(Method::PUT, "/v1/secrets/a", json!({"value": "lost"}), 503).await;
    aws.expect_value("a", "v").await;
    aws.emulator.enable(&aws.key);
    aws.vault.wait_for_log("this node can use the KMS again").await;
    aws.create("b", "v").await;
}

/// Regression: the pass sent converted versions to the KMS, and reported them as tampered with.
#[tokio::test]
async fn rewrap_skips_the_versions_that_are_converted_meanwhile() {
    let mut aws = AwsVault::start(&[]);
    for number in 0..100 {
        aws.create(&format!("s{number}"), "v").await;
    }
    aws.emulator.rotate(&aws.key);
    aws.emulator.stall(&["ReEncrypt"], Duration::from_millis(500));
    restart(&mut aws.vault, &[(SETTING, "true"), ("VAULT_KMS_REWRAP_MAX_PER_SEC", "60")]);
    aws.wait_ready().await;
    assert_eq!(rewrap(&aws.vault).await["failed"], 0);
}

#[tokio::test]
async fn conversion_is_audited_under_the_mount_of_each_secret() {
    let mut vault = Vault::start(&ON[1..]);
    create(&vault, "plain", "v").await;
    let mount = json!({"type": "kv", "options": {"version": "2"}});
    vault.expect(Method::POST, "/v1/sys/mounts/payroll", mount, 204).await;
    vault.expect(Method::POST, "/v1/payroll/data/key", json!({"data": {"k": "v"}}), 200).await;
    restart(&mut vault, &ON);
    settled(&vault).await;
    let log = fs::read_to_string(vault.audit_path()).unwrap();
    let records = log.lines().filter(|line| line.contains("versions moved to another key"));
    let records = records.map(|line| serde_json::from_str::<Value>(line).unwrap());
    let named: Vec<_> =
        records.map(|record| json!([record["mount"], record["secrets"][0]["name"]])).collect();
    assert!(
        named.contains(&json!([null, "plain"])) && named.contains(&json!(["payroll", "key"])),
        "{named:?}"
    );
}

/// Regression: each pass ended at the first page of versions whose provider was down.
#[tokio::test]
async fn conversion_passes_the_versions_of_an_unreachable_provider() {
    let mut aws = AwsVault::start(&[ON[1], ("VAULT_KMS_MAX_RETRIES", "0")]);
    for number in 0..33 {
        aws.create(&format!("old/{number}"), "v").await;
    }
    let file = backup(&aws.vault).await;
    restart(&mut aws.vault, &[("VAULT_KMS_MODE", "local"), ("VAULT_LOCAL_MASTER_KEY", MASTER_KEY)]);
    rewrap(&aws.vault).await;
    assert_eq!(restore(&aws.vault, "", file).await.status(), 204);
    aws.create("new", "v").await;
    aws.emulator.close_port();
    restart(&mut aws.vault, &ON);
    until("the readable version is converted", async || {
        (status(&aws.vault).await["branch_keys"]["keys"][0]["versions"] == 1).then_some(())
    })
    .await;
}
