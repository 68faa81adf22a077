//! Gives up expired segments that an archive lacks, and records that loss in the log.

use std::borrow::Cow;
use std::fmt;
use std::io;
use std::path::Path;
use std::time::Duration;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::time::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::action::Action;
use super::log::AuditLog;
use super::query::{Query, query};
use super::queue::{Control, Job};
use super::record::Record;
use super::unix_ms;

/// Deleting many large files can take much longer than an append.
const DISCARD_WAIT_MAX: Duration = Duration::from_secs(15);
/// The actor of the records that the log writes by itself.
const OWN_ACTOR: &str = "system:audit";

/// Consecutive segments that leave the disk before every archive has them. Nodes exchange it as JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Discarded {
    pub first_seq: u64,
    pub last_seq: u64,
    /// `None` if the segment cannot be read.
    #[serde(with = "unix_ms")]
    pub since: Option<Timestamp>,
    #[serde(with = "unix_ms")]
    pub until: Option<Timestamp>,
    pub bytes: u64,
}

impl Discarded {
    /// Joins it with the segments that follow.
    pub(super) fn followed_by(self, later: Discarded) -> Discarded {
        let bytes = self.bytes.saturating_add(later.bytes);
        Discarded { last_seq: later.last_seq, until: later.until, bytes, ..self }
    }

    pub(super) fn record(&self, request_id: &str, seq: u64, time: Timestamp, node: u64) -> Record {
        Record {
            action: Action::AuditDiscard,
            request_id: request_id.to_owned(),
            name: Some(self.to_string()),
            ..Record::recovered(Cow::Borrowed("deleted before they were archived"), seq, time, node)
        }
    }
}

impl fmt::Display for Discarded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "records {} to {}", self.first_seq, self.last_seq)?;
        match self.since.zip(self.until) {
            Some((since, until)) => write!(f, " ({} to {})", rfc3339(since), rfc3339(until)),
            None => Ok(()),
        }
    }
}

impl AuditLog {
    /// Deletes the expired segments that wait for an archive: those that end by record `through`, or else as many as the
    /// disk needs. The loss is recorded first. If the log cannot be written, it is the next record.
    pub async fn discard(&self, through: Option<u64>, request_id: String) -> io::Result<Option<Discarded>> {
        let (reply, receiver) = oneshot::channel();
        let job = Job::Control(Control::Discard { through, request_id, reply });
        drop(self.queue.put(job).map_err(io::Error::other)?);
        tokio::time::timeout(DISCARD_WAIT_MAX, receiver).await?.map_err(io::Error::other)?
    }

    /// Returns the span of all that was discarded since the log was opened, or before and not [reported](AuditLog::mark_reported).
    #[must_use]
    pub fn discarded(&self) -> Option<Discarded> {
        *self.shared.discarded.lock()
    }
}

/// Describes the discards that the log at `active` has recorded, oldest first. Performs blocking I/O.
pub fn find_discards(active: &Path) -> io::Result<Vec<String>> {
    let mut filter =
        Query { actor: Some(OWN_ACTOR.to_owned()), actions: vec![Action::AuditDiscard], ..Query::default() };
    let mut found = Vec::new();
    loop {
        let page = query(active, &filter)?;
        found.extend(page.records.into_iter().filter_map(|record| record.name));
        filter.before = page.next_before;
        if filter.before.is_none() {
            found.reverse();
            return Ok(found);
        }
    }
}
