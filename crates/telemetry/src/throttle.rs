//! Rate limiting for repeated log messages.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Each reason is logged at most once per interval.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of distinct reasons per interval. Further reasons are suppressed.
const REASONS_MAX: usize = 16;

/// Tracks recently logged reasons.
#[derive(Default)]
pub struct LogThrottle(Mutex<Vec<(String, Instant)>>);

impl LogThrottle {
    /// Returns whether `reason` should be logged now, and records it if so.
    pub fn allows(&self, reason: &str) -> bool {
        let mut throttle = self.0.lock();
        throttle.retain(|(_, at)| at.elapsed() < REPEAT_INTERVAL);
        let is_allowed = throttle.len() < REASONS_MAX && throttle.iter().all(|(known, _)| known != reason);
        if is_allowed {
            throttle.push((reason.to_owned(), Instant::now()));
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn logs_each_reason_once_per_interval() {
        let throttle = LogThrottle::default();
        assert!(throttle.allows("denied") && throttle.allows("disabled"));
        for _ in 0..1_000 {
            assert!(!throttle.allows("denied") && !throttle.allows("disabled"));
        }
        tokio::time::advance(REPEAT_INTERVAL).await;
        assert!(throttle.allows("denied") && !throttle.allows("denied"));
    }

    #[tokio::test(start_paused = true)]
    async fn limits_distinct_reasons() {
        let throttle = LogThrottle::default();
        let lines = (0..1_000).filter(|request| throttle.allows(&format!("request {request}"))).count();
        assert_eq!(lines, REASONS_MAX);
        tokio::time::advance(REPEAT_INTERVAL).await;
        assert!(throttle.allows("request 0"));
    }
}
