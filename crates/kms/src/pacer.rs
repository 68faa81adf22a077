//! Spaces the calls to a service that is throttling.
//!
//! The quota is unknown, and shared with other nodes. Calls are therefore unpaced until one is throttled. The rate then
//! starts below what was just served, falls with each throttled call and rises with each served one. Retries take
//! turns too, so they add no load.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep_until};

const SECOND: Duration = Duration::from_secs(1);
/// Pacing ends when no call has been throttled for this long.
const PACING_PERIOD: Duration = Duration::from_secs(5);
/// The lowest initial rate, so that one throttled call does not stall a quiet node.
const FIRST_CALLS_PER_SEC_MIN: f64 = 20.0;
const CALLS_PER_SEC_MIN: f64 = 2.0;
const DECREASE_FACTOR: f64 = 0.8;
/// How far late calls may catch up. Timers are too coarse to space each call at a high rate.
const CATCH_UP_MAX: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(crate) struct Pacer {
    state: Mutex<State>,
    /// First attempts queue here. Retries have waited before, and pass them. The locks are fair.
    first_attempts: tokio::sync::Mutex<()>,
    /// The time of the next turn.
    next_turn: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Default)]
struct State {
    pace: Option<Pace>,
    /// The start of the second that `served` counts.
    counting_since: Option<Instant>,
    served: u32,
    served_the_second_before: u32,
}

struct Pace {
    calls_per_sec: f64,
    decreased_at: Instant,
}

impl Pacer {
    /// Waits until a call may start.
    pub(crate) async fn turn(&self, is_retry: bool) {
        if self.interval().is_none() {
            return;
        }
        let _place = if is_retry { None } else { Some(self.first_attempts.lock().await) };
        let mut next_turn = self.next_turn.lock().await;
        let Some(interval) = self.interval() else { return };
        let now = Instant::now();
        let turn = next_turn.map_or(now, |next| next.max(now.checked_sub(CATCH_UP_MAX).unwrap_or(now)));
        if turn > now {
            sleep_until(turn).await;
        }
        *next_turn = Some(turn + interval);
    }

    pub(crate) fn has_waiting_calls(&self) -> bool {
        self.next_turn.try_lock().is_err()
    }

    pub(crate) fn served(&self) {
        let mut state = self.lock();
        state.served = state.served.saturating_add(1);
        if let Some(pace) = &mut state.pace {
            // At full load, the rate grows by its square root each second, so a slow node catches up with a fast one.
            pace.calls_per_sec += pace.calls_per_sec.sqrt().recip();
        }
    }

    /// Records that a call that started at `started` was throttled.
    pub(crate) fn throttled(&self, started: Instant) {
        let mut state = self.lock();
        let calls_per_sec = match &state.pace {
            // The rate has already been lowered for the calls that were under way.
            Some(pace) if started < pace.decreased_at => return,
            Some(pace) => (pace.calls_per_sec * DECREASE_FACTOR).max(CALLS_PER_SEC_MIN),
            None => {
                let served = f64::from(state.served.max(state.served_the_second_before));
                (served * DECREASE_FACTOR).max(FIRST_CALLS_PER_SEC_MIN)
            }
        };
        state.pace = Some(Pace { calls_per_sec, decreased_at: Instant::now() });
    }

    fn interval(&self) -> Option<Duration> {
        self.lock().pace.as_ref().map(|pace| SECOND.div_f64(pace.calls_per_sec))
    }

    /// Returns the state as of now.
    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        let now = Instant::now();
        state.pace.take_if(|pace| now >= pace.decreased_at + PACING_PERIOD);
        let counted_for = state.counting_since.map_or(Duration::MAX, |since| now - since);
        if counted_for >= SECOND {
            state.served_the_second_before = if counted_for < SECOND * 2 { state.served } else { 0 };
            state.served = 0;
            state.counting_since = Some(now);
        }
        state
    }
}
