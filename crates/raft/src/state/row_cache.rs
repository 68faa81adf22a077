//! Caches the lookups in the state file as of one flush, whose rows never change.
//!
//! Most requests read the same few rows for access control, and a write reads its own several times.

use std::collections::HashMap;
use std::sync::{PoisonError, RwLock};

use foldhash::fast::RandomState;

/// The cache starts again when it is full, so rows that are read only once can't keep others out.
const BYTES_MAX: usize = 4 * 1024 * 1024;
/// Copying a larger row costs more than finding it.
const ROW_BYTES_MAX: usize = 16 * 1024;
/// Estimated memory per row, excluding its key and value.
const ROW_OVERHEAD_BYTES: usize = 128;

#[derive(Default)]
pub(super) struct RowCache(RwLock<Entries>);

#[derive(Default)]
struct Entries {
    rows: HashMap<Vec<u8>, Option<Vec<u8>>, RandomState>,
    bytes: usize,
}

impl RowCache {
    /// Returns `Some(None)` for a row that is known to be absent, such as a setting that has its default.
    pub(super) fn get(&self, key: &[u8]) -> Option<Option<Vec<u8>>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).rows.get(key).cloned()
    }

    pub(super) fn insert(&self, key: &[u8], value: Option<&[u8]>) {
        let bytes = ROW_OVERHEAD_BYTES.saturating_add(key.len()).saturating_add(value.map_or(0, <[u8]>::len));
        if bytes > ROW_BYTES_MAX {
            return;
        }
        // Caching a row is not worth making other readers wait.
        let Ok(mut entries) = self.0.try_write() else { return };
        let evicted =
            (entries.bytes.saturating_add(bytes) > BYTES_MAX).then(|| std::mem::take(&mut *entries));
        entries.bytes = entries.bytes.saturating_add(bytes);
        entries.rows.insert(key.to_vec(), value.map(<[u8]>::to_vec));
        // Free the evicted rows without blocking lookups.
        drop(entries);
        drop(evicted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_is_bounded_and_new_rows_always_fit() {
        for value in [None, Some(vec![0; 4_000])] {
            let (cache, keys) =
                (RowCache::default(), (0..2_000_u32).map(|key| key.to_be_bytes().repeat(1_000)));
            for key in keys.clone() {
                cache.insert(&key, value.as_deref());
                assert_eq!(cache.get(&key), Some(value.clone()));
            }
            let row_bytes = 4_000 + value.map_or(0, |value| value.len());
            assert!(keys.filter(|key| cache.get(key).is_some()).count() <= BYTES_MAX / row_bytes);
        }
    }

    #[test]
    fn large_row_is_not_cached() {
        let cache = RowCache::default();
        cache.insert(b"a", Some(&[0; ROW_BYTES_MAX]));
        assert_eq!(cache.get(b"a"), None);
    }
}
