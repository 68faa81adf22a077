//! Background writers that record which writes were acknowledged.

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::Method;
use serde_json::json;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::client::{Client, ClientStats, Reply};
use crate::test_env;

/// Long enough that no version expires during a test.
const GRACE_SECS: u64 = 86_400;

/// The acknowledged state of one secret.
#[derive(Debug, Clone, Copy)]
pub(super) struct Acknowledged {
    /// The number of versions, which is 1 or 2.
    pub(super) versions: u64,
    /// The minimum length of each value.
    value_bytes: usize,
}

impl Acknowledged {
    /// Returns the deterministic value for a name and version.
    pub(super) fn value(self, name: &str, version: u64) -> String {
        let pattern = format!("{name}, version {version}");
        pattern.repeat(self.value_bytes.div_ceil(pattern.len()).max(1))
    }
}

/// The results of one or more writers.
#[derive(Debug, Default)]
pub(super) struct WriteResults {
    /// Keyed by secret name.
    pub(super) acknowledged: BTreeMap<String, Acknowledged>,
    /// Writes that timed out or received an unexpected response.
    pub(super) failed: Vec<String>,
    pub(super) stats: ClientStats,
}

impl WriteResults {
    pub(super) fn merge(mut self, other: WriteResults) -> WriteResults {
        self.acknowledged.extend(other.acknowledged);
        self.failed.extend(other.failed);
        WriteResults { stats: self.stats.merge(other.stats), ..self }
    }

    pub(super) fn count(&self) -> usize {
        self.acknowledged.len()
    }

    #[track_caller]
    pub(super) fn expect_no_failure(&self) {
        assert_eq!(self.failed, Vec::<String>::new());
    }
}

/// Tasks that write until they are stopped.
pub(super) struct Writers {
    stop: CancellationToken,
    writing: JoinSet<WriteResults>,
}

impl Writers {
    /// Starts `count` writers. Each uses its own names under `prefix`, and they are spread across the nodes.
    pub(super) fn start(client: &Client, prefix: &str, count: usize) -> Writers {
        Writers::start_paced(client, prefix, count, Duration::ZERO)
    }

    /// Like [`Writers::start`], for tests that spend seconds waiting for timeouts. Several writes still fall within each
    /// election timeout. `VAULT_TEST_LONG=1` raises the rate.
    pub(super) fn start_light(client: &Client, prefix: &str, count: usize) -> Writers {
        let pause = Duration::from_millis(if test_env::long() { 10 } else { 150 });
        Writers::start_paced(client, prefix, count, pause)
    }

    /// Like [`Writers::start`], with a pause between writes.
    pub(super) fn start_paced(client: &Client, prefix: &str, count: usize, pause: Duration) -> Writers {
        let (stop, mut writing) = (CancellationToken::new(), JoinSet::new());
        for number in 0..count {
            let writer = Writer::new(client.beginning_with(number), 0);
            writing.spawn(writer.write_until(stop.clone(), format!("{prefix}/{number}"), pause));
        }
        Writers { stop, writing }
    }

    /// Waits for in-flight writes and returns the results.
    pub(super) async fn stop(self) -> WriteResults {
        self.stop.cancel();
        let all =
            self.writing.join_all().await.into_iter().fold(WriteResults::default(), WriteResults::merge);
        println!("{} secrets written: {:?}", all.count(), all.stats);
        all
    }
}

pub(super) async fn create_one(client: &Client, name: &str) -> WriteResults {
    create_many(client, name, 1, 1, 0).await
}

/// Creates secrets from concurrent clients. Panics on the first failure.
pub(super) async fn create_many(
    client: &Client,
    prefix: &str,
    secrets: usize,
    clients: usize,
    value_bytes: usize,
) -> WriteResults {
    let mut writing = JoinSet::new();
    for first in 0..clients {
        let mut writer = Writer::new(client.beginning_with(first), value_bytes);
        let names: Vec<_> =
            (first..secrets).step_by(clients).map(|number| format!("{prefix}/{number}")).collect();
        writing.spawn(async move {
            for name in names {
                assert!(writer.create(&name).await, "{:?}", writer.written.failed);
            }
            writer.finish()
        });
    }
    writing.join_all().await.into_iter().fold(WriteResults::default(), WriteResults::merge)
}

struct Writer {
    client: Client,
    value_bytes: usize,
    written: WriteResults,
}

impl Writer {
    fn new(client: Client, value_bytes: usize) -> Writer {
        Writer { client, value_bytes, written: WriteResults::default() }
    }

    fn expected(&self, versions: u64) -> Acknowledged {
        Acknowledged { versions, value_bytes: self.value_bytes }
    }

    async fn write_until(mut self, stop: CancellationToken, prefix: String, pause: Duration) -> WriteResults {
        for number in 0.. {
            let name = format!("{prefix}/{number}");
            if self.create(&name).await && number % 2 == 0 {
                self.update(&name).await;
            }
            tokio::time::sleep(pause).await;
            if stop.is_cancelled() {
                break;
            }
        }
        self.finish()
    }

    fn finish(self) -> WriteResults {
        WriteResults { stats: self.client.stats, ..self.written }
    }

    /// No other writer uses this name, so a 409 means that an earlier attempt succeeded.
    async fn create(&mut self, name: &str) -> bool {
        let value = self.expected(1).value(name, 1);
        let body = json!({"name": name, "kind": "manual", "value": value, "grace_period_secs": GRACE_SECS});
        let reply = self.client.send(Method::POST, "/v1/secrets", &[], &body).await;
        self.record(name, 1, (201, 409), reply)
    }

    /// The update is conditional on version 1, so a 412 means that an earlier attempt succeeded.
    async fn update(&mut self, name: &str) -> bool {
        let (path, body) = (format!("/v1/secrets/{name}"), json!({"value": self.expected(2).value(name, 2)}));
        let reply = self.client.send(Method::PUT, &path, &[("if-match", "\"1\"")], &body).await;
        self.record(name, 2, (200, 412), reply)
    }

    /// Records the result. The status `done_before` counts as success only after an attempt with an unknown outcome.
    fn record(
        &mut self,
        name: &str,
        version: u64,
        (done, done_before): (u16, u16),
        reply: Option<Reply>,
    ) -> bool {
        let acknowledged = reply.as_ref().is_some_and(|reply| {
            let now = reply.status == done && reply.body["version"] == version;
            now || (reply.may_be_duplicate && reply.status == done_before)
        });
        if acknowledged {
            self.written.acknowledged.insert(name.to_owned(), self.expected(version));
        } else {
            self.written.failed.push(format!("{name}, version {version}: {reply:?}"));
        }
        acknowledged
    }
}
