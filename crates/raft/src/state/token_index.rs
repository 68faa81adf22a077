//! Keeps the index of service tokens in step with the rows.
//!
//! It follows the changed rows of each batch, whichever commands changed them, before the batch becomes visible.

use std::sync::Arc;

use hyperion_vault_core::state::token_index::TokenIndex;
use hyperion_vault_core::state::{ChangedRow, Rows};
use parking_lot::Mutex;

use super::changes::Revision;
use super::view::StateView;

/// The index of one slot, shared by all views until a restore or a snapshot replaces the rows.
pub(super) struct SharedTokenIndex(Mutex<Option<Current>>);

struct Current {
    /// Copied on write while a search reads it.
    index: Arc<TokenIndex>,
    /// Since this revision, tokens have only been added.
    since: Revision,
}

impl SharedTokenIndex {
    /// If the rows cannot be read, there is no index. Searches then scan the table, and report the fault.
    pub(super) fn build(view: &StateView) -> Arc<SharedTokenIndex> {
        let built = TokenIndex::build(view)
            .inspect_err(|error| tracing::warn!(%error, "cannot index the service tokens"));
        let since = Revision::after(view.applied());
        let current = built.ok().map(|index| Current { index: Arc::new(index), since });
        Arc::new(SharedTokenIndex(Mutex::new(current)))
    }

    /// Returns `None` if the index could lack a token of this revision.
    pub(super) fn as_of(&self, revision: Revision) -> Option<Arc<TokenIndex>> {
        let current = self.0.lock();
        current.as_ref().filter(|current| current.since <= revision).map(|current| Arc::clone(&current.index))
    }

    /// Follows the change of a physical row by the batch that leads from `before` to `revision`.
    pub(super) fn follow(&self, before: &StateView, (key, new): &ChangedRow, revision: Revision) {
        let key = before.slot().stored_key(key);
        let old = before.get(&key);
        let mut shared = self.0.lock();
        match (shared.as_mut(), old) {
            (Some(current), Ok(old)) => {
                if Arc::make_mut(&mut current.index).update(&key, old.as_deref(), new.as_deref()) {
                    current.since = revision;
                }
            }
            _ => *shared = None,
        }
    }
}
