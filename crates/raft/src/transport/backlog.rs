//! Detects a follower whose link is slower than the cluster's writes.
//!
//! openraft purges no entry that an open stream has yet to send, so such a follower would fill the leader's disk. Ending
//! its stream allows the purge, and it continues from the log or from a snapshot.

use tokio::time::Instant;

use super::limits::BACKLOG_PERIOD;

/// The number of committed entries that a stream had yet to send at the start of the period. `None` while it keeps up.
#[derive(Default)]
pub(super) struct Backlog(Option<(Instant, u64)>);

impl Backlog {
    /// Records the current number, and returns whether it has grown over a whole period.
    pub(super) fn has_grown(&mut self, entries: u64, now: Instant) -> bool {
        if entries > 0 && self.0.is_some_and(|(since, _)| now < since + BACKLOG_PERIOD) {
            return false;
        }
        let previous = std::mem::replace(&mut self.0, (entries > 0).then_some((now, entries)));
        previous.is_some_and(|(_, before)| entries > before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The samples are half a period apart.
    fn has_grown(samples: &[u64]) -> bool {
        let (mut backlog, start) = (Backlog::default(), Instant::now());
        samples
            .iter()
            .zip(0_u32..)
            .any(|(entries, step)| backlog.has_grown(*entries, start + BACKLOG_PERIOD / 2 * step))
    }

    #[test]
    fn only_lasting_growth_counts() {
        assert!(has_grown(&[10, 20, 30]));
        assert!(has_grown(&[90, 50, 10, 20, 30]));
        assert!(!has_grown(&[90, 200, 80, 70, 60]), "catching up");
        assert!(!has_grown(&[10, 0, 30, 0, 50]), "bursts");
    }
}
