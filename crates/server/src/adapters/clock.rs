//! A clock for intervals.

use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Timestamp;
use tokio::time::Instant;

/// A monotonic clock that starts at a given wall time.
#[derive(Debug, Clone, Copy)]
pub struct SteadyClock {
    started_at: Timestamp,
    start_instant: Instant,
}

impl SteadyClock {
    #[must_use]
    pub fn starting_at(now: Timestamp) -> SteadyClock {
        SteadyClock { started_at: now, start_instant: Instant::now() }
    }
}

impl Clock for SteadyClock {
    fn now(&self) -> Timestamp {
        let since_start = u64::try_from(self.start_instant.elapsed().as_millis()).unwrap_or(u64::MAX);
        Timestamp::from_unix_ms(self.started_at.as_unix_ms().saturating_add(since_start))
    }
}
