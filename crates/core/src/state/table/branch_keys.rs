//! Branch keys, which wrap data keys in place of the master key.
//!
//! Like the integrity key, they belong to the cluster and not to a storage slot. A restore adds the keys of its backup and
//! removes none, so that whatever it keeps stays readable. A salvage never discards one.

use minicbor::{Decode, Encode};

use super::{Key, Keyed, Tag, key, record, records, wraps};
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::Timestamp;
use crate::wrap::{BranchKeyId, WrapEpoch};

/// Maximum number of stored branch keys. Only restores can come near it.
pub const BRANCH_KEYS_MAX: usize = 64;

const PREFIX: &[u8] = b"branch key ";
const ACTIVE: &[u8] = b"active branch key";

/// A branch key, wrapped by a master key.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BranchKey {
    #[n(0)]
    pub id: BranchKeyId,
    /// The KMS identifier of the wrapping master key.
    #[n(1)]
    pub kms_key_id: String,
    #[cbor(n(2), with = "minicbor::bytes")]
    pub wrapped: Vec<u8>,
    /// As for [`SealedVersion`](crate::secret::SealedVersion).
    #[n(3)]
    pub wrapped_rotation_at: Option<Timestamp>,
    #[n(4)]
    pub created_at: Timestamp,
    /// Whether its versions are to be moved to another key.
    #[n(5)]
    pub is_retired: bool,
}

impl BranchKey {
    /// Returns the master key and rotation that wrap this key.
    #[must_use]
    pub fn epoch(&self) -> WrapEpoch {
        WrapEpoch { kms_key_id: self.kms_key_id.clone(), rotation_at: self.wrapped_rotation_at }
    }
}

impl Keyed for BranchKey {
    fn key(&self) -> Key {
        key_of(self.id)
    }
}

fn key_of(id: BranchKeyId) -> Key {
    key(Tag::Meta, &[PREFIX, &id.0])
}

pub fn get(rows: &dyn Rows, id: BranchKeyId) -> Result<Option<BranchKey>, StateFault> {
    record(rows, &key_of(id))
}

/// Returns all branch keys, oldest first.
pub fn all(rows: &dyn Rows) -> Result<Vec<BranchKey>, StateFault> {
    let mut keys: Vec<BranchKey> = records(rows, &key(Tag::Meta, &[PREFIX]), &[], BRANCH_KEYS_MAX)?;
    keys.sort_by_key(|key| key.created_at);
    Ok(keys)
}

/// Returns the ID of the key that wraps new data keys, or `None` while branch keys are off.
pub fn active_id(rows: &dyn Rows) -> Result<Option<BranchKeyId>, StateFault> {
    row::get(rows, &key(Tag::Meta, &[ACTIVE]))
}

pub fn active(rows: &dyn Rows) -> Result<Option<BranchKey>, StateFault> {
    active_id(rows)?.map_or(Ok(None), |id| get(rows, id))
}

/// Returns the number of stored versions whose data keys this branch key wraps.
pub fn versions(rows: &dyn Rows, id: BranchKeyId) -> Result<u64, StateFault> {
    wraps::count_for_key(rows, &id.to_string())
}

/// Tells which versions are not under the key that they should have.
pub struct Conversion {
    is_on: bool,
    retired: Vec<BranchKeyId>,
}

impl Conversion {
    pub fn read(rows: &dyn Rows) -> Result<Conversion, StateFault> {
        let retired = all(rows)?.into_iter().filter(|key| key.is_retired).map(|key| key.id).collect();
        Ok(Conversion { is_on: active_id(rows)?.is_some(), retired })
    }

    /// Whether a version with this stored key ID must be converted.
    #[must_use]
    pub fn applies_to(&self, key_id: &str) -> bool {
        BranchKeyId::parse(key_id).map_or(self.is_on, |id| self.retired.contains(&id))
    }

    /// Counts the versions to convert, without a scan.
    pub fn count(&self, rows: &dyn Rows) -> Result<u64, StateFault> {
        wraps::count_matching(rows, |counted| self.applies_to(&counted.epoch.kms_key_id))
    }

    /// Returns up to `limit` of the versions to convert, in index order, starting after `last`.
    pub fn page(
        &self,
        rows: &dyn Rows,
        last: Option<&wraps::Wrap>,
        limit: usize,
    ) -> Result<Vec<wraps::Wrap>, StateFault> {
        wraps::page(rows, |counted| self.applies_to(&counted.epoch.kms_key_id), last, limit)
    }
}

pub(crate) fn put(rows: &mut dyn RowsMut, branch_key: &BranchKey) -> Result<(), StateFault> {
    row::put(rows, &branch_key.key(), branch_key)
}

pub(crate) fn remove(rows: &mut dyn RowsMut, id: BranchKeyId) -> Result<(), StateFault> {
    Ok(rows.remove(&key_of(id))?)
}

pub(crate) fn set_active(rows: &mut dyn RowsMut, id: Option<BranchKeyId>) -> Result<(), StateFault> {
    let key = key(Tag::Meta, &[ACTIVE]);
    match id {
        Some(id) => row::put(rows, &key, &id),
        None => Ok(rows.remove(&key)?),
    }
}
