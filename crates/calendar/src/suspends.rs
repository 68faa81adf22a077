//! Measures suspends as the steps by which the wall clock overtakes the monotonic clock.
//!
//! Unlike a boot-time clock, this works on every platform, and in a virtual machine that learns of a pause only when its
//! clock is set. Setting the clock forward counts too, which makes timers early. Setting it back delays nothing.

use std::cell::Cell;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

/// Smaller steps are corrections of the wall clock, or due to its resolution.
const STEP_MIN: Duration = Duration::from_secs(1);

static MEASURED: Mutex<Suspends> = Mutex::new(Suspends { last: None, total: Duration::ZERO });

thread_local! {
    static SIMULATED: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Returns the total length of the suspends since the first call.
#[must_use]
pub fn time_suspended() -> Duration {
    SIMULATED.get().unwrap_or_else(|| MEASURED.lock().observe(Reading::take()))
}

/// For tests and simulations: adds a suspend that only this thread sees. The thread ignores real ones from then on.
pub fn simulate_suspend(duration: Duration) {
    SIMULATED.set(Some(time_suspended() + duration));
}

/// The wall clock between two readings of the monotonic clock, so that a preempted thread does not see a step.
#[derive(Clone, Copy)]
struct Reading {
    before: Instant,
    wall: SystemTime,
    after: Instant,
}

impl Reading {
    #[expect(clippy::disallowed_methods, reason = "only the real clocks show a suspend")]
    fn take() -> Reading {
        Reading { before: Instant::now(), wall: SystemTime::now(), after: Instant::now() }
    }
}

struct Suspends {
    last: Option<Reading>,
    total: Duration,
}

impl Suspends {
    fn observe(&mut self, reading: Reading) -> Duration {
        let last = self.last.replace(reading).unwrap_or(reading);
        let passed = reading.wall.duration_since(last.wall).unwrap_or_default();
        let step = passed.saturating_sub(reading.after.saturating_duration_since(last.before));
        if step >= STEP_MIN {
            self.total = self.total.saturating_add(step);
        }
        self.total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_forward_steps_of_the_wall_clock() {
        let start = Reading::take();
        let mut suspends = Suspends { last: None, total: Duration::ZERO };
        for (event, secs, total_secs) in [
            ("start", [0, 0, 0], 0),
            ("preempted before the wall clock", [10, 20, 20], 0),
            ("preempted after it", [30, 30, 40], 0),
            ("running", [50, 50, 50], 0),
            ("suspended", [60, 160, 60], 100),
            ("set back", [70, 5, 70], 100),
            ("suspended again", [80, 45, 80], 130),
        ] {
            let [before, wall, after] = secs.map(Duration::from_secs);
            let reading = Reading {
                before: start.before + before,
                wall: start.wall + wall,
                after: start.before + after,
            };
            assert_eq!(suspends.observe(reading).as_secs(), total_secs, "{event}");
        }
    }
}
