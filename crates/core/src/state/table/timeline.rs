//! What the cluster remembers about wrong clocks: the time that clean-up may trust, and the latest rewind.

use minicbor::{Decode, Encode};

use super::{Tag, key};
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::{Seconds, Timestamp};

const SETTLED: &[u8] = b"settled time";
const REWOUND: &[u8] = b"rewound time";

/// Cluster time may be this far ahead of the clocks before it counts as standing still.
pub const AHEAD_MS_MAX: u64 = 10_000;
/// A larger step forward is a jump. It exceeds [`SETTLE_INTERVAL_MS`], which a restart can lose.
pub const STEP_MS_MAX: u64 = 15 * 60_000;
/// How often the leader stores [`Settled`].
pub const SETTLE_INTERVAL_MS: u64 = 5 * 60_000;
/// A fast oscillator also speeds up the monotonic clock. It is assumed to gain at most 1 ms in this time (500 ppm).
const DRIFT_PERIOD_MS: u64 = 2_000;

/// The time of irreversible clean-up. It follows the clocks, but ignores a forward jump until that has lasted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Settled {
    #[n(0)]
    pub at: Timestamp,
    /// The latest jump, even if it is over.
    #[n(1)]
    pub jump: Option<Jump>,
    /// Set while `at` stays behind the clocks.
    #[n(2)]
    pub hold: Option<Hold>,
    /// The latest time that the clocks have shown. Clocks that were behind return to it without a [`Jump`].
    #[n(3)]
    pub reached: Timestamp,
}

/// A step of the clocks beyond any time that they have shown. Downtime looks the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Jump {
    /// A time that the clocks skipped, [`STEP_MS_MAX`] before the one that they jumped to.
    #[n(0)]
    pub skipped: Timestamp,
    /// The largest of the steps since the hold began.
    #[n(1)]
    pub size_ms: u64,
    /// The most that the clocks can have gained since, in smaller steps or by running fast.
    #[n(2)]
    pub drift_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Hold {
    /// How far the settled time was behind the clocks at the start. It gains this much when the hold ends.
    #[n(0)]
    pub behind_ms: u64,
    /// How long the nodes have been running since.
    #[n(1)]
    pub lasted_ms: u64,
}

impl Hold {
    /// Drops the part of the jump that the clocks have taken back, because that part has not lasted.
    fn continued(self, elapsed_ms: u64, behind_ms: u64) -> Hold {
        let went_back = self.behind_ms.saturating_sub(behind_ms) > STEP_MS_MAX;
        Hold {
            behind_ms: if went_back { behind_ms } else { self.behind_ms },
            lasted_ms: self.lasted_ms.saturating_add(elapsed_ms),
        }
    }
}

impl Settled {
    #[must_use]
    pub const fn starting_at(at: Timestamp) -> Settled {
        Settled { at, jump: None, hold: None, reached: at }
    }

    /// Returns the state after `elapsed_ms` on a monotonic clock, when the members' clocks show `present`.
    #[must_use]
    pub fn advanced(self, elapsed_ms: u64, present: Timestamp, hold_for: Seconds) -> Settled {
        let has_lasted = |hold: &Hold| hold.lasted_ms / 1_000 >= hold_for.get();
        let expected = self.at.plus_ms(elapsed_ms);
        let mut running = self.hold.map(|hold| hold.continued(elapsed_ms, present.ms_since(expected)));
        let accepted_ms = running.take_if(|hold| has_lasted(hold)).map_or(0, |hold| hold.behind_ms);
        let trusted = expected.plus_ms(accepted_ms);
        let behind_ms = present.ms_since(trusted);
        // Further jumps wait for the next hold. If they restarted this one, it would never end on a vault that is off
        // every night.
        let hold = running.unwrap_or(Hold { behind_ms, lasted_ms: 0 });
        let is_held = behind_ms > STEP_MS_MAX && !has_lasted(&hold);
        Settled {
            at: if is_held { trusted } else { present },
            jump: self.latest_jump(elapsed_ms, present),
            hold: is_held.then_some(hold),
            reached: self.reached.max(present),
        }
    }

    fn latest_jump(self, elapsed_ms: u64, present: Timestamp) -> Option<Jump> {
        let step_ms = present.ms_since(self.reached.plus_ms(elapsed_ms));
        if step_ms > STEP_MS_MAX {
            let size_ms = self.hold.and(self.jump).map_or(step_ms, |held| held.size_ms.max(step_ms));
            return Some(Jump { skipped: present.minus_ms(STEP_MS_MAX), size_ms, drift_ms: 0 });
        }
        let gained_ms = step_ms + elapsed_ms / DRIFT_PERIOD_MS;
        self.jump.map(|jump| Jump { drift_ms: jump.drift_ms.saturating_add(gained_ms), ..jump })
    }

    /// Whether the clocks went forward by enough to put cluster time this far ahead. If not, they may be behind.
    #[must_use]
    pub fn explains(self, ahead_ms: u64) -> bool {
        ahead_ms.saturating_sub(self.jump.map_or(0, |jump| jump.size_ms)) <= STEP_MS_MAX
    }

    /// Whether this state differs from the stored one by enough to replace it.
    #[must_use]
    pub fn outdates(self, stored: Settled) -> bool {
        let events =
            |state: Settled| (state.jump.map(|jump| jump.skipped), state.hold.map(|hold| hold.behind_ms));
        let moved_ms = self.at.as_unix_ms().abs_diff(stored.at.as_unix_ms());
        moved_ms.max(self.reached.ms_since(stored.reached)) >= SETTLE_INTERVAL_MS
            || events(self) != events(stored)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Rewound {
    /// The number of rewinds.
    #[n(0)]
    pub count: u64,
    /// The latest time that any of them has left. Whatever was to expire by then has expired.
    #[n(1)]
    pub reached: Timestamp,
}

/// Returns `None` below feature level `TIMELINE_SINCE`.
pub fn settled(rows: &dyn Rows) -> Result<Option<Settled>, StateFault> {
    row::get(rows, &key(Tag::Meta, &[SETTLED]))
}

pub(crate) fn put_settled(rows: &mut dyn RowsMut, settled: Settled) -> Result<(), StateFault> {
    row::put(rows, &key(Tag::Meta, &[SETTLED]), &settled)
}

pub fn rewound(rows: &dyn Rows) -> Result<Rewound, StateFault> {
    Ok(row::get(rows, &key(Tag::Meta, &[REWOUND]))?.unwrap_or_default())
}

pub(crate) fn note_rewind(rows: &mut dyn RowsMut, from: Timestamp) -> Result<(), StateFault> {
    let earlier = rewound(rows)?;
    let rewound = Rewound { count: earlier.count.saturating_add(1), reached: earlier.reached.max(from) };
    row::put(rows, &key(Tag::Meta, &[REWOUND]), &rewound)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    /// Each step is the hours that pass and the hour that the clocks then show. Returns the settled hours.
    fn follow<const N: usize>(steps: [(u64, u64); N]) -> [u64; N] {
        let mut settled = Settled::starting_at(Timestamp::EPOCH);
        steps.map(|(elapsed, shown)| {
            let present = Timestamp::from_unix_ms(shown * HOUR_MS);
            settled = settled.advanced(elapsed * HOUR_MS, present, Seconds::new(24 * 3_600));
            settled.at.as_unix_ms() / HOUR_MS
        })
    }

    #[test]
    fn keeps_its_pace_until_a_jump_has_lasted() {
        assert_eq!(follow([(30, 30), (30, 160), (23, 183), (1, 184)]), [30, 60, 83, 184]);
    }

    #[test]
    fn each_jump_must_last_by_itself() {
        assert_eq!(follow([(0, 2), (23, 25), (1, 900), (23, 923), (1, 924)]), [0, 23, 26, 49, 924]);
        assert_eq!(follow([(0, 100), (1, 3), (22, 123), (1, 124)]), [0, 1, 23, 26]);
        assert_eq!(follow([(0, 100), (23, 123), (0, 23), (0, 123), (2, 125)]), [0, 23, 23, 23, 25]);
    }

    /// Regression: each night restarted the hold, so clean-up fell behind by another 16 hours a day.
    #[test]
    fn keeps_up_on_a_vault_that_is_off_every_night() {
        let steps: [(u64, u64); 730] = std::array::from_fn(|step| {
            let uptime = step as u64 % 2 * 8;
            (uptime, step as u64 / 2 * 24 + uptime)
        });
        let behind = steps.iter().zip(follow(steps)).map(|((_, shown), settled)| shown - settled);
        assert_eq!(behind.max(), Some(6 * 16), "two holds take six days of eight hours");
    }

    #[test]
    fn only_a_step_into_new_time_explains_a_lead() {
        let explains = |shown: &[u64]| {
            let at = |hour| Timestamp::from_unix_ms(hour * HOUR_MS);
            let step = |settled: Settled, hour: &u64| settled.advanced(0, at(*hour), Seconds::new(60));
            shown.iter().fold(Settled::starting_at(at(500)), step).explains(100 * HOUR_MS)
        };
        assert!(explains(&[600, 500]));
        assert!(explains(&[600, 601, 501]), "downtime while the clocks were ahead");
        assert!(!explains(&[501, 401]));
        assert!(!explains(&[400, 500, 400]), "the clocks are behind at each boot");
    }

    #[test]
    fn follows_the_clocks_back_at_once() {
        assert_eq!(follow([(0, 100), (24, 124), (1, 25)]), [0, 124, 25]);
    }
}
