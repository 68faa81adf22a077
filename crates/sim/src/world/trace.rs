//! The record of a run: event counts, the first violation and a digest of everything that happened.

use std::collections::BTreeMap;
use std::fmt::Display;

use parking_lot::Mutex;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Report {
    /// Covers every scheduling decision, frame and response, and the time of each.
    pub(crate) digest: u64,
    pub(crate) counts: BTreeMap<String, u64>,
    pub(crate) violation: Option<String>,
}

pub(crate) struct Trace {
    started: Instant,
    report: Mutex<Report>,
}

impl Trace {
    pub(super) fn new() -> Trace {
        Trace { started: Instant::now(), report: Mutex::default() }
    }

    pub(crate) fn elapsed_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    pub(crate) fn digest(&self, bytes: &[u8]) {
        let mut report = self.report.lock();
        report.digest = xxh3_64_with_seed(bytes, report.digest);
    }

    /// Counts and logs an event.
    pub(crate) fn event(&self, kind: &str, details: impl Display) {
        tracing::info!("{kind}: {details}");
        *self.report.lock().counts.entry(kind.to_owned()).or_default() += 1;
    }

    /// Fails the run.
    pub(crate) fn violation(&self, description: impl Display) {
        self.report
            .lock()
            .violation
            .get_or_insert_with(|| format!("at {} ms: {description}", self.elapsed_ms()));
    }

    pub(super) fn has_failed(&self) -> bool {
        self.report.lock().violation.is_some()
    }

    pub(super) fn report(&self) -> Report {
        self.report.lock().clone()
    }
}
