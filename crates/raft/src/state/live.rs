//! The current state: the last flush plus the changes in memory.

use std::sync::Arc;

use arc_swap::ArcSwap;
use hyperion_vault_core::state::{self, Overlay, Proposal, RowsMut, TableRevisions};

use super::changes::{Changes, Revision};
use super::file::DurableState;
use super::view::{StateView, StoredRows};
use crate::fault::Fault;
use crate::stats::StorageStats;
use crate::types::{
    AppliedProposal, EncodedProposal, Entry, EntryPayload, LogId, Response, StoredMembership,
};

pub(crate) struct LiveState {
    view: Arc<ArcSwap<StateView>>,
    durable: DurableState,
    /// Changes that the running flush is writing.
    flushing: Option<Arc<Changes>>,
    /// Changes applied since the last flush started.
    changes: Arc<Changes>,
    changes_bytes: usize,
    revisions: TableRevisions,
    stats: Arc<StorageStats>,
}

pub(super) struct FlushBatch {
    pub(super) changes: Arc<Changes>,
    pub(super) applied: Option<LogId>,
    pub(super) membership: StoredMembership,
}

impl LiveState {
    pub(crate) fn new(durable: DurableState, stats: Arc<StorageStats>) -> Result<LiveState, Fault> {
        let view = Arc::new(ArcSwap::from_pointee(durable.view()?.indexed(None)));
        let changes = Arc::default();
        let revisions = TableRevisions::starting_at(Revision::after(durable.applied).into());
        Ok(LiveState { view, durable, flushing: None, changes, changes_bytes: 0, revisions, stats })
    }

    /// The view that readers share; it is replaced after each batch.
    pub(crate) fn view(&self) -> Arc<ArcSwap<StateView>> {
        Arc::clone(&self.view)
    }

    pub(crate) fn applied(&self) -> Option<LogId> {
        self.view.load().applied()
    }

    pub(super) fn durable(&self) -> &DurableState {
        &self.durable
    }

    /// Size of the changes that are waiting for the next flush.
    pub(super) fn changes_bytes(&self) -> usize {
        self.changes_bytes
    }

    /// Applies entries atomically and publishes a new view.
    pub(crate) fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Response>, Fault> {
        let before = self.view.load_full();
        let mut applied = before.applied();
        let mut membership = before.membership().clone();
        let stored = before.stored();
        let mut rows = Overlay::over(&stored);
        let mut responses = Vec::with_capacity(entries.len());
        for entry in entries {
            if applied.is_some_and(|applied| applied.index >= entry.log_id.index) {
                return Err(apply_fault(entry, "already applied"));
            }
            responses.push(apply_entry(entry, &mut rows)?);
            if let EntryPayload::Membership(members) = &entry.payload {
                membership = StoredMembership::new(Some(entry.log_id), members.clone());
            }
            applied = Some(entry.log_id);
        }
        let revision = Revision::after(applied);
        self.revisions.advance(revision.into(), rows.changed_keys());
        let changed = Vec::from_iter(rows.into_changes());
        // The index reads the earlier rows, which it could not do while the changes are being added.
        changed.iter().for_each(|row| before.index_change(row, revision));
        let bytes = self.changes.add(revision, changed);
        self.changes_bytes = self.changes_bytes.saturating_add(bytes);
        self.stats.unflushed_bytes.set(self.stats.unflushed_bytes.get().saturating_add(bytes as u64));
        self.stats.batches_applied.increment();
        self.stats.entries_applied.add(entries.len() as u64);
        self.publish(applied, membership, Some(&before))?;
        Ok(responses)
    }

    /// Returns the changes to flush. They stay readable from memory until [`LiveState::complete_flush`].
    pub(super) fn begin_flush(&mut self) -> FlushBatch {
        let changes = std::mem::take(&mut self.changes);
        self.changes_bytes = 0;
        self.flushing = Some(Arc::clone(&changes));
        let view = self.view.load();
        FlushBatch { changes, applied: view.applied(), membership: view.membership().clone() }
    }

    /// Switches to the flushed file and drops the changes that it now contains.
    pub(super) fn complete_flush(&mut self, durable: DurableState) -> Result<(), Fault> {
        (self.durable, self.flushing) = (durable, None);
        self.stats.unflushed_bytes.set(self.changes_bytes as u64);
        let view = self.view.load_full();
        self.publish(view.applied(), view.membership().clone(), Some(&view))
    }

    /// Switches to an installed snapshot and drops all changes in memory.
    pub(super) fn reset(&mut self, durable: DurableState) -> Result<(), Fault> {
        let applied = durable.applied;
        let membership = durable.membership.clone();
        (self.durable, self.flushing) = (durable, None);
        (self.changes, self.changes_bytes) = (Arc::default(), 0);
        self.stats.unflushed_bytes.set(0);
        self.publish(applied, membership, None)
    }

    /// Releases the file. Subsequent reads fail.
    pub(super) fn close(self) {
        let closed = self.view.load().closed();
        self.view.store(Arc::new(closed));
    }

    fn publish(
        &mut self,
        applied: Option<LogId>,
        membership: StoredMembership,
        previous: Option<&StateView>,
    ) -> Result<(), Fault> {
        let changes = self.flushing.iter().chain([&self.changes]).cloned().collect();
        let rows = StoredRows { table: Some(Arc::clone(&self.durable.table)), changes };
        let view = StateView::new(rows, applied, membership)?.indexed(previous);
        // A snapshot or a restore replaces tables without a change to each of their rows.
        if previous.is_none_or(|previous| previous.slot() != view.slot()) {
            self.revisions = TableRevisions::starting_at(Revision::after(applied).into());
        }
        self.view.store(Arc::new(view.with_revisions(&self.revisions)));
        self.stats.views_published.increment();
        Ok(())
    }
}

fn apply_entry(entry: &Entry, rows: &mut impl RowsMut) -> Result<Response, Fault> {
    let proposal = match &entry.payload {
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
        EntryPayload::Normal(EncodedProposal(bytes)) => {
            let proposal = Proposal::decode(bytes).map_err(|error| apply_fault(entry, error))?;
            let outcome = state::apply(&proposal, rows).map_err(|error| apply_fault(entry, error))?;
            Some(AppliedProposal { origin: proposal.origin, outcome })
        }
    };
    Ok(Response { log_index: entry.log_id.index, proposal })
}

fn apply_fault(entry: &Entry, reason: impl ToString) -> Fault {
    Fault::Apply { index: entry.log_id.index, reason: reason.to_string() }
}
