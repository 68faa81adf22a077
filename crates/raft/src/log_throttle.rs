//! Rate limiting for repeated log messages.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Allows one message per interval and counts the suppressed ones.
pub(crate) struct LogThrottle {
    interval: Duration,
    state: Mutex<ThrottleState>,
}

#[derive(Default)]
struct ThrottleState {
    count: u64,
    logged_at: Option<Instant>,
}

impl LogThrottle {
    pub(crate) fn new(interval: Duration) -> LogThrottle {
        LogThrottle { interval, state: Mutex::default() }
    }

    /// If a message may be logged now, returns the number suppressed since the last one.
    pub(crate) fn next(&self) -> Option<u64> {
        let mut state = self.state.lock();
        if state.logged_at.is_some_and(|at| at.elapsed() < self.interval) {
            state.count = state.count.saturating_add(1);
            return None;
        }
        state.logged_at = Some(Instant::now());
        Some(std::mem::take(&mut state.count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn allows_one_message_per_interval() {
        let interval = Duration::from_secs(10);
        let throttle = LogThrottle::new(interval);
        assert_eq!(throttle.next(), Some(0));
        for _ in 0..1_000 {
            assert_eq!(throttle.next(), None);
        }
        tokio::time::advance(interval).await;
        assert_eq!(throttle.next(), Some(1_000));
    }
}
