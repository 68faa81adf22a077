//! The storage interface: an ordered map of byte keys to byte values.

use std::sync::Arc;

use super::feature_level::UnsupportedLevel;
use super::row::CorruptRow;
use super::sealed::RowKeys;
use super::table_revisions::TableRevisions;
use super::token_index::TokenIndex;

/// A storage failure. Fatal to the node, because its state can no longer be trusted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("storage: {0}")]
pub struct StorageFault(pub String);

/// An internal failure to read or update the state. Never caused by invalid client input.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StateFault {
    #[error(transparent)]
    Storage(#[from] StorageFault),
    #[error(transparent)]
    Corrupt(#[from] CorruptRow),
    #[error(transparent)]
    Unsupported(#[from] UnsupportedLevel),
}

/// Read access to rows in lexicographic key order.
pub trait Rows {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault>;

    /// Returns up to `limit` rows in `from..to`, in ascending order. If `to` is `None`, the range has no upper bound.
    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault>;

    /// The keys with which tables open the [sealed](super::sealed) records that they read.
    fn row_keys(&self) -> Option<&dyn RowKeys> {
        None
    }

    /// When each table last changed. Only a view of the stored state knows, and wrappers must not pass it on.
    fn table_revisions(&self) -> Option<&TableRevisions> {
        None
    }

    /// The shared rows to which these only add keys. Caches recognize a state by their address.
    fn without_keys(&self) -> Option<&Arc<dyn Rows + Send + Sync>> {
        None
    }

    /// An index that has every service token of these rows, and possibly later ones.
    fn token_index(&self) -> Option<Arc<TokenIndex>> {
        None
    }
}

/// A key and its value, as bytes.
pub type RawRow = (Vec<u8>, Vec<u8>);

/// Write access to rows. Writes are part of the caller's transaction.
pub trait RowsMut: Rows {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageFault>;

    /// Removes a row if it exists.
    fn remove(&mut self, key: &[u8]) -> Result<(), StorageFault>;
}
