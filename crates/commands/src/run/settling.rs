//! Decides when a change to several secrets is over.
//!
//! Imports, copies, moves and tools such as Terraform write one secret at a time, and each of them once. So the wait has no
//! fixed limit, but a secret that changes again and again stops extending it.

use std::collections::BTreeMap;
use std::time::Duration;

use hyperion_vault_calendar::Instant;

use crate::sources::{Version, Versions};

/// The default pause after one secret got a new value.
const SINGLE_PAUSE: Duration = Duration::from_secs(2);
/// The default pause after any other change.
const BULK_PAUSE: Duration = Duration::from_secs(5);
const EXTENSIONS_PER_SECRET_MAX: u32 = 3;
/// A read that takes longer may have waited for an election, which has also stalled the writer.
const READ_TIME_MAX: Duration = Duration::from_secs(1);

pub(super) struct Settling {
    /// Overrides both defaults.
    pause: Option<Duration>,
    seen: Versions,
    pending: Pending,
}

#[derive(Default)]
struct Pending {
    /// How often each secret has changed.
    changes: BTreeMap<String, u32>,
    names_changed: bool,
    had_slow_read: bool,
    quiet_since: Option<Instant>,
}

impl Settling {
    pub(super) fn new(pause: Option<Duration>, seen: Versions) -> Settling {
        Settling { pause, seen, pending: Pending::default() }
    }

    pub(super) fn is_pending(&self) -> bool {
        !self.pending.changes.is_empty()
    }

    /// An outage is no pause, because the writer may be waiting too.
    pub(super) fn interrupt(&mut self) {
        self.pending.quiet_since = None;
    }

    /// Takes the result of a read that lasted from `started` until `now`. Returns when to read again, or `None` if the
    /// result can be used.
    pub(super) fn observe(&mut self, found: Versions, started: Instant, now: Instant) -> Option<Instant> {
        self.count_changes(&found);
        self.seen = found;
        let pending = &mut self.pending;
        if pending.quiet_since.is_some() && !pending.had_slow_read && now - started > READ_TIME_MAX {
            (pending.quiet_since, pending.had_slow_read) = (None, true);
        }
        let is_bulk = pending.names_changed || pending.changes.len() > 1;
        let pause = self.pause.unwrap_or(if is_bulk { BULK_PAUSE } else { SINGLE_PAUSE });
        let settled_at = *pending.quiet_since.get_or_insert(now) + pause;
        if pending.changes.is_empty() || pause.is_zero() || started >= settled_at {
            *pending = Pending::default();
            return None;
        }
        Some(settled_at)
    }

    fn count_changes(&mut self, found: &Versions) {
        let removed = self.seen.keys().filter(|name| !found.contains_key(*name));
        for name in found.keys().chain(removed) {
            match (self.seen.get(name), found.get(name)) {
                (Some(old), Some(new @ Version::Stored { changes_alone: false, .. })) if old != new => {}
                (Some(_), Some(_)) => continue,
                _ => self.pending.names_changed = true,
            }
            let count = self.pending.changes.entry(name.clone()).or_default();
            *count = count.saturating_add(1);
            if *count <= EXTENSIONS_PER_SECRET_MAX {
                self.pending.quiet_since = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first secret is one that is rotated.
    fn versions(numbers: &[u64]) -> Versions {
        let version = |(index, &number): (usize, &u64)| {
            (index.to_string(), Version::Stored { number, created_at_ms: 0, changes_alone: index == 0 })
        };
        numbers.iter().enumerate().map(version).collect()
    }

    /// Reads once a second from second 1, and returns the second of the first usable result.
    fn settles_at(state: impl Fn(u64) -> Vec<u64>) -> Option<u64> {
        let (mut settling, start) = (Settling::new(None, versions(&state(0))), Instant::now());
        (1..1_000).find(|&secs| {
            let now = start + Duration::from_secs(secs);
            settling.observe(versions(&state(secs)), now, now).is_none()
        })
    }

    #[test]
    fn waits_for_a_bulk_change_of_any_length() {
        assert_eq!(settles_at(|secs| (0..=secs.div_ceil(4).min(100)).collect()), Some(402));
        assert_eq!(settles_at(|secs| (0..=100).map(|index| u64::from(index <= secs)).collect()), Some(105));
    }

    #[test]
    fn rotation_is_immediate_and_one_value_waits_briefly() {
        assert_eq!(settles_at(|secs| vec![secs, 0]), Some(1));
        assert_eq!(settles_at(|secs| vec![0, secs.min(1)]), Some(3));
    }

    #[test]
    fn restless_secret_does_not_block_updates() {
        assert_eq!(settles_at(|secs| vec![0, secs]), Some(5));
    }

    #[test]
    fn outage_does_not_count_as_a_pause() {
        let (mut settling, start) = (Settling::new(None, versions(&[0])), Instant::now());
        let at = |secs| start + Duration::from_secs(secs);
        assert_eq!(settling.observe(versions(&[0, 0]), at(0), at(0)), Some(at(5)));
        settling.interrupt();
        assert_eq!(settling.observe(versions(&[0, 0]), at(20), at(20)), Some(at(25)));
        assert_eq!(settling.observe(versions(&[0, 0]), at(25), at(28)), Some(at(33)));
        assert_eq!(settling.observe(versions(&[0, 0]), at(33), at(36)), None);
    }
}
