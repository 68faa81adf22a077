//! Evidence that a leader's process has exited.
//!
//! Silence alone is no evidence, because the leader may be paused or busy. Neither is a refused connection alone: a
//! leader behind a firewall or a restarting proxy still replicates over its own connections.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::identity::Boot;

/// Two of Raft's heartbeat intervals.
pub(crate) const SILENCE_MIN: Duration = Duration::from_millis(150);
/// Enough that a new connection or a short pause does not move the median.
const ROUND_TRIP_SAMPLES: usize = 7;

/// The latest contacts with one peer.
#[derive(Default)]
pub(super) struct Liveness {
    last_append: Option<(Boot, Instant)>,
    /// The outcome of the latest heartbeat request, and when it was sent.
    last_poll: Option<(PollOutcome, Instant)>,
    /// The durations of the latest answered heartbeat requests, newest first.
    round_trips: VecDeque<Duration>,
}

/// The outcome of a heartbeat request.
#[derive(Clone, Copy)]
pub(super) enum PollOutcome {
    Answered(Boot),
    /// No connection was open, and a new one was refused.
    Refused,
    /// A timeout or any other error.
    Failed,
}

impl Liveness {
    pub(super) fn note_append(&mut self, boot: Boot, at: Instant) {
        self.last_append = Some((boot, at));
    }

    pub(super) fn note_poll(&mut self, outcome: PollOutcome, sent_at: Instant) {
        self.last_poll = Some((outcome, sent_at));
    }

    pub(super) fn note_round_trip(&mut self, duration: Duration) {
        self.round_trips.truncate(ROUND_TRIP_SAMPLES - 1);
        self.round_trips.push_front(duration);
    }

    /// The median of the latest round trips.
    pub(super) fn round_trip(&self) -> Option<Duration> {
        let mut sorted = Vec::from(self.round_trips.clone());
        sorted.sort_unstable();
        sorted.get(sorted.len().checked_sub(1)? / 2).copied()
    }

    pub(super) fn refuses_connections(&self) -> bool {
        matches!(self.last_poll, Some((PollOutcome::Refused, _)))
    }

    pub(super) fn last_append_at(&self) -> Option<Instant> {
        self.last_append.map(|(_, at)| at)
    }

    /// Whether the process that sent the last append is silent, and has since closed its port or been replaced.
    pub(super) fn has_exited(&self, now: Instant) -> bool {
        let Some(((boot, appended_at), (outcome, polled_at))) = self.last_append.zip(self.last_poll) else {
            return false;
        };
        let is_absent = match outcome {
            PollOutcome::Answered(current) => current != boot,
            PollOutcome::Refused => true,
            PollOutcome::Failed => false,
        };
        // A leader sends its next heartbeat only after the response to the last.
        let silence_min = SILENCE_MIN + self.round_trips.iter().copied().min().unwrap_or_default();
        is_absent && polled_at > appended_at && now.saturating_duration_since(appended_at) >= silence_min
    }
}

#[cfg(test)]
mod tests {
    use super::PollOutcome::{Answered, Failed, Refused};
    use super::*;
    use crate::message::fixture::boot;

    /// The last append arrives at 100 ms.
    fn has_exited(outcome: PollOutcome, polled_ms: u64, now_ms: u64) -> bool {
        let (mut liveness, start) = (Liveness::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        liveness.note_append(boot(1, 1), at(100));
        liveness.note_poll(outcome, at(polled_ms));
        liveness.has_exited(at(now_ms))
    }

    #[test]
    fn distant_leader_may_be_silent_for_longer() {
        let (mut liveness, start, ms) = (Liveness::default(), Instant::now(), Duration::from_millis);
        [600, 200, 210].into_iter().for_each(|sample| liveness.note_round_trip(ms(sample)));
        assert_eq!(liveness.round_trip(), Some(ms(210)));
        liveness.note_append(boot(1, 1), start);
        liveness.note_poll(Refused, start + ms(10));
        assert_eq!([349, 350].map(|now| liveness.has_exited(start + ms(now))), [false, true]);
    }

    #[test]
    fn exit_needs_silence_and_later_evidence() {
        assert!(has_exited(Refused, 110, 250));
        assert!(has_exited(Answered(boot(1, 2)), 110, 250), "restarted");
        assert!(!has_exited(Refused, 110, 249), "may still be replicating");
        assert!(!has_exited(Refused, 90, 900), "replicated after the refusal");
        assert!(!has_exited(Failed, 110, 900), "paused or cut off");
        assert!(!has_exited(Answered(boot(1, 1)), 110, 900), "busy");
    }
}
