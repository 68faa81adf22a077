//! Duration options for forms, in seconds.

use hyperion_vault_core::time::Seconds;

use crate::display;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;

/// Grace periods during which the previous value remains valid.
pub(crate) const GRACE_PERIODS: &[u64] = &[0, HOUR, DAY, 7 * DAY];
/// Rotation intervals. 0 disables rotation.
pub(crate) const INTERVALS: &[u64] = &[0, DAY, 7 * DAY, 30 * DAY, 90 * DAY];
/// Token lifetimes. 0 means no expiry.
pub(crate) const TOKEN_LIFETIMES: &[u64] = &[HOUR, DAY, 30 * DAY, 90 * DAY, 365 * DAY, 0];
/// Share link lifetimes.
pub(crate) const LINK_LIFETIMES: &[u64] = &[HOUR, DAY, 7 * DAY];

/// One option in a duration selector.
pub(crate) struct Period {
    pub(crate) seconds: u64,
    pub(crate) label: String,
    pub(crate) is_selected: bool,
}

/// Builds the options, appending `chosen` if it is not a preset so that a value set through the API is preserved.
pub(crate) fn choice(offered: &[u64], selected: Seconds, none: &str) -> Vec<Period> {
    let selected = selected.get();
    let other = (!offered.contains(&selected)).then_some(selected);
    let all = offered.iter().copied().chain(other);
    let periods = all.map(|seconds| Period {
        seconds,
        label: if seconds == 0 { none.to_owned() } else { display::span(Seconds::new(seconds)) },
        is_selected: seconds == selected,
    });
    periods.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preserves_custom_duration() {
        let periods = choice(GRACE_PERIODS, Seconds::new(90 * 60), "none");
        let display: Vec<_> =
            periods.iter().map(|period| (period.label.as_str(), period.is_selected)).collect();
        assert_eq!(
            display,
            [("none", false), ("1 hour", false), ("1 day", false), ("7 days", false), ("90 minutes", true)]
        );
    }
}
