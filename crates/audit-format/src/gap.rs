//! Why the nodes' logs may lack records of a period.

use std::fmt;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::time::{Seconds, Timestamp};

/// A log can continue for this long after its last anchored head.
pub const ANCHOR_INTERVAL_MAX: Seconds = Seconds::new(86_400);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogGap {
    /// The node has deleted its records from before `since`.
    Trimmed {
        node: u64,
        since: Timestamp,
    },
    Lost {
        node: u64,
        last_anchored_at: Timestamp,
    },
    /// When another cluster's backup was restored.
    Restored(Timestamp),
    Unanswered(u64),
    /// The first records that are damaged, deleted or replaced. Later ones may be too.
    Damaged {
        node: u64,
        first: u64,
        last: u64,
    },
    /// The node has records that this release cannot parse.
    Unreadable(u64),
    /// Reading stopped at a limit of time or memory.
    Unfinished,
}

impl LogGap {
    /// Whether records of this time or later may be missing.
    #[must_use]
    pub fn reaches(self, time: Timestamp) -> bool {
        match self {
            LogGap::Trimmed { since: until, .. } | LogGap::Restored(until) => until >= time,
            LogGap::Lost { last_anchored_at, .. } => last_anchored_at.plus(ANCHOR_INTERVAL_MAX) >= time,
            LogGap::Unanswered(_) | LogGap::Damaged { .. } | LogGap::Unreadable(_) | LogGap::Unfinished => {
                true
            }
        }
    }
}

impl fmt::Display for LogGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |at| format!("{:.19}Z", rfc3339(at));
        match *self {
            LogGap::Trimmed { node, since } => {
                write!(f, "the log of node {node} reaches back only to {}", time(since))
            }
            LogGap::Lost { node, last_anchored_at } => {
                let until = time(last_anchored_at);
                write!(f, "a log that node {node} wrote until about {until} is no longer in the cluster")
            }
            LogGap::Restored(at) => write!(
                f,
                "another cluster's backup was restored at {}; that cluster's logs were not searched",
                time(at)
            ),
            LogGap::Unanswered(node) => write!(f, "node {node} did not answer, so its log was not read"),
            LogGap::Damaged { node, first, last } => write!(
                f,
                "records {first} to {last} of node {node} are damaged or were deleted; run `audit verify` there"
            ),
            LogGap::Unreadable(node) => {
                write!(f, "node {node} has records of a newer release; finish the upgrade")
            }
            LogGap::Unfinished => {
                f.write_str("the logs have too many records to read at once; choose a shorter period")
            }
        }
    }
}
