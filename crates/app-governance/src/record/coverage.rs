//! For which times the record is complete. Missing evidence must never read as "nobody".

use std::collections::BTreeSet;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::state::table::audit_heads::{self, AnchoredHead};
use hyperion_vault_core::state::table::facts;
use hyperion_vault_core::time::{Seconds, Timestamp};
use minicbor::{Decode, Encode};

use super::AccessRecord;
use super::row::{Ledger, Progress, Row};
use super::store::{Store, Table};

/// A log can continue for this long after its last anchored head.
const ANCHOR_INTERVAL_MAX: Seconds = Seconds::new(86_400);
const NO_RECORD: &str =
    "the access record starts once every node runs this version; finish the upgrade and try again";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum GapCause {
    /// This node's audit records were deleted or damaged before it had folded them.
    #[n(0)]
    Expired(#[n(0)] u64),
    /// This node was removed or lost its log.
    #[n(1)]
    LostLog(#[n(0)] u64),
    /// This node found rows of the record that it could not read.
    #[n(2)]
    Damaged(#[n(0)] u64),
    /// Another cluster's backup was restored, and lacks what happened there in this time.
    #[n(3)]
    OtherCluster,
}

/// A time from which requests may be missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Gap {
    #[n(0)]
    pub until: Timestamp,
    #[n(1)]
    pub from: Timestamp,
    #[n(2)]
    pub cause: GapCause,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage {
    /// When the oldest cluster in the record was created, or `None` if there is no record yet.
    pub since: Option<Timestamp>,
    pub gaps: Vec<Gap>,
    /// The nodes whose latest requests may be missing.
    pub unreachable: BTreeSet<u64>,
}

impl Coverage {
    /// Whether the record has every request from `since` until now.
    #[must_use]
    pub fn covers(&self, since: Timestamp) -> bool {
        self.unreachable.is_empty() && self.complete_since().is_some_and(|start| start <= since)
    }

    /// The end of the last gap, or the start of the record.
    #[must_use]
    pub fn complete_since(&self) -> Option<Timestamp> {
        self.since.map(|since| self.gaps.iter().map(|gap| gap.until).fold(since, Timestamp::max))
    }

    /// The nodes that were removed or lost their log, with requests from after `since`.
    #[must_use]
    pub fn lost_nodes(&self, since: Timestamp) -> Vec<u64> {
        let nodes = self.gaps.iter().filter(|gap| gap.until >= since).filter_map(|gap| match gap.cause {
            GapCause::LostLog(node) => Some(node),
            GapCause::Expired(_) | GapCause::Damaged(_) | GapCause::OtherCluster => None,
        });
        Vec::from_iter(BTreeSet::from_iter(nodes))
    }

    /// Says what is missing after `since`, except for the unreachable and the lost nodes, and since when nothing is.
    #[must_use]
    pub fn doubts(&self, since: Option<Timestamp>) -> Vec<String> {
        let Some(complete) = self.complete_since() else { return vec![NO_RECORD.to_owned()] };
        let gaps: Vec<_> = self.gaps.iter().filter(|gap| gap.until >= since.unwrap_or_default()).collect();
        let mut doubts: Vec<_> = gaps.iter().filter_map(|gap| gap.describe()).collect();
        if !gaps.is_empty() || since.is_some_and(|since| Timestamp::EPOCH < since && since < complete) {
            doubts.push(format!("the access record is complete only since {}", rfc3339(complete)));
        }
        doubts
    }
}

impl Gap {
    pub(super) fn new(from: Timestamp, until: Timestamp, cause: GapCause) -> Gap {
        Gap { from: from.min(until), until, cause }
    }

    /// For a log that was lost before any of it was folded.
    pub(super) fn of_trail(last: &AnchoredHead, ended_by: Timestamp) -> Gap {
        let until = last.at.plus(ANCHOR_INTERVAL_MAX).min(ended_by);
        Gap::new(Timestamp::EPOCH, until, GapCause::LostLog(last.node_id))
    }

    pub(super) fn row(self) -> Row {
        Row::Ledger(Ledger { gaps: vec![self], ..Ledger::default() })
    }

    fn describe(&self) -> Option<String> {
        let period = match self.from == Timestamp::EPOCH {
            true => format!("before {}", rfc3339(self.until)),
            false => format!("between {} and {}", rfc3339(self.from), rfc3339(self.until)),
        };
        Some(match self.cause {
            GapCause::LostLog(_) => return None,
            GapCause::Expired(node) => format!(
                "node {node} no longer had all its audit records from {period}; search your copy of that log"
            ),
            GapCause::Damaged(_) => {
                format!("parts of the access record from {period} were damaged; search the audit logs")
            }
            GapCause::OtherCluster => format!(
                "the restored backup lacks the requests {period}; search the logs of the cluster that the backup came from"
            ),
        })
    }
}

impl AccessRecord {
    /// Returns when another cluster's backup was last restored.
    pub fn last_foreign_restore(&self) -> Result<Option<Timestamp>, AppError> {
        let gaps = self.store()?.ledger()?.gaps;
        Ok(gaps.iter().filter(|gap| gap.cause == GapCause::OtherCluster).map(|gap| gap.until).max())
    }

    pub(super) fn coverage(&self, store: &Store, unreachable: BTreeSet<u64>) -> Result<Coverage, AppError> {
        let Ledger { since, mut gaps, .. } = store.ledger()?;
        gaps.extend(self.removed_nodes(store)?.into_iter().map(|(_, gap)| gap));
        let damaged = GapCause::Damaged(self.parts.peers.own_id());
        gaps.extend(facts::salvaged_at(&*store.view)?.map(|at| Gap::new(Timestamp::EPOCH, at, damaged)));
        Ok(Coverage { since, gaps, unreachable })
    }

    /// Stores the gaps that removed nodes have left, which would otherwise last until the present.
    pub(crate) async fn close_gaps(&self) -> Result<(), AppError> {
        let removed = self.removed_nodes(&self.store()?)?;
        for (node, gap) in removed {
            self.merge(vec![gap.row()]).await?;
            self.merge(vec![Row::Progress(Progress { is_final: true, ..Progress::start(node, gap.until) })])
                .await?;
        }
        Ok(())
    }

    fn removed_nodes(&self, store: &Store) -> Result<Vec<(u64, Gap)>, AppError> {
        let mut settled = BTreeSet::from_iter(self.parts.peers.others());
        settled.insert(self.parts.peers.own_id());
        let mut removed = Vec::new();
        for row in store.all(&store.id(Table::Progress))? {
            if let Row::Progress(Progress { node, at, is_final, .. }) = row
                && settled.insert(node)
                && !is_final
            {
                removed.push((node, Gap::new(at, store.now, GapCause::LostLog(node))));
            }
        }
        for node in audit_heads::nodes(&*store.view)?.into_iter().filter(|node| !settled.contains(node)) {
            let last = audit_heads::newest(&*store.view, node)?;
            removed.extend(last.map(|last| (node, Gap::of_trail(&last, store.now))));
        }
        Ok(removed)
    }
}
