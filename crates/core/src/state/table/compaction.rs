//! Requests for every node to erase replaced data from its log, snapshot and state file.
//!
//! Each node records the last request that it has completed in its own state file, so a request also reaches a node
//! that was down, and survives a crash.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::{Tag, branch_keys, key, meta, wraps};
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::wrap::KeyVersion;

/// The first feature level with compaction requests.
pub(crate) const COMPACTION_SINCE: u32 = 14;

const COMPACTION: &[u8] = b"compaction";
/// Maximum number of remembered master keys. The oldest is forgotten first.
const KNOWN_KEYS_MAX: usize = 64;

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Compaction {
    /// The number of requests so far.
    #[n(0)]
    pub requested: u64,
    /// Master key versions that no row has used since a request. They are in no file of a node that has completed all
    /// requests.
    #[n(1)]
    pub unused: BTreeSet<KeyVersion>,
    /// The master keys that were in use before a rewrap or a restore, oldest first.
    #[n(2)]
    pub known_keys: Vec<String>,
}

pub fn get(rows: &dyn Rows) -> Result<Compaction, StateFault> {
    Ok(row::get(rows, &key(Tag::Meta, &[COMPACTION]))?.unwrap_or_default())
}

pub(crate) fn put(rows: &mut dyn RowsMut, compaction: &Compaction) -> Result<(), StateFault> {
    row::put(rows, &key(Tag::Meta, &[COMPACTION]), compaction)
}

/// Makes every node erase the data that was replaced or removed up to and including the current command.
pub(crate) fn request(rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    let before = get(rows)?;
    put(rows, &Compaction { requested: before.requested.saturating_add(1), ..before })
}

/// Returns the IDs of the master keys that wrap a data key, a branch key or the integrity key. An ID can occur more than
/// once.
pub fn master_keys_in_use(rows: &dyn Rows) -> Result<Vec<String>, StateFault> {
    let direct = wraps::epochs(rows)?.into_iter().filter(|counted| !counted.is_under_branch_key());
    let of_data_keys = direct.map(|counted| counted.epoch.kms_key_id);
    let of_branch_keys = branch_keys::all(rows)?.into_iter().map(|key| key.kms_key_id);
    let of_integrity_key = meta::integrity_key(rows)?.map(|key| key.kms_key_id);
    Ok(of_data_keys.chain(of_branch_keys).chain(of_integrity_key).collect())
}

/// Records the start of a rewrap or a restore, or a change of branch keys, which can bring any master key into or out of use.
pub(crate) fn before_key_change(rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    if meta::feature_level(rows)? < COMPACTION_SINCE {
        return Ok(());
    }
    let mut state = get(rows)?;
    state.unused.clear();
    for key_id in master_keys_in_use(rows)? {
        state.known_keys.retain(|known| *known != key_id);
        state.known_keys.push(key_id);
        state.known_keys.drain(..state.known_keys.len().saturating_sub(KNOWN_KEYS_MAX));
    }
    put(rows, &state)
}
