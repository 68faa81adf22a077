//! Shared read access to the state file as of one flush.
//!
//! Frequently read rows are cached until the next flush, to avoid B-tree lookups.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};

use hyperion_vault_core::state::table::is_frequently_read;
use hyperion_vault_core::state::{RawRow, StorageFault};
use redb::{ReadOnlyTable, ReadableTableMetadata};

use super::health::StateHealth;
use super::rows;
use crate::encoding::verify_row;
use crate::fault::Fault;

/// Cache capacity. Once it is full, further rows are not cached.
const CACHE_BYTES_MAX: usize = 1024 * 1024;
/// Absent rows have their own capacity, because clients can request arbitrary keys.
const ABSENT_BYTES_MAX: usize = 16 * 1024;

/// Counts the users of one state file, so that a replaced file stays open until its last view is dropped.
pub(super) type FileUsers = Arc<()>;

pub(super) struct FileRows {
    /// Keeps one read transaction open.
    table: ReadOnlyTable<&'static [u8], &'static [u8]>,
    cache: RwLock<RowCache>,
    _file: FileUsers,
    health: Arc<StateHealth>,
}

#[derive(Default)]
struct RowCache {
    /// `None` marks an absent row, such as a setting that has its default.
    rows: HashMap<Vec<u8>, Option<Vec<u8>>>,
    bytes: usize,
    absent_bytes: usize,
}

impl FileRows {
    pub(super) fn new(
        table: ReadOnlyTable<&'static [u8], &'static [u8]>,
        health: Arc<StateHealth>,
        file: FileUsers,
    ) -> FileRows {
        FileRows { table, cache: RwLock::default(), _file: file, health }
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        if !is_frequently_read(key) {
            return self.read(key);
        }
        if let Some(cached) = self.cache.read().unwrap_or_else(PoisonError::into_inner).rows.get(key) {
            return Ok(cached.clone());
        }
        let found = self.read(key)?;
        self.cache.write().unwrap_or_else(PoisonError::into_inner).add(key, found.as_deref());
        Ok(found)
    }

    fn read(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        Ok(rows::get(&self.table, key)?.inspect(|value| self.health.observe(key, value)))
    }

    pub(super) fn scan(
        &self,
        from: &[u8],
        to: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<RawRow>, StorageFault> {
        let found = rows::scan(&self.table, from, to, limit)?;
        found.iter().for_each(|(key, value)| self.health.observe(key, value));
        Ok(found)
    }

    /// Visits all rows in order. Fails if one is damaged, misplaced or missing, so damage is never copied.
    pub(super) fn for_each<E: From<Fault>>(
        &self,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut count, mut previous) = (0_u64, Vec::new());
        for row in self.table.range::<&[u8]>(..).map_err(Fault::state)? {
            let (key, value) = row.map_err(Fault::state)?;
            let (key, value) = (key.value(), value.value());
            verify_row(key, value).map_err(|row| Fault::State(row.to_string()))?;
            if previous.as_slice() >= key {
                return Err(Fault::State("rows are out of order".to_owned()).into());
            }
            key.clone_into(&mut previous);
            count = count.saturating_add(1);
            visit(key, value)?;
        }
        if count != self.table.len().map_err(Fault::state)? {
            return Err(Fault::State("rows are missing".to_owned()).into());
        }
        Ok(())
    }
}

impl RowCache {
    fn add(&mut self, key: &[u8], value: Option<&[u8]>) {
        let (used, capacity) = match value {
            Some(_) => (&mut self.bytes, CACHE_BYTES_MAX),
            None => (&mut self.absent_bytes, ABSENT_BYTES_MAX),
        };
        let bytes = used.saturating_add(key.len()).saturating_add(value.map_or(0, <[u8]>::len));
        if bytes <= capacity {
            *used = bytes;
            self.rows.insert(key.to_vec(), value.map(<[u8]>::to_vec));
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn cache_respects_capacity() {
        let mut cache = RowCache::default();
        for number in 0..200_u8 {
            cache.add(&[number], Some(&[0; 10_000]));
        }
        assert_eq!(cache.rows.len(), CACHE_BYTES_MAX / 10_001);
        cache.add(b"a", Some(b"b"));
        assert!(cache.bytes <= CACHE_BYTES_MAX && cache.rows.contains_key(b"a".as_slice()));
    }

    #[test]
    fn absent_rows_do_not_displace_stored_ones() {
        let mut cache = RowCache::default();
        for number in 0..=u8::MAX {
            cache.add(&[number; 8_192], None);
        }
        assert_eq!(cache.rows.len(), ABSENT_BYTES_MAX / 8_192);
        cache.add(b"a", Some(&vec![0; CACHE_BYTES_MAX - 1]));
        assert!(cache.rows.contains_key(b"a".as_slice()));
    }
}
