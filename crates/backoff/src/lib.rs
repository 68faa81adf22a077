//! Capped exponential backoff.

use std::time::Duration;

/// A retry delay that doubles after each consecutive failure, up to a maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    max: Duration,
}

impl Backoff {
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Backoff {
        Backoff { first, max }
    }

    /// Returns the delay after `failures` consecutive failures, or zero if there were none.
    #[must_use]
    pub fn pause(&self, failures: u32) -> Duration {
        let Some(doublings) = failures.checked_sub(1) else { return Duration::ZERO };
        let factor = 1_u32.checked_shl(doublings).unwrap_or(u32::MAX);
        self.first.saturating_mul(factor).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_maximum() {
        let backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!([0, 1, 2, 3, 4, 5].map(|failures| backoff.pause(failures).as_secs()), [0, 1, 2, 4, 5, 5]);
        assert_eq!(backoff.pause(u32::MAX).as_secs(), 5);
        let boundless = Backoff::new(Duration::from_millis(1), Duration::MAX);
        assert!(boundless.pause(33) >= boundless.pause(32));
    }
}
