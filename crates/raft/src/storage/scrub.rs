//! Background verification of the state file and the snapshot.
//!
//! A damaged snapshot is rebuilt in place. A damaged state halts the node, and the next start repairs it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::config::NodeConfig;
use crate::disk::Disk;
use crate::executor::blocking;
use crate::fault::{Fault, FaultLatch, OnFault};
use crate::snapshot::SnapshotFile;
use crate::state::{SnapshotBuilder, StateHealth, StateVerifier};
use crate::stats::StorageStats;

/// Together these limit scrubbing to 8 MiB/s. A step delays a checkpoint, but not the log.
const STEP_BYTES: usize = 2 * 1024 * 1024;
const STEP_PAUSE: Duration = Duration::from_millis(250);
/// The pause between passes is at least this multiple of the duration of a pass.
const IDLE_FACTOR: u32 = 10;

pub(crate) struct Scrubber {
    verifier: StateVerifier,
    health: Arc<StateHealth>,
    snapshots: SnapshotBuilder,
    stats: Arc<StorageStats>,
    interval: Duration,
    page_check_bytes_max: u64,
}

impl Scrubber {
    pub(crate) fn new(
        config: &NodeConfig,
        verifier: StateVerifier,
        health: Arc<StateHealth>,
        snapshots: SnapshotBuilder,
        stats: Arc<StorageStats>,
    ) -> Scrubber {
        let interval = config.scrub_interval;
        let page_check_bytes_max = config.page_check_bytes_max;
        Scrubber { verifier, health, snapshots, stats, interval, page_check_bytes_max }
    }

    /// Runs until a pass or a reader finds damage in the state, then halts the node.
    pub(crate) async fn run(mut self, latch: Arc<FaultLatch>) {
        let health = Arc::clone(&self.health);
        let damage = tokio::select! {
            biased;
            row = health.damage() => row.to_string(),
            error = self.scrub_until_damage() => error.to_string(),
        };
        latch.raise(Fault::State(format!("{damage}; restart the node to repair it")));
    }

    async fn scrub_until_damage(&mut self) -> io::Error {
        let mut pause = self.interval;
        loop {
            sleep(pause).await;
            let started = Instant::now();
            if let Err(damage) = self.scrub_state().await {
                return damage;
            }
            if let Err(error) = self.scrub_snapshot().await {
                tracing::warn!(%error, "could not scrub the snapshot");
                self.stats.snapshot_scrub_failures.increment();
            }
            self.stats.scrubs.increment();
            pause = self.interval.max(started.elapsed().saturating_mul(IDLE_FACTOR));
        }
    }

    async fn scrub_state(&self) -> io::Result<()> {
        let mut after = None::<Vec<u8>>;
        let mut is_degraded = false;
        if !self.health.is_degraded() && self.verifier.file_bytes()? <= self.page_check_bytes_max {
            let verifier = self.verifier.clone();
            blocking(move || verifier.summary(true)).await?.map_err(io::Error::other)?;
        }
        loop {
            let verifier = self.verifier.clone();
            let scan = blocking(move || verifier.scan(after.as_deref(), STEP_BYTES)).await?;
            let scan = scan.map_err(io::Error::other)?;
            for row in scan.damaged {
                if !self.health.tolerates(&row) {
                    return Err(io::Error::other(row.to_string()));
                }
                tracing::error!(own_files = true, %row, "a damaged secret has no intact copy; restore a backup or run `cluster salvage`");
                is_degraded = true;
            }
            after = scan.resume_after;
            if after.is_none() {
                self.health.set_degraded(is_degraded);
                return Ok(());
            }
            sleep(STEP_PAUSE).await;
        }
    }

    async fn scrub_snapshot(&mut self) -> io::Result<()> {
        // In both cases a rebuild would fail and halt the node.
        if self.health.is_degraded() || !self.snapshots.has_space() {
            return Ok(());
        }
        let Some(current) = self.snapshots.current().await? else { return Ok(()) };
        if let Some(damage) = find_damage(current.snapshot.clone()).await? {
            self.stats.snapshot_scrub_failures.increment();
            blocking(move || current.snapshot.discard(&damage)).await??;
            self.snapshots.current().await?;
        }
        Ok(())
    }
}

async fn find_damage(file: SnapshotFile) -> io::Result<Option<Fault>> {
    let mut step = blocking(move || file.begin_verify()?.verify_part(STEP_BYTES)).await?;
    loop {
        let reader = match step {
            Ok(Some(reader)) => reader,
            Ok(None) => return Ok(None),
            Err(damage) => return Ok(Some(damage.into())),
        };
        sleep(STEP_PAUSE).await;
        step = blocking(move || reader.verify_part(STEP_BYTES)).await?;
    }
}

/// Wraps `on_fault` so that the next start verifies the whole state file if damage may have caused the fault.
pub(crate) fn marking_suspect(disk: &Arc<dyn Disk>, on_fault: OnFault) -> OnFault {
    // A strong reference would keep the directory locked after shutdown.
    let disk = Arc::downgrade(disk);
    Arc::new(move |fault| {
        let disk = disk.upgrade().filter(|_| !matches!(fault, Fault::Log(_)));
        let marked = disk.map(|disk| disk.set_suspect(true));
        on_fault(fault);
        if let Some(Err(error)) = marked {
            tracing::warn!(%error, "could not request a full check at the next start");
        }
    })
}
