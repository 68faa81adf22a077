//! Circuit breaker for key provider calls.
//!
//! While the circuit is closed, all calls are allowed. Several consecutive failures open it, and calls then fail
//! immediately. After a delay, one probe is allowed. Any response closes the circuit, and another failure increases the
//! delay.

use std::time::Duration;

use hyperion_vault_backoff::Backoff;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// Number of consecutive failures that opens the circuit.
const FAILURES_MAX: u32 = 5;
/// A timeout counts as several failures because it delays the caller more than a refused connection.
const TIMEOUT_WEIGHT: u32 = 3;
/// Delay before each probe.
const PROBE_BACKOFF: Backoff = Backoff::new(PAUSE_FIRST, PAUSE_MAX);
const PAUSE_FIRST: Duration = Duration::from_secs(1);
/// With the timeout of a probe that is under way, this notices the end of an outage within 5 s.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The outcome of an attempt, as seen by the circuit breaker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AttemptOutcome {
    /// The provider responded, possibly with a rejection.
    Responded,
    /// The provider was unreachable or had an internal error.
    Failed,
    TimedOut,
}

#[derive(Default)]
pub(crate) struct Circuit(Mutex<State>);

#[derive(Default)]
struct State {
    failures: u32,
    open: Option<Open>,
}

struct Open {
    until: Instant,
    /// Number of backoff periods since the circuit opened, including the current one.
    pauses: u32,
    /// Whether a probe is in flight.
    probing: bool,
}

/// Permits one attempt. Dropping it without reporting an outcome does not count as a failure.
pub(crate) struct CallPermit<'a> {
    circuit: &'a Circuit,
    probe: bool,
}

impl Circuit {
    /// Returns a permit, or `None` if the circuit is open and no probe is due.
    pub(crate) fn enter(&self) -> Option<CallPermit<'_>> {
        let mut state = self.lock();
        let probe = match &mut state.open {
            None => false,
            Some(open) if open.probing || Instant::now() < open.until => return None,
            Some(open) => {
                open.probing = true;
                true
            }
        };
        Some(CallPermit { circuit: self, probe })
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.lock().open.is_none()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

/// A state transition caused by an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CircuitChange {
    Open,
    Closed,
}

impl CallPermit<'_> {
    pub(crate) fn finish(self, outcome: AttemptOutcome) -> Option<CircuitChange> {
        let mut state = self.circuit.lock();
        let was_open = state.open.is_some();
        match outcome {
            AttemptOutcome::Responded => *state = State::default(),
            AttemptOutcome::Failed => state.failed(1, self.probe),
            AttemptOutcome::TimedOut => state.failed(TIMEOUT_WEIGHT, self.probe),
        }
        match (was_open, state.open.is_some()) {
            (false, true) => Some(CircuitChange::Open),
            (true, false) => Some(CircuitChange::Closed),
            _ => None,
        }
    }
}

impl Drop for CallPermit<'_> {
    fn drop(&mut self) {
        if self.probe
            && let Some(open) = &mut self.circuit.lock().open
        {
            open.probing = false;
        }
    }
}

impl State {
    fn failed(&mut self, weight: u32, probe: bool) {
        self.failures = self.failures.saturating_add(weight);
        let pauses = match &self.open {
            // Ignore attempts that started before the circuit opened.
            Some(_) if !probe => return,
            Some(open) => open.pauses.saturating_add(1),
            None if self.failures < FAILURES_MAX => return,
            None => 1,
        };
        self.open =
            Some(Open { until: Instant::now() + PROBE_BACKOFF.pause(pauses), pauses, probing: false });
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn end(circuit: &Circuit, outcome: AttemptOutcome) {
        circuit.enter().unwrap().finish(outcome);
    }

    fn opened() -> Circuit {
        let circuit = Circuit::default();
        for _ in 0..FAILURES_MAX {
            end(&circuit, AttemptOutcome::Failed);
        }
        circuit
    }

    #[tokio::test(start_paused = true)]
    async fn opens_after_five_failures_or_two_timeouts() {
        let circuit = Circuit::default();
        for _ in 0..3 {
            for _ in 0..FAILURES_MAX - 1 {
                end(&circuit, AttemptOutcome::Failed);
            }
            end(&circuit, AttemptOutcome::Responded);
        }
        assert!(circuit.is_closed());
        assert!(!opened().is_closed() && opened().enter().is_none());
        end(&circuit, AttemptOutcome::TimedOut);
        assert!(circuit.is_closed());
        end(&circuit, AttemptOutcome::TimedOut);
        assert!(!circuit.is_closed());
    }

    #[tokio::test(start_paused = true)]
    async fn allows_one_probe_per_delay_and_closes_on_response() {
        let circuit = opened();
        for pause_secs in [1, 2, 2, 2] {
            tokio::time::advance(Duration::from_millis(pause_secs * 1_000 - 1)).await;
            assert!(circuit.enter().is_none(), "{pause_secs}");
            tokio::time::advance(Duration::from_millis(1)).await;
            let probe = circuit.enter().unwrap();
            assert!(circuit.enter().is_none(), "one at a time");
            probe.finish(AttemptOutcome::Failed);
            assert!(circuit.enter().is_none(), "the next pause has begun");
        }
        tokio::time::advance(PAUSE_MAX).await;
        end(&circuit, AttemptOutcome::Responded);
        assert!(circuit.is_closed() && circuit.enter().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn reports_each_transition_once() {
        let circuit = Circuit::default();
        let transitions: Vec<_> =
            (0..FAILURES_MAX).map(|_| circuit.enter().unwrap().finish(AttemptOutcome::Failed)).collect();
        assert_eq!(transitions, [None, None, None, None, Some(CircuitChange::Open)]);
        tokio::time::advance(PAUSE_FIRST).await;
        assert_eq!(circuit.enter().unwrap().finish(AttemptOutcome::Failed), None, "still open");
        tokio::time::advance(PAUSE_MAX).await;
        assert_eq!(circuit.enter().unwrap().finish(AttemptOutcome::Responded), Some(CircuitChange::Closed));
        assert_eq!(circuit.enter().unwrap().finish(AttemptOutcome::Responded), None);
    }

    #[tokio::test(start_paused = true)]
    async fn cancelled_probe_allows_another() {
        let circuit = opened();
        tokio::time::advance(PAUSE_FIRST).await;
        drop(circuit.enter().unwrap());
        assert!(circuit.enter().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn earlier_attempts_do_not_extend_delay() {
        let circuit = Circuit::default();
        let early: Vec<_> = (0..50).map(|_| circuit.enter().unwrap()).collect();
        for permit in early {
            permit.finish(AttemptOutcome::Failed);
        }
        tokio::time::advance(PAUSE_FIRST).await;
        assert!(circuit.enter().is_some());
    }
}
