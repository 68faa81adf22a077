//! Counts of entities and groups. The row is omitted when all counts are zero.

use minicbor::{Decode, Encode};

use super::{Tag, key};
use crate::state::{Rows, RowsMut, StateFault, row};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct IdentityCounts {
    /// Entities that don't expire.
    #[n(0)]
    pub permanent_entities: u64,
    /// Expiring entities that have no token.
    #[n(1)]
    pub idle_entities: u64,
    #[n(2)]
    pub groups: u64,
}

pub fn get(rows: &dyn Rows) -> Result<IdentityCounts, StateFault> {
    Ok(row::get(rows, &key(Tag::IdentityCounts, &[]))?.unwrap_or_default())
}

/// Adds `change` to the selected count.
pub(crate) fn add(
    rows: &mut dyn RowsMut,
    select: fn(&mut IdentityCounts) -> &mut u64,
    change: i64,
) -> Result<(), StateFault> {
    let mut counts = get(rows)?;
    let count = select(&mut counts);
    *count = count.saturating_add_signed(change);
    if counts == IdentityCounts::default() {
        return Ok(rows.remove(&key(Tag::IdentityCounts, &[]))?);
    }
    row::put(rows, &key(Tag::IdentityCounts, &[]), &counts)
}
