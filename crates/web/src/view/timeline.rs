//! Layout of the SVG timeline of version validity.

use hyperion_vault_core::time::Timestamp;

use super::secret::{Version, VersionState};
use crate::display;

/// All x coordinates are percentages of the SVG's width.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Timeline {
    /// Text alternative for screen readers.
    pub(crate) summary: String,
    pub(crate) current: u64,
    /// Where the current version begins.
    pub(crate) current_x: u64,
    pub(crate) now_x: u64,
    pub(crate) before: Option<PreviousVersion>,
    pub(crate) rotates: Option<String>,
}

/// The previous version, during its grace period.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PreviousVersion {
    pub(crate) number: u64,
    /// End of the grace period.
    pub(crate) end_x: u64,
    pub(crate) until: String,
}

/// Width of a version label on a phone, in percent.
const LABEL_WIDTH: u64 = 24;
/// Rightmost position that leaves space for a label to its right.
const RIGHT_X_MAX: u64 = 58;

impl Timeline {
    /// Returns `None` if no version is in its grace period and no rotation is scheduled.
    pub(crate) fn new(
        versions: &[Version],
        next_rotation_at: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<Timeline> {
        let current = versions.iter().find(|version| version.state == VersionState::Current)?;
        let before = versions.iter().find_map(|version| match version.state {
            VersionState::InGrace { until } if until > now => Some((version, until)),
            _ => None,
        });
        if before.is_none() && next_rotation_at.is_none() {
            return None;
        }
        let latest = before.map_or(now, |(_, until)| until.max(now));
        // Leave space for a label after the grace period.
        let margin = latest.ms_since(current.created_at) / 4 * 11;
        let end = next_rotation_at.filter(|at| *at > latest).unwrap_or(latest.plus_ms(margin)).as_unix_ms();
        let ahead = end.saturating_sub(current.created_at.as_unix_ms()).max(1);
        // Limit the time before the current version to two fifths of the width.
        let past = before
            .map_or(0, |(version, _)| current.created_at.ms_since(version.created_at).min(ahead / 3 * 2));
        let start = current.created_at.as_unix_ms().saturating_sub(past);
        let place =
            |at: Timestamp| at.as_unix_ms().saturating_sub(start).saturating_mul(100) / (past + ahead);
        Some(Timeline {
            summary: summary(current, before, next_rotation_at, now),
            current: current.number,
            current_x: place(current.created_at),
            now_x: place(now).min(100),
            before: before.map(|(version, until)| PreviousVersion {
                number: version.number,
                end_x: place(until).min(100),
                until: display::at(until, now),
            }),
            rotates: next_rotation_at.map(|at| display::day_name(at, now)),
        })
    }

    /// Returns the position of the grace period's label, and whether it is right-aligned.
    pub(crate) fn until_x(&self) -> (u64, bool) {
        let end_x = self.before.as_ref().map_or(0, |before| before.end_x);
        if end_x > RIGHT_X_MAX { (end_x - 1, true) } else { (end_x.max(LABEL_WIDTH) + 2, false) }
    }

    /// Positions the current version's label to avoid the "now" marker.
    pub(crate) fn current_text_x(&self) -> u64 {
        let overlaps_marker = (self.current_x..self.current_x + LABEL_WIDTH).contains(&self.now_x);
        if overlaps_marker && self.now_x <= RIGHT_X_MAX { self.now_x + 2 } else { self.current_x + 2 }
    }

    /// Whether the "now" label fits beside the next rotation's label.
    pub(crate) fn has_room_for_now(&self) -> bool {
        self.now_x <= RIGHT_X_MAX || self.rotates.is_none()
    }

    /// Returns the center of the "now" label, clamped to keep it visible.
    pub(crate) fn now_text_x(&self) -> u64 {
        self.now_x.clamp(4, 96)
    }

    /// Returns the offset in pixels of the current version's bar, which is below that of the previous version.
    pub(crate) fn current_y(&self) -> i32 {
        if self.before.is_some() { 28 } else { 0 }
    }
}

fn summary(
    current: &Version,
    before: Option<(&Version, Timestamp)>,
    next_rotation_at: Option<Timestamp>,
    now: Timestamp,
) -> String {
    let mut text = String::new();
    if let Some((version, until)) = before {
        text += &format!("Version {} is valid until {}. ", version.number, display::at(until, now));
    }
    text += &format!(
        "Version {} has been current since {}.",
        current.number,
        display::at(current.created_at, now)
    );
    if let Some(at) = next_rotation_at {
        text += &format!(" The next rotation is {}.", display::at(at, now));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::secret::VersionOrigin;
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn day(number: u64) -> Timestamp {
        Timestamp::from_unix_ms(20_000 * DAY_MS + number * DAY_MS)
    }

    fn version(number: u64, origin: u64, state: VersionState) -> Version {
        Version {
            number,
            origin: VersionOrigin::Rotated,
            created_at: day(origin),
            created_by: String::new(),
            state,
            may_destroy: false,
        }
    }

    #[test]
    fn positions_version_in_grace_period() {
        let versions =
            [version(14, 7, VersionState::Current), version(13, 0, VersionState::InGrace { until: day(9) })];
        let line = Timeline::new(&versions, Some(day(14)), day(8)).unwrap();
        assert_eq!((line.current_x, line.now_x), (40, 48));
        assert_eq!(line.before.unwrap().end_x, 57);
        assert!(
            line.summary.starts_with("Version 13 is valid until tomorrow, 00:00 UTC. Version 14"),
            "{}",
            line.summary
        );
    }

    #[test]
    fn clamps_positions_to_bounds() {
        let versions = [
            version(2, 4_000, VersionState::Current),
            version(1, 0, VersionState::InGrace { until: day(9_000) }),
        ];
        for now in [4_000, 5_000, 8_999] {
            let line = Timeline::new(&versions, Some(day(4_001)), day(now)).unwrap();
            assert!(line.now_x <= 100 && line.current_x <= 40, "{line:?}");
        }
    }

    #[test]
    fn omits_timeline_without_grace_or_rotation() {
        assert_eq!(Timeline::new(&[version(1, 0, VersionState::Current)], None, day(3)), None);
        assert_eq!(Timeline::new(&[], Some(day(3)), day(3)), None);
    }
}
