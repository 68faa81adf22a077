//! Duration options for forms, in seconds.

use hyperion_vault_core::time::Seconds;

use crate::words;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;

/// Grace periods during which the previous value remains valid.
pub(crate) const GRACES: &[u64] = &[0, HOUR, DAY, 7 * DAY];
/// Rotation intervals. 0 disables rotation.
pub(crate) const INTERVALS: &[u64] = &[0, DAY, 7 * DAY, 30 * DAY, 90 * DAY];
/// Token lifetimes. 0 means no expiry.
pub(crate) const LIVES: &[u64] = &[HOUR, DAY, 30 * DAY, 90 * DAY, 365 * DAY, 0];
/// Share link lifetimes.
pub(crate) const LINK_LIVES: &[u64] = &[HOUR, DAY, 7 * DAY];

/// One option in a duration selector.
pub(crate) struct Period {
    pub(crate) seconds: u64,
    pub(crate) word: String,
    pub(crate) is_chosen: bool,
}

/// Builds the options, appending `chosen` if it is not a preset so that a value set through the API is preserved.
pub(crate) fn choice(offered: &[u64], chosen: Seconds, none: &str) -> Vec<Period> {
    let chosen = chosen.get();
    let other = (!offered.contains(&chosen)).then_some(chosen);
    let all = offered.iter().copied().chain(other);
    let periods = all.map(|seconds| Period {
        seconds,
        word: if seconds == 0 { none.to_owned() } else { words::span(Seconds::new(seconds)) },
        is_chosen: seconds == chosen,
    });
    periods.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_that_is_not_offered_stays_chosen() {
        let periods = choice(GRACES, Seconds::new(90 * 60), "no longer");
        let words: Vec<_> = periods.iter().map(|period| (period.word.as_str(), period.is_chosen)).collect();
        assert_eq!(
            words,
            [
                ("no longer", false),
                ("1 hour", false),
                ("1 day", false),
                ("7 days", false),
                ("90 minutes", true)
            ]
        );
    }
}
