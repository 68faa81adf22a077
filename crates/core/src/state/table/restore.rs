//! State of the running restore and the last completed one.

use minicbor::{Decode, Encode};

use super::{Tag, key};
use crate::name::{SecretName, TokenName};
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::Timestamp;

const RESTORE: &[u8] = b"restore";

/// Random ID of a restore.
pub type RestoreId = [u8; 16];

/// Replicated restore state. The inactive slot holds staged data during [`Restore::staging`], obsolete data during
/// [`Restore::sweeping`], and is otherwise empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Restore {
    #[n(0)]
    pub staging: Option<Staging>,
    /// Whether replaced data or rows from an aborted restore still need to be removed.
    #[n(1)]
    pub sweeping: bool,
    /// The last completed restore.
    #[n(2)]
    pub last: Option<EndedRestore>,
}

/// A restore in progress.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Staging {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub id: RestoreId,
    /// Restricts the restore to secrets with this name prefix. `None` restores everything.
    #[n(1)]
    pub prefix: Option<String>,
    /// Whether tokens revoked since the backup become valid again.
    #[n(2)]
    pub revive_tokens: bool,
    /// Number of chunks staged so far.
    #[n(3)]
    pub chunks: u64,
    /// When the latest chunk was staged, or the start time if there is none yet.
    #[n(4)]
    pub last_chunk_at: Timestamp,
    /// `Some(true)` if `prefix` is a whole name, which selects no longer one. Requires feature level 18.
    #[n(5)]
    pub is_exact: Option<bool>,
}

/// Whether a partial restore replaces the secret with this name. A deleted secret counts under its former name.
#[must_use]
pub fn selects(prefix: &str, is_exact: bool, name: &SecretName) -> bool {
    name.as_qualified().strip_prefix(prefix).is_some_and(|rest| !is_exact || rest.is_empty())
}

/// A completed restore.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EndedRestore {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub id: RestoreId,
    #[n(1)]
    pub at: Timestamp,
    /// The token that requested the restore.
    #[n(2)]
    pub by: TokenName,
}

/// Returns the restore state, or the default if no restore has been started.
pub fn get(rows: &dyn Rows) -> Result<Restore, StateFault> {
    Ok(row::get(rows, &key(Tag::Meta, &[RESTORE]))?.unwrap_or_default())
}

pub(crate) fn put(rows: &mut dyn RowsMut, restore: &Restore) -> Result<(), StateFault> {
    row::put(rows, &key(Tag::Meta, &[RESTORE]), restore)
}
