//! The wall clock.

use std::time::{SystemTime, UNIX_EPOCH};

use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Timestamp;

/// The system's real-time clock. It can jump, so do not use it to measure intervals.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "this adapter implements the clock port")]
    fn now(&self) -> Timestamp {
        // Clamping to the epoch is safe, because the state machine's time never moves backwards.
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Timestamp::from_unix_ms(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returns_unix_milliseconds() {
        let start_of_2026 = Timestamp::from_unix_ms(1_767_225_600_000);
        let start_of_2126 = Timestamp::from_unix_ms(4_922_899_200_000);
        assert!((start_of_2026..start_of_2126).contains(&SystemClock.now()));
    }
}
