//! Keeps the last free space of the log's disk for the records of operations that remove access or data.
//!
//! The disk usually holds the node's data too, so the records of reads and refusals would otherwise use up its reserve.

use std::path::PathBuf;
use std::sync::Arc;

use hyperion_vault_core::state::ReserveUse;
use hyperion_vault_core::time::Timestamp;

use crate::disk::{Disk, Space};
use crate::{Action, Actor, Event, Outcome, RightsRecord};

/// The free space that a record must leave. The lower two are just below the floors of their commands.
pub(super) const ORDINARY_FLOOR_BYTES: u64 = 8 << 20;
const SUPPORT_FLOOR_BYTES: u64 = 6 << 20;
const LOOKUP_FLOOR_BYTES: u64 = 4 << 20;
const ADMINISTRATION_FLOOR_BYTES: u64 = 2_560 << 10;
const REMOVAL_FLOOR_BYTES: u64 = 1 << 20;
/// A smaller file system has no reserve, which would take too much of it.
const DISK_BYTES_MIN: u64 = 4 * ORDINARY_FLOOR_BYTES;
const MEASURE_INTERVAL_MS: u64 = 100;
/// Estimates of a record's size without its names, and of what each secret of a batch adds to its name.
const RECORD_BYTES: usize = 1_024;
const BATCH_ENTRY_BYTES: usize = 88;

/// What is known about an operation's right to the reserve.
#[derive(Default)]
pub(super) struct Claim {
    /// `None` until the operation is about to change something.
    pub(super) change: Option<ReserveUse>,
    pub(super) is_admin: bool,
}

impl Claim {
    pub(super) fn floor_bytes(&self, event: &Event, follows_record: bool) -> u64 {
        let is_login = matches!(
            event.action,
            Action::LogIn
                | Action::SessionBegin
                | Action::SessionApprove
                | Action::SessionRedeem
                | Action::MfaChallenge
        );
        let is_trusted = self.is_admin || is_login || matches!(event.actor, Actor::System(_));
        // Applications may hold admin tokens too.
        let is_workload =
            matches!(event.action, Action::SecretRead | Action::SecretBatchRead | Action::Engine(_));
        // Alerts need the metrics, and a single sign-on begins before its user is known.
        let is_support = event.outcome == Outcome::Ok && (is_login || event.action == Action::MetricsRead);
        match self.change {
            // Without its correction, the earlier record would report a change that did not happen.
            _ if follows_record && event.outcome != Outcome::Ok => REMOVAL_FLOOR_BYTES,
            Some(ReserveUse::Removal) => REMOVAL_FLOOR_BYTES,
            Some(ReserveUse::Administration) if is_trusted => ADMINISTRATION_FLOOR_BYTES,
            Some(ReserveUse::Administration) => SUPPORT_FLOOR_BYTES,
            // Clients look up a mount or a secret's metadata before they delete.
            None if self.is_admin && !is_workload => LOOKUP_FLOOR_BYTES,
            None if self.is_admin || is_support => SUPPORT_FLOOR_BYTES,
            Some(ReserveUse::Upkeep | ReserveUse::Login | ReserveUse::None) | None => ORDINARY_FLOOR_BYTES,
        }
    }
}

/// The writer's estimate of the free space.
pub(super) struct Reserve {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    free_bytes: u64,
    /// Zero if it is unknown.
    total_bytes: u64,
    measured_at: Timestamp,
}

impl Reserve {
    pub(super) fn new(disk: Arc<dyn Disk>, directory: PathBuf) -> Reserve {
        Reserve { disk, directory, free_bytes: u64::MAX, total_bytes: 0, measured_at: Timestamp::EPOCH }
    }

    /// Updates the estimate if it is old, and returns it. It is `u64::MAX` if the free space is unknown.
    pub(super) fn measure(&mut self, now: Timestamp) -> u64 {
        if now.as_unix_ms().abs_diff(self.measured_at.as_unix_ms()) >= MEASURE_INTERVAL_MS {
            let space = self.disk.space(&self.directory).ok().filter(|space| space.total_bytes > 0);
            self.total_bytes = space.map_or(0, |space| space.total_bytes);
            (self.free_bytes, self.measured_at) = (space.map_or(u64::MAX, |space| space.free_bytes), now);
        }
        self.free_bytes
    }

    /// Measures now, however recent the estimate is.
    pub(super) fn space(&mut self, now: Timestamp) -> Space {
        self.measured_at = Timestamp::EPOCH;
        let free_bytes = self.measure(now);
        Space { total_bytes: self.total_bytes, free_bytes }
    }

    pub(super) fn is_below(&self, floor_bytes: u64) -> bool {
        self.total_bytes >= DISK_BYTES_MIN && self.free_bytes < floor_bytes
    }

    /// Deducts a record from the estimate, unless less than `floor_bytes` is free.
    pub(super) fn take(&mut self, event: &Event, floor_bytes: u64) -> bool {
        if self.is_below(floor_bytes) {
            return false;
        }
        let batch: usize =
            event.secrets.iter().map(|secret| BATCH_ENTRY_BYTES + secret.name.as_str().len()).sum();
        let names = event.certificate.as_ref().map_or(0, |certificate| certificate.names_bytes());
        let rights: usize = event.rights.iter().map(RightsRecord::bytes).sum();
        let bytes = RECORD_BYTES + event.name.as_ref().map_or(0, String::len) + batch + names + rights;
        self.free_bytes = self.free_bytes.saturating_sub(bytes as u64);
        true
    }
}
