//! Measures request latency, server counters, storage size and fsync latency.

use std::fs::{File, Metadata};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use hyperion_vault_core::state::Rows;
use reqwest::Method;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::leak::files_under;
use crate::offline_storage::open_node;
use crate::vault::Vault;

#[derive(Default)]
pub(super) struct Latencies(Vec<Duration>);

impl Latencies {
    pub(super) fn add(&mut self, elapsed: Duration) {
        self.0.push(elapsed);
    }

    pub(super) fn merge(mut self, other: Latencies) -> Latencies {
        self.0.extend(other.0);
        self
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the latency at the given quantile, where 1.0 is the maximum.
    pub(super) fn quantile(&self, part: f64) -> Duration {
        let mut sorted = self.0.clone();
        sorted.sort_unstable();
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, clippy::cast_precision_loss)]
        let rank = (sorted.len() as f64 * part).ceil() as usize;
        sorted[rank.clamp(1, sorted.len()) - 1]
    }

    pub(super) fn longest(&self) -> Duration {
        self.quantile(1.0)
    }
}

impl std::fmt::Display for Latencies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (median, p99) = (self.quantile(0.5), self.quantile(0.99));
        write!(f, "{} times, p50 {median:.1?}, p99 {p99:.1?}, max {:.1?}", self.count(), self.longest())
    }
}

/// A snapshot of the server's metrics.
pub(super) struct Counters(String);

impl Counters {
    pub(super) async fn fetch(vault: &Vault) -> Counters {
        let response = vault.admin(Method::GET, "/metrics").send().await.unwrap();
        Counters(response.text().await.unwrap())
    }

    /// Returns the counter `hyperion_vault_<name>_total`.
    pub(super) fn get(&self, name: &str) -> u64 {
        let line = self.0.lines().find_map(|line| {
            line.strip_prefix("hyperion_vault_")?.strip_prefix(name)?.strip_prefix("_total ")
        });
        line.unwrap_or_else(|| panic!("no counter {name}")).parse().unwrap()
    }

    pub(super) fn since(&self, earlier: &Counters, name: &str) -> u64 {
        self.get(name) - earlier.get(name)
    }
}

/// Returns the disk space allocated to the state, Raft log and snapshots, excluding the audit log. Counts blocks
/// instead of lengths because the files are sparse.
pub(super) fn occupied_bytes(data_dir: &Path) -> u64 {
    const BLOCK_BYTES: u64 = 512;
    storage_files(data_dir).map(|file| file.blocks() * BLOCK_BYTES).sum()
}

/// Returns the apparent size of the storage files, including holes.
pub(super) fn file_bytes(data_dir: &Path) -> u64 {
    storage_files(data_dir).map(|file| file.len()).sum()
}

fn storage_files(data_dir: &Path) -> impl Iterator<Item = Metadata> {
    let audit = data_dir.join("audit");
    let files = files_under(data_dir).into_iter().filter(move |file| !file.starts_with(&audit));
    // A snapshot may be replaced after the directory is listed.
    files.filter_map(|file| file.metadata().ok())
}

/// Returns the total size of all stored keys and values, without storage engine overhead. The server must be stopped.
pub(super) async fn row_bytes(vault: &Vault) -> u64 {
    const PAGE_ROWS: usize = 10_000;
    let node = open_node(vault).await;
    let view = node.view();
    let (mut bytes, mut from) = (0, Vec::new());
    loop {
        let rows = view.scan(&from, None, PAGE_ROWS).unwrap();
        bytes += rows.iter().map(|(key, value)| key.len() as u64 + value.len() as u64).sum::<u64>();
        match rows.last() {
            Some((last, _)) if rows.len() == PAGE_ROWS => from = [last.as_slice(), &[0]].concat(),
            _ => break,
        }
    }
    drop(view);
    node.shutdown().await.unwrap();
    bytes
}

/// Times `count` sequential 4 KiB synced writes in `directory`.
pub(super) fn sync_times(directory: &Path, count: usize) -> Latencies {
    let mut probe = SyncProbe::new(directory);
    (0..count).fold(Latencies::default(), |latencies, _| probe.sync(latencies))
}

/// Times a synced write every 10 ms until `stop` is cancelled.
pub(super) fn sync_times_until(directory: &Path, stop: &CancellationToken) -> Latencies {
    let (mut probe, mut latencies) = (SyncProbe::new(directory), Latencies::default());
    while !stop.is_cancelled() {
        latencies = probe.sync(latencies);
        #[expect(clippy::disallowed_methods, reason = "runs on a blocking thread")]
        std::thread::sleep(Duration::from_millis(10));
    }
    latencies
}

struct SyncProbe(File);

impl SyncProbe {
    fn new(directory: &Path) -> SyncProbe {
        SyncProbe(tempfile::tempfile_in(directory).unwrap())
    }

    fn sync(&mut self, mut latencies: Latencies) -> Latencies {
        let started = Instant::now();
        self.0.write_all(&[0; 4_096]).unwrap();
        self.0.sync_data().unwrap();
        latencies.add(started.elapsed());
        latencies
    }
}
