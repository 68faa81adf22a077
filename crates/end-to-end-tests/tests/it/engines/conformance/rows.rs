//! Encryption, authentication, rewrapping and recovery of the rows of every engine.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_core::auth::GuardedBytes;
use hyperion_vault_core::engine_row::EngineRow;
use hyperion_vault_core::mount::FixedMount;
use hyperion_vault_core::state::command::{ChangeEngineRows, EngineCommand, RowChange, RowStep};
use hyperion_vault_core::state::table::{engine_rows, kv_mounts};
use hyperion_vault_core::state::{Command, Outcome, Rows};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_fixtures::age::AgeKey;
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::Value;

use super::{NAME, Sample, assert_intact, call, request, samples};
use crate::audit_log::records;
use crate::backup::{backup, restore};
use crate::offline_storage::open_node;
use crate::postgres_server::Server;
use crate::terminal::{command, expect_code, run};
use crate::vault::{ADMIN, MASTER_KEY, Vault};

fn read_all(directory: &Path) -> Vec<u8> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let contents = paths.map(|path| if path.is_dir() { read_all(&path) } else { fs::read(path).unwrap() });
    contents.collect::<Vec<_>>().concat()
}

fn assert_no_plaintext(stored: &[u8], samples: &[Sample]) {
    let secrets = samples.iter().flat_map(|sample| &sample.secrets);
    let forms =
        secrets.flat_map(|secret| [secret.clone().into_bytes()].into_iter().chain(STANDARD.decode(secret)));
    assert_eq!(aho_corasick::AhoCorasick::new(forms).unwrap().find(stored), None);
    assert!(aho_corasick::AhoCorasick::new([NAME]).unwrap().is_match(stored), "the search finds names");
}

fn decoded_records(backup: &str) -> Vec<u8> {
    let lines = backup.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    lines.filter_map(|line| STANDARD.decode(line["record"].as_str()?).ok()).flatten().collect()
}

fn rows_of(rows: &dyn Rows, sample: &Sample) -> Vec<EngineRow> {
    let stored = kv_mounts::containing(rows, &sample.mount).unwrap().unwrap();
    engine_rows::page(rows, Some(&stored.kv_mount().unwrap().id), None, usize::MAX).unwrap()
}

/// Rewrites every row of the samples as someone without the key could, in four ways by turns. Returns their number.
async fn alter_rows(vault: &Vault, samples: &[Sample], twins: &[Sample]) -> usize {
    let (node, mut count) = (open_node(vault).await, 0);
    for sample in samples {
        let twin = sample.twin_in(twins);
        let (rows, twin_rows) = (rows_of(&*node.view(), sample), rows_of(&*node.view(), twin));
        let mut steps = Vec::new();
        for (index, row) in rows.iter().enumerate() {
            let (mut public, mut sealed) = (row.public.clone(), row.sealed.as_bytes().to_vec());
            match count % 4 {
                0 if twin.mount != sample.mount => {
                    sealed = twin_rows[index.min(twin_rows.len() - 1)].sealed.as_bytes().to_vec()
                }
                1 => public.deadline = Some(Timestamp::from_unix_ms(u64::MAX >> 8)),
                2 if rows.len() > 1 => sealed = rows[(index + 1) % rows.len()].sealed.as_bytes().to_vec(),
                _ => sealed[30] ^= 1,
            }
            count += 1;
            let change = RowChange::Put(public, GuardedBytes::new(sealed));
            steps.push(RowStep {
                table: row.id.table,
                key: row.id.key.clone(),
                expected: Some(row.revision),
                change,
            });
        }
        let change =
            ChangeEngineRows { mount: rows[0].id.mount, path: None, steps, unleased: vec![], charge: None };
        let applied = node.propose(Command::Engine(EngineCommand::ChangeRows(change))).await.unwrap();
        assert!(matches!(applied.outcome, Outcome::Applied(_)));
    }
    node.shutdown().await.unwrap();
    count
}

#[tokio::test]
async fn altered_rows_are_refused_and_reported() {
    let (postgres, mut vault) = (Server::start(), Vault::start(&[]));
    let (samples, twins) = (samples(&vault, &postgres, "").await, samples(&vault, &postgres, "-twin").await);
    for sample in &samples {
        let mount = &sample.mount;
        for path in
            ["secrets?", "secrets/sample?", "deleted?", "watch?"].map(|path| format!("{path}mount={mount}"))
        {
            let refused =
                request(&vault, "GET", &path, &Value::Null).bearer_auth(ADMIN).send().await.unwrap();
            assert!(refused.text().await.unwrap().contains("not a KV mount"), "{path}");
        }
    }
    vault.terminate();
    let altered = alter_rows(&vault, &samples, &twins).await;
    vault.resume();
    for sample in &samples {
        assert_eq!(sample.probe(&vault).await, 500, "{}", sample.mount);
    }
    assert_intact(&vault, &twins, "next to altered mounts").await;
    until("the scan reports every altered row", async || {
        let reports = records(&vault).into_iter().filter(|record| record["detail"] == "altered engine row");
        (reports.count() >= altered).then_some(())
    })
    .await;
    let metrics = vault.admin(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    assert!(metrics.contains(&format!("altered_grants {altered}\n")), "{metrics}");
}

#[tokio::test]
async fn rows_are_encrypted_and_survive_rewrap_restore_and_recovery() {
    let (postgres, mut vault) = (Server::start(), Vault::prepare(&[]));
    let recovery_key = AgeKey::generate(&vault.home().join("recovery.key"));
    vault.set("VAULT_RECOVERY_RECIPIENTS", &recovery_key.recipient);
    vault.resume();
    let samples = samples(&vault, &postgres, "").await;

    vault.terminate();
    assert_no_plaintext(&read_all(vault.home()), &samples);
    vault.set("VAULT_LOCAL_MASTER_KEY", &STANDARD.encode([9; 32]));
    vault.set("VAULT_LOCAL_PREVIOUS_KEYS", MASTER_KEY);
    vault.resume();
    expect_code(&run(&vault, &["kms", "rewrap"]), 0, "");
    vault.terminate();
    vault.unset("VAULT_LOCAL_PREVIOUS_KEYS");
    vault.resume();
    assert_intact(&vault, &samples, "under a new master key").await;

    until("every key has a recovery copy", async || {
        (vault.expect(Method::GET, "/v1/admin/kms/status", Value::Null, 200).await["recovery"]["complete"]
            == true)
            .then_some(())
    })
    .await;
    let file = backup(&vault).await;
    assert_no_plaintext(&[file.as_bytes(), &decoded_records(&file)].concat(), &samples);
    for sample in samples.iter().filter(|sample| FixedMount::containing(&sample.mount).is_none()) {
        call(&vault, "DELETE", &format!("sys/mounts/{}", sample.mount), Value::Null).await;
        assert_eq!(sample.probe(&vault).await, 404);
    }
    assert_eq!(restore(&vault, "", file.clone()).await.status(), 204);
    assert_intact(&vault, &samples, "after a restore").await;

    // The new cluster has never had the master key that wraps the backup.
    fs::write(vault.home().join("lost.jsonl"), file).unwrap();
    expect_code(&run(&vault, &["backup", "verify", "lost.jsonl", "-i", "recovery.key"]), 0, "were decrypted");
    let mut recover =
        command(&vault, &["backup", "recover", "lost.jsonl", "-i", "recovery.key", "-o", "new.jsonl"]);
    recover.env("VAULT_KMS_MODE", "local").env("VAULT_LOCAL_MASTER_KEY", MASTER_KEY);
    expect_code(&recover.output().unwrap(), 0, "recovered");
    let new = Vault::start(&[]);
    assert_eq!(restore(&new, "", fs::read(vault.home().join("new.jsonl")).unwrap()).await.status(), 204);
    call(&new, "POST", "sys/leases/resume", Value::Null).await;
    assert_intact(&new, &samples, "after recovery").await;
}
