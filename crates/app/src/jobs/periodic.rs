//! A timer for recurring work, with backoff on failure.

use std::time::Duration;

use hyperion_vault_backoff::Backoff;
use hyperion_vault_calendar::{Instant, time_suspended};
use parking_lot::Mutex;

/// Initial retry delay.
const FAILURE_PAUSE_FIRST: Duration = Duration::from_secs(60);
/// Limits the first pause after a suspend. It may have been computed from cluster time, which catches up only with the
/// next heartbeats.
const RESUMED_PAUSE_MAX: Duration = Duration::from_secs(60);

/// A timer that is due immediately, and then at a fixed interval.
pub struct PeriodicTimer {
    /// Delay after a success.
    pause: Duration,
    /// Delays after consecutive failures.
    failure_pauses: Backoff,
    next: Mutex<Next>,
}

#[derive(Default)]
struct Next {
    at: Option<Instant>,
    failures: u32,
    /// [`time_suspended`] when the last pause was set.
    suspended: Duration,
}

impl PeriodicTimer {
    pub fn new(pause: Duration, failure_pause_max: Duration) -> PeriodicTimer {
        let failure_pauses = Backoff::new(FAILURE_PAUSE_FIRST, failure_pause_max);
        PeriodicTimer { pause, failure_pauses, next: Mutex::default() }
    }

    /// Returns the time until the timer is due.
    pub fn due_in(&self) -> Duration {
        let at = self.next.lock().at;
        at.map_or(Duration::ZERO, |at| at.remaining())
    }

    pub fn is_due(&self) -> bool {
        self.due_in().is_zero()
    }

    pub fn succeeded(&self) {
        self.due_after(self.pause);
    }

    /// Schedules the next run after `pause` and resets the backoff.
    pub fn due_after(&self, pause: Duration) {
        let mut next = self.next.lock();
        let suspended = time_suspended();
        let pause = if suspended == next.suspended { pause } else { pause.min(RESUMED_PAUSE_MAX) };
        *next = Next { at: Instant::now().checked_add(pause), failures: 0, suspended };
    }

    pub fn failed(&self) {
        let mut next = self.next.lock();
        next.failures = next.failures.saturating_add(1);
        next.at = Some(Instant::now() + self.failure_pauses.pause(next.failures));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the delay in seconds after each consecutive failure.
    fn pauses(timer: &PeriodicTimer, failures: usize) -> Vec<u64> {
        let pause = |_| {
            timer.failed();
            timer.due_in().as_secs()
        };
        (0..failures).map(pause).collect()
    }

    const HOUR: Duration = Duration::from_secs(3_600);

    #[tokio::test(start_paused = true)]
    async fn fires_immediately_then_periodically() {
        let timer = PeriodicTimer::new(HOUR, HOUR);
        assert!(timer.is_due());
        timer.succeeded();
        assert_eq!(timer.due_in(), HOUR);
        tokio::time::advance(HOUR).await;
        assert!(timer.is_due());
    }

    #[tokio::test(start_paused = true)]
    async fn falls_due_during_a_suspend() {
        let timer = PeriodicTimer::new(HOUR, HOUR);
        timer.succeeded();
        hyperion_vault_calendar::simulate_suspend(HOUR);
        assert!(timer.is_due());
        for pause in [RESUMED_PAUSE_MAX, HOUR] {
            timer.due_after(HOUR);
            assert_eq!(timer.due_in(), pause);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn backs_off_up_to_limit() {
        let timer = PeriodicTimer::new(HOUR, Duration::from_secs(1_000));
        assert_eq!(pauses(&timer, 7), [60, 120, 240, 480, 960, 1_000, 1_000]);
        timer.succeeded();
        assert_eq!(pauses(&timer, 1), [60]);
        let frequent = PeriodicTimer::new(HOUR, Duration::from_secs(5));
        assert_eq!(pauses(&frequent, 2), [5, 5]);
    }
}
