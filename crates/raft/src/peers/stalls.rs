//! Tells a hung file from a slow one.
//!
//! Time is counted in samples, so it doesn't pass while the whole process is paused or starved of CPU.

use std::collections::VecDeque;
use std::time::Duration;

pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// A file hangs once no write has completed for this long.
const HUNG_AFTER: Duration = Duration::from_secs(3);
/// It counts as hung for another 5 s, so that a single completed write does not bring the clients back.
const RECOVERY_SAMPLES: usize = 20;
/// Nodes compare the last 30 s.
const SAMPLES_MAX: usize = 120;

/// The recent waits for one file.
#[derive(Default)]
pub(super) struct Stalls {
    pending: Option<u64>,
    /// How long the pending write had waited at each sample, newest first.
    waits: VecDeque<Duration>,
}

impl Stalls {
    /// `pending` identifies the write that is in progress.
    pub(super) fn sample(&mut self, pending: Option<u64>) {
        let is_same = pending.is_some() && pending == self.pending;
        let wait = if is_same { self.current().saturating_add(SAMPLE_INTERVAL) } else { Duration::ZERO };
        self.pending = pending;
        self.waits.truncate(SAMPLES_MAX - 1);
        self.waits.push_front(wait);
    }

    pub(super) fn current(&self) -> Duration {
        self.waits.front().copied().unwrap_or_default()
    }

    pub(super) fn longest(&self) -> Duration {
        self.waits.iter().copied().max().unwrap_or_default()
    }

    pub(super) fn hangs_now(&self) -> bool {
        self.current() >= HUNG_AFTER
    }

    pub(super) fn hung_recently(&self) -> bool {
        self.waits.iter().take(RECOVERY_SAMPLES).any(|wait| *wait >= HUNG_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs writes that take so many samples each, and returns the samples at which the verdict changes.
    fn changes(writes: &[usize]) -> Vec<usize> {
        let mut stalls = Stalls::default();
        let busy = (0..).zip(writes).flat_map(|(write, samples)| vec![Some(write); *samples]);
        let changed = busy.chain([None; 40]).enumerate().filter(|(_, pending)| {
            let before = stalls.hung_recently();
            stalls.sample(*pending);
            stalls.hung_recently() != before
        });
        changed.map(|(sample, _)| sample).collect()
    }

    #[test]
    fn slow_file_does_not_hang() {
        assert_eq!(changes(&[11; 30]), [0; 0]);
    }

    #[test]
    fn occasional_progress_does_not_end_a_hang() {
        assert_eq!(changes(&[20, 1, 19, 20]), [12, 79]);
    }
}
