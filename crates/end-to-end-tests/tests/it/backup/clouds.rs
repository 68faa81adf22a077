//! Scheduled backups and the audit archive at Google Cloud and Azure.

use std::process::Stdio;

use hyperion_vault_fixtures::azure::Azure;
use hyperion_vault_fixtures::azure_blob::BlobStorage;
use hyperion_vault_fixtures::gcp::Google;
use hyperion_vault_fixtures::gcs::Gcs;
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::Value;

use super::put;
use crate::terminal::{command, expect_code, run};
use crate::vault::{Vault, expect};

type Settings = Vec<(&'static str, String)>;

const BUSY: [(&str, &str); 4] = [
    ("VAULT_BACKUP_INTERVAL_SECS", "1"),
    ("VAULT_BACKUP_KEEP", "2"),
    ("VAULT_AUDIT_ARCHIVE", "true"),
    ("VAULT_AUDIT_SEGMENT_BYTES", "65536"),
];

fn start(own: &[(&str, &str)], shared: &Settings) -> Vault {
    let mut vault = Vault::prepare(own);
    shared.iter().for_each(|(name, value)| vault.set(name, value));
    vault.resume();
    vault
}

fn backups(keys: Vec<String>) -> Vec<String> {
    keys.into_iter().filter(|key| key.starts_with("vaults/prod/hyperion-vault-")).collect()
}

async fn wait_for_problem(vault: &Vault, words: &[&str]) {
    until(&format!("a problem mentions {words:?}"), async || {
        let list = vault.expect(Method::GET, "/v1/admin/problems", Value::Null, 200).await;
        let mut problems = list["problems"].as_array().unwrap().iter().map(Value::to_string);
        problems.find(|problem| words.iter().all(|word| problem.contains(word)))
    })
    .await;
}

/// Writes long records until both destinations have a segment.
async fn archive_a_segment(vault: &Vault, gcs: &Gcs, storage: &BlobStorage) {
    let path = format!("/v1/versions/{}", "ü".repeat(250));
    for _ in 0..100 {
        vault.expect(Method::GET, &path, Value::Null, 404).await;
    }
    let has_segment = |keys: Vec<String>| keys.iter().any(|key| key.starts_with("vaults/prod/audit/node-1/"));
    until("both have a segment", async || {
        (has_segment(gcs.keys()) && has_segment(storage.keys().await)).then_some(())
    })
    .await;
}

/// Takes over 5 s, because it starts Azurite and waits for several scheduled backups.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_clouds_get_backups_and_archives_that_a_reader_can_restore() {
    let storage = BlobStorage::start().await;
    let google = Google::start();
    let gcs = Gcs::start(&google).await;
    let azure = Azure::start();
    let at_google = [gcs.settings(), google.credential_settings()].concat();
    let at_azure = [storage.settings(), azure.environment()].concat();
    let mut vault = start(&BUSY, &[&at_google[..], &at_azure[..]].concat());
    put(&vault, "a", "one").await;
    archive_a_segment(&vault, &gcs, &storage).await;
    let stored = async || [backups(gcs.keys()), backups(storage.keys().await)];
    let early =
        until("both have a backup", async || Some(stored().await).filter(|all| !all.contains(&vec![]))).await;
    until("the early backups are pruned", async || {
        stored().await.iter().zip(&early).all(|(now, early)| now.first() > early.last()).then_some(())
    })
    .await;

    storage.rules().is_locked = true;
    wait_for_problem(&vault, &["to remove old backups", &storage.url(), "a retention policy"]).await;
    gcs.rules().granted.retain(|permission| *permission != "storage.objects.create");
    wait_for_problem(&vault, &["backup_failing", &gcs.url(), "needs storage.objects.create"]).await;
    vault.terminate();

    // The rest needs only the permissions to read, and reaches Azurite itself, over TLS.
    gcs.rules().granted = vec!["storage.objects.list", "storage.objects.get"];
    let (direct_url, certificate) = storage.direct_url();
    let direct = [
        ("VAULT_BACKUP_AZURE_URL", direct_url.clone()),
        ("SSL_CERT_FILE", certificate.display().to_string()),
    ];
    for (url, settings) in
        [(gcs.url(), at_google), (direct_url, [&direct[..], &azure.environment()].concat())]
    {
        let before = stored().await;
        let copy = start(&[("VAULT_BACKUP_READ_ONLY", "true")], &settings);
        expect_code(&run(&copy, &["restore", "--list"]), 0, &url);
        expect_code(
            &run(&copy, &["restore", "--scheduled", "latest", "--yes"]),
            0,
            "restored hyperion-vault-",
        );
        assert_eq!(expect(copy.request(Method::GET, "/v1/secrets/a"), 200).await["value"], "one");
        let verified = String::from_utf8(run(&copy, &["kms", "verify"]).stdout).unwrap();
        assert!(verified.contains("keys unwrapped") && !verified.contains("cannot read"), "{verified}");
        let mut verify = command(&copy, &["audit", "verify", "--archive", &url]);
        expect_code(&verify.envs(settings).output().unwrap(), 0, "OK, records 1 to");
        assert_eq!(stored().await, before);
    }

    // A backup that cannot be read may need any key.
    storage.set_tier(&stored().await[1][0], "Archive").await;
    let copy = start(&[("VAULT_BACKUP_READ_ONLY", "true")], &at_azure);
    let verified = run(&copy, &["kms", "verify"]);
    expect_code(&verified, 1, "the verification is incomplete");
    expect_code(&verified, 1, "rehydrate it");
}

#[test]
fn a_sas_token_is_refused_and_never_printed() {
    let url = "https://127.0.0.1:1/acme/backups?sv=2024-11-04&sig=CANARY";
    for setting in ["VAULT_BACKUP_AZURE_URL", "VAULT_BACKUP_DIR"] {
        let vault = Vault::prepare(&[(setting, url)]);
        let server = vault.command().stderr(Stdio::piped()).output().unwrap();
        let mut verify = std::process::Command::new(hyperion_vault_fixtures::executable::path());
        verify.args(["audit", "verify", "--archive", url]).env_clear().current_dir(vault.home());
        for output in [server, verify.output().unwrap()] {
            let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(!output.status.success(), "{printed}");
            assert!(printed.contains("leave out any SAS token") && !printed.contains("CANARY"), "{printed}");
        }
    }
}
