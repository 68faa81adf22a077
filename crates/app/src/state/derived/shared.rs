//! The reads of roles, groups and mounts that several cached values have in common.
//!
//! A member of a group with a thousand roles depends on a thousand rows. The members' tokens share one copy of those reads,
//! which is repeated only after a command that may have changed a setting, and not after every write.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use hyperion_vault_core::state::StateFault;
use hyperion_vault_core::state::table::{changes_only_with_settings, meta};

use super::recording::{Read, are_repeated_by};
use crate::ports::View;

/// Fewer reads are quick to repeat.
const SHARED_BYTES_MIN: usize = 4 * 1024;
/// Enough for over a hundred different ACLs of a thousand roles each.
const POOL_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The revision of a cluster whose feature level does not count changes of settings.
const NO_REVISION: u64 = 0;

pub(super) struct SharedReads {
    reads: Vec<Read>,
    bytes: usize,
    /// The last settings revision at which the reads were confirmed.
    confirmed: AtomicU64,
}

impl SharedReads {
    /// Takes the reads that can be shared out of `all`, if they are enough to be worth it.
    pub(super) fn take_from(all: &mut Vec<Read>) -> Option<SharedReads> {
        let is_shared =
            |read: &Read| matches!(read, Read::Get { key, .. } if changes_only_with_settings(key));
        let bytes = all.iter().filter(|read| is_shared(read)).map(Read::bytes).sum();
        if bytes < SHARED_BYTES_MIN {
            return None;
        }
        let reads = all.extract_if(.., |read| is_shared(read)).collect();
        all.shrink_to_fit();
        Some(SharedReads { reads, bytes, confirmed: AtomicU64::new(NO_REVISION) })
    }

    pub(super) fn hold_in(&self, view: &View) -> Result<bool, StateFault> {
        // Only the replica's own views have stored rows. A recording must see every read, because its value inherits them.
        let revision =
            view.without_keys().map_or(Ok(NO_REVISION), |rows| meta::settings_revision(&**rows))?;
        if revision == NO_REVISION {
            return Ok(are_repeated_by(&self.reads, &**view)?);
        }
        if self.confirmed.load(Ordering::Relaxed) != revision {
            if !are_repeated_by(&self.reads, &**view)? {
                return Ok(false);
            }
            self.confirmed.store(revision, Ordering::Relaxed);
        }
        Ok(true)
    }
}

/// The shared reads of one cache, by the address of what was computed from them. Each such result is therefore counted.
#[derive(Default)]
pub(super) struct Pool {
    by_address: HashMap<usize, Vec<Weak<SharedReads>>>,
    /// Includes the reads that no entry uses any more.
    bytes: usize,
}

impl Pool {
    pub(super) fn is_full(&self) -> bool {
        self.bytes > POOL_BYTES_MAX
    }

    pub(super) fn share(&mut self, address: usize, new: SharedReads) -> Arc<SharedReads> {
        let known = self.by_address.entry(address).or_default();
        if let Some(same) = known.iter().filter_map(Weak::upgrade).find(|each| each.reads == new.reads) {
            return same;
        }
        self.bytes += new.bytes;
        let new = Arc::new(new);
        known.push(Arc::downgrade(&new));
        new
    }
}
