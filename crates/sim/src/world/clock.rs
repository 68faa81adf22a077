//! A machine's wall clock.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Timestamp;
use tokio::time::Instant;

const START_UNIX_MS: u64 = 1_800_000_000_000;

pub(crate) struct WallClock {
    started: Instant,
    skipped_ms: AtomicU64,
    offset_ms: AtomicI64,
}

impl WallClock {
    pub(crate) fn new() -> WallClock {
        WallClock { started: Instant::now(), skipped_ms: AtomicU64::new(0), offset_ms: AtomicI64::new(0) }
    }

    /// Lets time pass without simulating it. Unlike an offset, this outlasts the faults.
    pub(crate) fn skip(&self, duration: Duration) {
        self.skipped_ms.fetch_add(duration.as_millis() as u64, Ordering::Relaxed);
    }

    pub(crate) fn shift_ms(&self, ms: i64) {
        self.offset_ms.fetch_add(ms, Ordering::Relaxed);
    }

    pub(crate) fn set_offset_ms(&self, offset_ms: i64) {
        self.offset_ms.store(offset_ms, Ordering::Relaxed);
    }
}

impl Clock for WallClock {
    fn now(&self) -> Timestamp {
        let passed_ms = self.started.elapsed().as_millis() as u64 + self.skipped_ms.load(Ordering::Relaxed);
        let true_ms = START_UNIX_MS + passed_ms;
        Timestamp::from_unix_ms(true_ms.saturating_add_signed(self.offset_ms.load(Ordering::Relaxed)))
    }
}
