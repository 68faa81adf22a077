//! Remembers across a crash that records were lost, until the cluster has stored that as a problem.
//!
//! The log removes the evidence when it goes on: it anchors a new trail, or deletes the discarded segments. So the writer
//! saves a note first. That needs no quorum and no free space.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use super::discard::Discarded;
use super::file_note::FileNote;
use super::log::AuditLog;
use super::shared::Shared;
use super::unarchived::parse_records;

const BROKEN: &str = "broken";
const DISK: &str = "disk";

/// A kind of loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// Numbered by [`AuditStats::breaks`](crate::AuditStats::breaks).
    Break,
    /// Numbered by [`AuditStats::lost_logs`](crate::AuditStats::lost_logs).
    Disk,
    /// Numbered by [`Discarded::last_seq`].
    Discard,
}

/// The number of the last loss of each kind that the cluster has stored.
#[derive(Default)]
pub(super) struct Reported {
    breaks: AtomicU64,
    lost_logs: AtomicU64,
    discarded_seq: AtomicU64,
}

/// The note, such as `audit.jsonl.unreported-broken+17-42`.
pub(super) struct Unreported(FileNote);

impl Unreported {
    /// Counts the losses that an earlier process did not get to report.
    pub(super) fn open(active: &Path, shared: &Shared) -> io::Result<Unreported> {
        let note = FileNote::open(active, ".unreported-")?;
        for word in note.text().into_iter().flat_map(|text| text.split('+')) {
            match word {
                BROKEN => shared.record_break(None),
                DISK => shared.record_lost_log(),
                records => {
                    *shared.discarded.lock() = parse_records(records).map(|records| Discarded {
                        first_seq: records.start,
                        last_seq: records.end - 1,
                        since: None,
                        until: None,
                        bytes: 0,
                    });
                }
            }
        }
        Ok(Unreported(note))
    }

    pub(super) fn save(&mut self, shared: &Shared) {
        let stats = shared.stats();
        let discarded = *shared.discarded.lock();
        let reported = &shared.reported;
        let mut words = Vec::new();
        if stats.breaks > reported.breaks.load(Ordering::Relaxed) {
            words.push(BROKEN.to_owned());
        }
        if stats.lost_logs > reported.lost_logs.load(Ordering::Relaxed) {
            words.push(DISK.to_owned());
        }
        if let Some(Discarded { first_seq, last_seq, .. }) = discarded
            && last_seq > reported.discarded_seq.load(Ordering::Relaxed)
        {
            words.push(format!("{first_seq}-{last_seq}"));
        }
        self.0.save(Some(words.join("+")).filter(|text| !text.is_empty()));
    }
}

impl AuditLog {
    /// Notes that the cluster has stored the loss with this `number`, so that the next start does not report it again.
    pub fn mark_reported(&self, loss: Loss, number: u64) {
        let reported = &self.shared.reported;
        let last = match loss {
            Loss::Break => &reported.breaks,
            Loss::Disk => &reported.lost_logs,
            Loss::Discard => &reported.discarded_seq,
        };
        last.fetch_max(number, Ordering::Relaxed);
    }

    /// Returns how many of the [breaks](crate::AuditStats::breaks) an earlier process found.
    #[must_use]
    pub fn earlier_breaks(&self) -> u64 {
        self.earlier_breaks
    }
}
