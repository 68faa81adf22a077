//! Timers that also count the time for which the machine was suspended.
//!
//! tokio's clock stops during a suspend, while tokens expire and backups fall due. Use this crate for schedules and
//! lifetimes, and tokio's timers for timeouts and for waits that must not end early. Pausing tokio's clock pauses both.

mod suspends;

use std::ops::{Add, Sub};
use std::time::Duration;

pub use suspends::{simulate_suspend, time_suspended};

/// How soon a sleep notices that the machine has resumed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A reading of a clock that never goes back, and that keeps running during a suspend.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(tokio::time::Instant);

impl Instant {
    #[must_use]
    pub fn now() -> Instant {
        Instant(tokio::time::Instant::now() + time_suspended())
    }

    #[must_use]
    pub fn elapsed(&self) -> Duration {
        Instant::now() - *self
    }

    /// Returns the time until this instant, or zero if it has passed.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        *self - Instant::now()
    }

    #[must_use]
    pub fn checked_add(&self, duration: Duration) -> Option<Instant> {
        self.0.checked_add(duration).map(Instant)
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, duration: Duration) -> Instant {
        Instant(self.0 + duration)
    }
}

/// Saturates at zero.
impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Instant) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}

/// The duration counts from the first poll.
pub async fn sleep(duration: Duration) {
    match Instant::now().checked_add(duration) {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

pub async fn sleep_until(deadline: Instant) {
    while Instant::now() < deadline {
        tokio::time::sleep(deadline.remaining().min(CHECK_INTERVAL)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn suspend_counts_towards_a_sleep() {
        for (suspended_secs, awake_secs) in [(0, 60), (45, 15), (3_600, 1)] {
            let started = tokio::time::Instant::now();
            let suspend = async { simulate_suspend(Duration::from_secs(suspended_secs)) };
            tokio::join!(biased; sleep(Duration::from_secs(60)), suspend);
            assert_eq!(started.elapsed().as_secs(), awake_secs);
        }
    }
}
