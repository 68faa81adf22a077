//! Sends SIGKILL at random times during concurrent writes. After a restart, acknowledged changes must be present,
//! unacknowledged ones must be atomic, and every applied change must have an audit record.
//!
//! This covers process crashes only, where the OS page cache survives. The crash tests in `hyperion-vault-raft` cover
//! power loss.

#![allow(clippy::print_stdout, reason = "prints measurements and how to reproduce them")]

mod client;
mod model;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use client::{AppliedChange, Client};
use fastrand::Rng;
use futures::future::join_all;
use hyperion_vault_audit::verify;
use serde_json::Value;
use tokio::task::JoinSet;

use crate::audit_log::records_at;
use crate::leak::files_under;
use crate::test_env;
use crate::vault::Vault;

/// Number of concurrent writers. Each has its own secrets, so it can predict their state.
const CLIENTS: usize = 8;
/// Default number of rounds. Override with `VAULT_TEST_ROUNDS`.
const ROUNDS: u64 = 15;
/// Maximum time before the kill in each round.
const ROUND_MS_MAX: u64 = 300;
/// Maximum time before a kill during startup.
const START_MS_MAX: u64 = 120;

/// `cargo xtask soak kill` runs more rounds. Set `VAULT_TEST_SEED` to the printed seed to repeat a schedule; the
/// interleaving of kills and writes still varies.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_are_durable_and_atomic_across_crashes() {
    let (seed, rounds) = (test_env::seed(), test_env::rounds(ROUNDS));
    println!("VAULT_TEST_SEED={seed} VAULT_TEST_ROUNDS={rounds}");
    let mut rng = Rng::with_seed(seed);
    let mut vault = Vault::start(&[
        ("VAULT_LOG", "warn,hyperion_vault=info"),
        // Starts a new segment about every second round.
        ("VAULT_AUDIT_SEGMENT_BYTES", "500000"),
        ("VAULT_AUDIT_SEGMENTS_MAX", "0"),
    ]);
    let mut clients: Vec<_> = (0..CLIENTS).map(|number| Client::new(number, rng.u64(..))).collect();
    let mut trail = TrailReader::default();
    let mut acknowledged = 0;
    for round in 0..rounds {
        let lifetime = Duration::from_millis(rng.u64(1..=ROUND_MS_MAX));
        clients = write_until_killed(&mut vault, clients, lifetime).await;
        if rng.u8(..3) == 0 {
            vault.resume_and_kill(Duration::from_millis(rng.u64(..START_MS_MAX)));
        }
        vault.resume();
        let applied = reconcile(&vault, &mut clients, round).await;
        acknowledged += applied.iter().filter(|applied| applied.request_id.is_some()).count();
        trail.expect_records(&vault, &applied, round);
    }
    println!("{acknowledged} acknowledged changes in {rounds} rounds");
    assert!(acknowledged as u64 > rounds, "too few changes to prove anything");
    vault.kill();
    vault.resume();
    verify(&vault.audit_path(), None).unwrap();
}

async fn write_until_killed(vault: &mut Vault, clients: Vec<Client>, lifetime: Duration) -> Vec<Client> {
    let mut writing = JoinSet::new();
    for client in clients {
        writing.spawn(
            client.write_until_disconnected(format!("http://{}", vault.address()), vault.http.clone()),
        );
    }
    tokio::time::sleep(lifetime).await;
    vault.kill();
    let mut clients = writing.join_all().await;
    clients.sort_by_key(Client::number);
    clients
}

/// Checks the server against each client's model and returns the changes applied since the last call.
async fn reconcile(vault: &Vault, clients: &mut [Client], round: u64) -> Vec<AppliedChange> {
    let checks = clients.iter_mut().map(|client| client.reconcile(vault, round));
    join_all(checks).await.into_iter().flatten().collect()
}

/// Reads the audit log incrementally.
#[derive(Default)]
struct TrailReader {
    last_seq: u64,
}

impl TrailReader {
    fn expect_records(&mut self, vault: &Vault, applied: &[AppliedChange], round: u64) {
        let records = self.read_new(vault);
        let by_request: HashMap<&str, &Value> =
            records.iter().map(|record| (record["request_id"].as_str().unwrap(), record)).collect();
        for applied in applied {
            let record = match &applied.request_id {
                Some(id) => by_request.get(id.as_str()).copied(),
                None => records.iter().find(|record| applied.matches_record(record)),
            };
            let is_audited = record.is_some_and(|record| applied.matches_record(record));
            assert!(is_audited, "round {round}: no audit record matches {applied:?}; found {record:?}");
        }
    }

    /// Returns the new records and asserts that there are no gaps. The server must be idle.
    fn read_new(&mut self, vault: &Vault) -> Vec<Value> {
        let mut newer = Vec::new();
        for file in files_newest_first(&vault.audit_path()) {
            let records = records_at(&file);
            let reaches_back =
                records.first().is_some_and(|first| first["seq"].as_u64().unwrap() <= self.last_seq + 1);
            newer.push(records);
            if reaches_back {
                break;
            }
        }
        let mut records: Vec<_> = newer.into_iter().rev().flatten().collect();
        records.retain(|record| record["seq"].as_u64().unwrap() > self.last_seq);
        for record in &records {
            self.last_seq += 1;
            assert_eq!(record["seq"], self.last_seq);
        }
        records
    }
}

/// Returns the active file and the closed segments, whose names sort by sequence number.
fn files_newest_first(active: &Path) -> Vec<PathBuf> {
    let mut segments = files_under(active.parent().unwrap());
    segments.retain(|path| path != active && path.extension().is_some_and(|end| end != "lock"));
    segments.sort();
    segments.into_iter().chain([active.to_owned()]).rev().collect()
}
