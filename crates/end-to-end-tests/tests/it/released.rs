//! Backward compatibility: data stored by a release still opens, and its clients still work.
//! `crates/cli/tests/released` has a directory per release. Its README describes the fixtures and how to record them.

mod api;
mod branch_keys;
mod changes;
mod clouds;
mod conversion;
mod database;
mod depot;
mod exchange;
mod fixed_address;
mod floor;
mod issued;
mod make;
mod metrics;
mod nodes;
mod recovery;
mod requests;
mod rewound;
mod server_init;
mod settings;
mod stored;
mod team;
mod untraced;

use std::fs;
use std::path::Path;

use database::Database;
use exchange::Exchange;
use futures::future::join_all;
use hyperion_vault_audit::{Hash, Head, verify};
use hyperion_vault_fixtures::release::previous;
use nodes::Nodes;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use stored::{Manifest, ready, recordings, unpack};

use crate::backup::restore;
use crate::test_env;
use crate::vault::Vault;

const STORED: &str = "data stored by a release must open intact and produce the same responses";

/// Fails with the list of violations if the guarantee does not hold for `release`.
fn assert_compatible(guarantee: &str, release: &Path, broken: &[String]) {
    let release = release.file_name().unwrap().to_string_lossy();
    let advice = "If the change is deliberate, see crates/cli/tests/released/README.md";
    assert!(
        broken.is_empty(),
        "{guarantee}. Violations for {release}:\n  {}\n{advice}.",
        broken.join("\n  ")
    );
}

/// Opens the files of one node.
async fn open(release: &Path, name: &str, manifest: &Manifest) -> Vault {
    let mut vault = manifest.vault(&[]);
    unpack(release, name, &vault);
    verify(&vault.audit_path(), None).unwrap();
    vault.resume();
    ready(&vault).await;
    assert_reads_replay(release, manifest, &vault).await;
    assert_changes_replay(release, manifest, &vault).await;
    vault
}

async fn assert_reads_replay(release: &Path, manifest: &Manifest, vault: &Vault) {
    let broken = manifest.client(vault).repeat(&manifest.exchanges).await;
    assert_compatible(STORED, release, &broken);
}

async fn assert_changes_replay(release: &Path, manifest: &Manifest, vault: &Vault) {
    let broken = manifest.client(vault).replay_changes(&manifest.exchanges).await;
    assert_compatible(STORED, release, &broken);
    assert_issued_works(manifest, vault).await;
}

async fn assert_issued_works(manifest: &Manifest, vault: &Vault) {
    if let Some(issued) = &manifest.issued {
        issued.assert_still_works(vault).await;
    }
}

/// Returns a node's audit trails with their anchored heads.
async fn anchored(vault: &Vault, node_id: u64) -> Vec<Value> {
    let heads = vault.expect(Method::GET, "/v1/admin/audit/heads", Value::Null, 200).await;
    let own = heads["nodes"].as_array().unwrap().iter().find(|node| node["node_id"] == node_id);
    own.map_or(Vec::new(), |node| node["trails"].as_array().unwrap().clone())
}

/// Asserts that the audit log continues the release's log and contains every anchored head.
async fn assert_audit_log_intact(vault: &Vault, node_id: u64) {
    let trails = anchored(vault, node_id).await;
    assert_eq!(trails.len(), 1, "expected a single audit trail: {trails:?}");
    let heads = trails[0]["heads"].as_array().unwrap().iter().map(|head| {
        let hash = hex::decode(head["hash"].as_str().unwrap()).unwrap();
        Head { seq: head["seq"].as_u64().unwrap(), hash: Hash::from_bytes(hash.try_into().unwrap()) }
    });
    verify(&vault.audit_path(), heads).unwrap();
}

async fn expect_write(vault: &Vault, name: &str) {
    let body = json!({"name": name, "kind": "manual", "value": "of today"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    let read = vault.expect(Method::GET, &format!("/v1/secrets/{name}"), Value::Null, 200).await;
    assert_eq!(read["value"], "of today");
}

#[tokio::test]
async fn opens_data_of_stopped_node() {
    for (release, manifest) in recordings("stopped") {
        let mut vault = open(&release, "stopped", &manifest).await;
        if release == previous() {
            metrics::assert_kept(&vault).await;
        }
        assert_audit_log_intact(&vault, 1).await;

        // Some data keys are still wrapped by the previous master key.
        let pass = vault.expect(Method::POST, "/v1/admin/kms/rewrap", Value::Null, 200).await;
        assert!(pass["failed"] == 0 && pass["rewrapped"].as_u64() > Some(0), "{pass}");
        let reads = manifest.exchanges.iter().filter(|exchange| is_read_of_value(exchange));
        let reads: Vec<_> = reads.cloned().collect();
        assert_compatible(STORED, &release, &manifest.client(&vault).repeat(&reads).await);
        if let Some(database) = Database::connect(&manifest, std::slice::from_mut(&mut vault)).await {
            database.assert_revokes_and_rotates(&vault).await;
            database.assert_meets_deadlines(&mut vault).await;
        }
    }
}

fn is_read_of_value(exchange: &Exchange) -> bool {
    let is_read = exchange.method == "GET" && exchange.path.starts_with("/v1/secrets/");
    // The replayed changes revoke some of the other tokens.
    is_read && exchange.status == 200 && exchange.token.as_deref() == Some("admin")
}

#[tokio::test]
async fn opens_data_of_crashed_node_and_restores_backup() {
    for (release, manifest) in recordings("killed") {
        let mut vault = open(&release, "killed", &manifest).await;
        assert_audit_log_intact(&vault, 1).await;
        expect_write(&vault, "amid/today").await;
        let backup = fs::read(release.join("backup.jsonl")).unwrap();
        let restored = restore(&vault, "?other_cluster=true", backup).await;
        assert_eq!(restored.status(), StatusCode::NO_CONTENT);
        let manifest = Manifest::read(&release, "restored");
        assert_reads_replay(&release, &manifest, &vault).await;
        assert_changes_replay(&release, &manifest, &vault).await;

        if let Some(database) = Database::connect(&manifest, std::slice::from_mut(&mut vault)).await {
            database.assert_revokes_and_rotates(&vault).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opens_data_of_cluster() {
    for (release, manifest) in recordings("cluster") {
        let mut nodes = Nodes::prepare(&manifest);
        nodes.unpack(&release);
        nodes.start().await;
        let checks = nodes.all().iter().zip(1..).map(async |(node, id)| {
            // The nodes take turns at the reads, except in `cargo xtask soak released`.
            let turns = manifest.exchanges.iter().zip((1..=3).cycle());
            let own = turns.filter(|(_, turn)| *turn == id || test_env::long());
            let reads: Vec<_> = own.map(|(exchange, _)| exchange.clone()).collect();
            assert_compatible(STORED, &release, &manifest.client(node).repeat(&reads).await);
            assert_audit_log_intact(node, id).await;
        });
        join_all(checks).await;
        assert_changes_replay(&release, &manifest, nodes.node(2)).await;
        expect_write(nodes.node(2), "team/today").await;
        if manifest.settings.contains_key(branch_keys::SETTING) {
            branch_keys::assert_used_and_replaceable(&release, &manifest, &nodes).await;
        }
        if let Some(database) = Database::connect(&manifest, nodes.all_mut()).await {
            database.assert_revokes_and_rotates(nodes.node(2)).await;
        }
    }
}
