//! A cache of values that are computed from rows, such as a verified token.
//!
//! An entry keeps every read that produced its value, including reads that found nothing. It is used with another view
//! only if all those reads return the same bytes there. No code has to invalidate entries, so no change can be missed.
//! A read is not repeated if the state store knows that nothing in its table has changed.

mod recording;
mod shared;
#[cfg(test)]
mod tests;

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use hyperion_vault_core::mount::enclosing_paths;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::{Rows, StateFault, TableRevisions};
use parking_lot::{Mutex, RwLock};

pub(crate) use self::recording::Recording;
use self::recording::{Read, are_repeated_by};
use self::shared::{Pool, SharedReads};
use crate::error::AppError;
use crate::ports::View;
use crate::state::weak_view::WeakView;

/// Enough for several hundred small records.
const DEFAULT_BYTES_MAX: usize = 1024 * 1024;
/// Estimated memory per entry, excluding its rows.
const ENTRY_OVERHEAD_BYTES: usize = 512;

/// A value must depend on nothing but its key and the recorded reads. In particular, it must not depend on the time.
pub(crate) struct DerivedCache<K, V> {
    entries: RwLock<Entries<K, V>>,
    /// The cache is cleared when its entries have recorded this much. A value takes about as much again.
    bytes_max: usize,
    entry_overhead_bytes: usize,
    shared_part: Option<fn(&V) -> usize>,
}

struct Entries<K, V> {
    by_key: HashMap<K, Arc<Entry<V>>>,
    bytes: usize,
    pool: Pool,
}

impl<K, V> Default for Entries<K, V> {
    fn default() -> Entries<K, V> {
        Entries { by_key: HashMap::new(), bytes: 0, pool: Pool::default() }
    }
}

struct Entry<V> {
    value: Arc<V>,
    reads: Vec<Read>,
    shared: Option<Arc<SharedReads>>,
    bytes: usize,
    confirmed: Mutex<Confirmed>,
}

/// The last view in which an entry's reads were confirmed.
struct Confirmed {
    view: WeakView,
    revision: Option<u64>,
}

impl Confirmed {
    fn in_view(view: &View) -> Confirmed {
        Confirmed { view: WeakView::of(view), revision: table_revisions(view).map(TableRevisions::current) }
    }
}

/// A recording has none. It must see every read, because its value inherits them.
fn table_revisions(view: &View) -> Option<&TableRevisions> {
    view.without_keys()?.table_revisions()
}

impl<K: Eq + Hash, V> DerivedCache<K, V> {
    pub(crate) fn new(bytes_max: usize) -> DerivedCache<K, V> {
        let entries = RwLock::default();
        DerivedCache { entries, bytes_max, entry_overhead_bytes: ENTRY_OVERHEAD_BYTES, shared_part: None }
    }

    /// For one entry, whose rows have limits of their own. If it did not fit, every use would derive it again.
    pub(crate) fn unbounded() -> DerivedCache<K, V> {
        DerivedCache::new(usize::MAX / 2)
    }

    /// For values that can depend on many roles. `address` locates the part that is computed from those, such as an ACL.
    pub(crate) fn with_shared_part(self, address: fn(&V) -> usize) -> DerivedCache<K, V> {
        DerivedCache { shared_part: Some(address), ..self }
    }

    /// For values that are large even if their rows are not.
    pub(crate) fn with_entry_overhead(self, entry_overhead_bytes: usize) -> DerivedCache<K, V> {
        DerivedCache { entry_overhead_bytes, ..self }
    }

    /// Returns the cached value if computing it from `view` would give the same result.
    pub(crate) fn get<Q>(&self, key: &Q, view: &View) -> Result<Option<Arc<V>>, StateFault>
    where
        K: Borrow<Q>,
        Q: Eq + Hash + ?Sized,
    {
        let entry = self.entries.read().by_key.get(key).cloned();
        let Some(entry) = entry else { return Ok(None) };
        Ok(entry.holds_in(view)?.then(|| Arc::clone(&entry.value)))
    }

    /// Returns the cached value, or caches the one that `derive` computes. An error is not cached.
    pub(crate) fn get_or_derive(
        &self,
        key: K,
        view: &View,
        derive: impl FnOnce(&View) -> Result<V, AppError>,
    ) -> Result<Arc<V>, AppError> {
        if let Some(cached) = self.get(&key, view)? {
            return Ok(cached);
        }
        let recording = Recording::of(view);
        let value = Arc::new(derive(&recording.view())?);
        self.insert(key, Arc::clone(&value), recording);
        Ok(value)
    }

    /// Caches a value that was computed from the view of `recording`.
    pub(crate) fn insert(&self, key: K, value: Arc<V>, recording: Recording) {
        // Every value also depends on this row: the same bytes are no longer authentic once their key is retired.
        let Ok(_) = meta::integrity_key(&*recording.view()) else { return };
        let Some((view, mut reads)) = recording.finish() else { return };
        let shared =
            self.shared_part.and_then(|address| Some((address(&value), SharedReads::take_from(&mut reads)?)));
        let bytes = self.entry_overhead_bytes + reads.iter().map(Read::bytes).sum::<usize>();
        if bytes > self.bytes_max {
            return;
        }
        let mut entries = self.entries.write();
        if let Some(replaced) = entries.by_key.remove(&key) {
            entries.bytes -= replaced.bytes;
        }
        let is_full = entries.bytes + bytes > self.bytes_max || entries.pool.is_full();
        let evicted = is_full.then(|| std::mem::take(&mut *entries));
        let shared = shared.map(|(address, reads)| entries.pool.share(address, reads));
        let entry = Entry { value, reads, shared, bytes, confirmed: Mutex::new(Confirmed::in_view(&view)) };
        entries.bytes += bytes;
        entries.by_key.insert(key, Arc::new(entry));
        // Free the evicted entries without blocking lookups.
        drop(entries);
        drop(evicted);
    }

    pub(crate) fn evict(&self, is_obsolete: impl Fn(&K) -> bool) {
        let mut entries = self.entries.write();
        let evicted = Vec::from_iter(entries.by_key.extract_if(|key, _| is_obsolete(key)));
        entries.bytes -= evicted.iter().map(|(_, entry)| entry.bytes).sum::<usize>();
        // Free the evicted entries without blocking lookups.
        drop(entries);
    }
}

impl<K: Eq + Hash, V: Clone> DerivedCache<K, V> {
    /// Returns the record that `find` opens and verifies. A missing record is not cached, so guesses evict nothing.
    pub(crate) fn record<E: From<StateFault>>(
        &self,
        key: K,
        view: &View,
        find: impl FnOnce(&dyn Rows) -> Result<Option<V>, E>,
    ) -> Result<Option<V>, E> {
        if let Some(cached) = self.get(&key, view)? {
            return Ok(Some(V::clone(&cached)));
        }
        let recording = Recording::of(view);
        let Some(found) = find(&*recording.view())? else { return Ok(None) };
        self.insert(key, Arc::new(found.clone()), recording);
        Ok(Some(found))
    }
}

impl<K: Eq + Hash, V> Default for DerivedCache<K, V> {
    fn default() -> DerivedCache<K, V> {
        DerivedCache::new(DEFAULT_BYTES_MAX)
    }
}

impl<V: Clone> DerivedCache<String, V> {
    /// Returns the mount at or above `path`. `find` returns a mount with its own path, and must read the same rows for
    /// every path below it.
    pub(crate) fn mount_containing(
        &self,
        path: &str,
        view: &View,
        find: impl FnOnce(&dyn Rows) -> Result<Option<(String, V)>, AppError>,
    ) -> Result<Option<V>, AppError> {
        for enclosing in enclosing_paths(path) {
            if let Some(cached) = self.get(enclosing, view)? {
                return Ok(Some(V::clone(&cached)));
            }
        }
        let recording = Recording::of(view);
        let Some((mount_path, mount)) = find(&*recording.view())? else { return Ok(None) };
        self.insert(mount_path, Arc::new(mount.clone()), recording);
        Ok(Some(mount))
    }
}

impl<V> Entry<V> {
    fn holds_in(&self, view: &View) -> Result<bool, StateFault> {
        let known = match &*self.confirmed.lock() {
            confirmed if confirmed.view.is(view) => return Ok(true),
            confirmed => confirmed.revision.zip(table_revisions(view)),
        };
        let may_differ =
            |read: &&Read| known.is_none_or(|(revision, tables)| !read.is_unchanged_since(revision, tables));
        if !are_repeated_by(self.reads.iter().filter(may_differ), &**view)? {
            return Ok(false);
        }
        if let Some(shared) = &self.shared
            && !shared.hold_in(view)?
        {
            return Ok(false);
        }
        *self.confirmed.lock() = Confirmed::in_view(view);
        Ok(true)
    }
}
