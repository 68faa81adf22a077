//! The time from which a reported membership counts if its alias records no confirmation.
//!
//! That is the upgrade which introduced confirmations, or the latest full restore. The row is not backed up.

use super::{Tag, key, meta};
use crate::identity::CONFIRMED_GROUPS_SINCE;
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::Timestamp;

const START: &[u8] = b"confirmations start";

/// Returns `None` below [`CONFIRMED_GROUPS_SINCE`].
pub fn start(rows: &dyn Rows) -> Result<Option<Timestamp>, StateFault> {
    row::get(rows, &key(Tag::Meta, &[START]))
}

pub(crate) fn restart(rows: &mut dyn RowsMut, now: Timestamp) -> Result<(), StateFault> {
    if meta::feature_level(rows)? < CONFIRMED_GROUPS_SINCE {
        return Ok(());
    }
    row::put(rows, &key(Tag::Meta, &[START]), &now)
}
