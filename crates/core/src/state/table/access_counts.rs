//! Counts of policies, service tokens, cluster settings and secret IDs. The row is omitted when all counts are zero.

use minicbor::{Decode, Encode};

use super::{Tag, key};
use crate::state::{Rows, RowsMut, StateFault, row};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct AccessCounts {
    #[n(0)]
    pub policies: u64,
    /// Combined size of all policy documents.
    #[n(1)]
    pub policy_bytes: u64,
    /// Includes invalid tokens that have not been swept yet.
    #[n(2)]
    pub service_tokens: u64,
    #[n(3)]
    pub cluster_settings: u64,
    #[n(4)]
    pub secret_ids: u64,
}

pub fn get(rows: &dyn Rows) -> Result<AccessCounts, StateFault> {
    Ok(row::get(rows, &key(Tag::AccessCounts, &[]))?.unwrap_or_default())
}

/// Reads, changes and writes back the counts.
pub(crate) fn change(
    rows: &mut dyn RowsMut,
    change: impl FnOnce(&mut AccessCounts),
) -> Result<(), StateFault> {
    let mut counts = get(rows)?;
    change(&mut counts);
    if counts == AccessCounts::default() {
        return Ok(rows.remove(&key(Tag::AccessCounts, &[]))?);
    }
    row::put(rows, &key(Tag::AccessCounts, &[]), &counts)
}
