//! Reads, writes, deletes and rotations of a few contended secrets.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use super::client::{Client, Request};
use crate::check::Span;
use crate::check::linearizability::{Condition, Operation, is_linearizable};

/// Clients then move on to new keys, which bounds the checker's search.
const OPERATIONS_PER_GENERATION: u64 = 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// Vault's KV v2 API, with check-and-set and deletes.
    Kv,
    /// The native API, with idempotent retries.
    Manual,
    /// The native API, with generated values.
    Rotated,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    kind: Kind,
    name: String,
}

#[derive(Default)]
pub(super) struct Secrets {
    operations: AtomicU64,
    histories: Mutex<BTreeMap<Key, Vec<(Span, Operation)>>>,
}

impl Secrets {
    pub(super) async fn step(&self, client: &Client) {
        let random = &client.cluster.world.random;
        let kind = random.pick(&[Kind::Kv, Kind::Kv, Kind::Manual, Kind::Rotated]);
        let generation = self.operations.fetch_add(1, Ordering::Relaxed) / OPERATIONS_PER_GENERATION;
        let key = Key { kind, name: format!("{kind:?}-{generation}").to_lowercase() };
        let version = self.last_written(&key);
        let observed = match (kind, random.number(0..100)) {
            (_, 0..35) => read(client, &key).await,
            (Kind::Kv, 35..50) => {
                let request =
                    Request::new("kv delete", format!("DELETE /v1/secret/data/{}", key.name), &[204]);
                Some((client.send(&request).await.0, Operation::Delete))
            }
            (Kind::Kv, 50..70) => Some(write(client, &key, Condition::Version(version)).await),
            (Kind::Kv, _) => Some(write(client, &key, Condition::Always).await),
            (_, 35..90) if version == 0 => Some(write(client, &key, Condition::Version(0)).await),
            _ => Some(write(client, &key, Condition::Exists).await),
        };
        self.histories.lock().entry(key).or_default().extend(observed);
    }

    /// Reads every key once more and checks its history. `shared` holds the operations that affect all keys.
    pub(super) async fn verify(&self, client: &Client, shared: &[(Span, Operation)]) -> Result<(), String> {
        let histories = self.histories.lock().clone();
        for (key, mut history) in histories {
            let last = loop {
                if let Some(last) = read(client, &key).await {
                    break last;
                }
            };
            history.extend(shared.iter().copied().chain([last]));
            history.sort_by_key(|(span, _)| span.start);
            if !is_linearizable(&history) {
                let lines: Vec<String> = history.iter().map(|operation| format!("{operation:?}")).collect();
                return Err(format!("{} is not linearizable\n{}", key.name, lines.join("\n")));
            }
        }
        Ok(())
    }

    /// Returns the start, name and version of each acknowledged write.
    pub(super) fn acknowledged(&self) -> Vec<(u64, String, u64)> {
        let mut writes = Vec::new();
        for (key, history) in &*self.histories.lock() {
            for (span, operation) in history {
                if let Operation::Write { version: Some(version), .. } = operation {
                    writes.push((span.start, key.name.clone(), *version));
                }
            }
        }
        writes
    }

    fn last_written(&self, key: &Key) -> u64 {
        let version = |(_, operation): &(Span, Operation)| match *operation {
            Operation::Write { version, .. } => version,
            Operation::Read { version, .. } => Some(version),
            _ => None,
        };
        self.histories.lock().get(key).and_then(|history| history.iter().rev().find_map(version)).unwrap_or(0)
    }
}

async fn read(client: &Client, key: &Key) -> Option<(Span, Operation)> {
    let (path, version, value) = match key.kind {
        Kind::Kv => ("secret/data", "/data/metadata/version", "/data/data/value"),
        Kind::Manual | Kind::Rotated => ("secrets", "/version", "/value"),
    };
    let line = format!("GET /v1/{path}/{}?consistency=linearizable", key.name);
    let (span, response) = client.send(&Request::new("secret read", line, &[200, 404])).await;
    let operation = match response? {
        found if found.is_success() => {
            Operation::Read { version: found.number(version), value: xxh3_64(found.text(value).as_bytes()) }
        }
        _ => Operation::NotFound,
    };
    Some((span, operation))
}

async fn write(client: &Client, key: &Key, condition: Condition) -> (Span, Operation) {
    let id = client.tick();
    let value = format!("value-{id}");
    let idempotency_key = (key.kind == Kind::Manual).then_some(id);
    let (span, response) =
        client.send(&Request { idempotency_key, ..write_request(key, condition, &value) }).await;
    let (value, version) = match (response, key.kind) {
        (Some(response), _) if !response.is_success() => return (span, Operation::Refused(condition)),
        (Some(response), Kind::Kv) => (Some(value), Some(response.number("/data/version"))),
        (Some(response), Kind::Manual) => (Some(value), Some(response.number("/version"))),
        (Some(response), Kind::Rotated) => (Some(response.text("/value")), Some(response.number("/version"))),
        (None, Kind::Rotated) => (None, None),
        (None, _) => (Some(value), None),
    };
    (span, Operation::Write { condition, value: value.map(|value| xxh3_64(value.as_bytes())), version })
}

fn write_request(Key { kind, name }: &Key, condition: Condition, value: &str) -> Request {
    let kv = format!("POST /v1/secret/data/{name}");
    let create = Request::new("secret create", "POST /v1/secrets", &[201, 409]);
    match (kind, condition) {
        (Kind::Kv, Condition::Version(cas)) => Request::new("kv check-and-set", kv, &[200, 400])
            .json(json!({"data": {"value": value}, "options": {"cas": cas}})),
        (Kind::Kv, _) => Request::new("kv write", kv, &[200]).json(json!({"data": {"value": value}})),
        (Kind::Manual, Condition::Exists) => {
            Request::new("secret update", format!("PUT /v1/secrets/{name}"), &[200, 404, 409])
                .json(json!({"value": value}))
        }
        (Kind::Manual, _) => create.json(json!({"name": name, "kind": "manual", "value": value})),
        (Kind::Rotated, Condition::Exists) => {
            Request::new("rotate", format!("POST /v1/secrets/{name}/rotate"), &[200, 404])
        }
        (Kind::Rotated, _) => {
            create.json(json!({"name": name, "kind": "automatic", "rotation_interval_secs": 86_400}))
        }
    }
}
