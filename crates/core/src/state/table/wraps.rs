//! Index and counts of versions by wrap epoch, so that pending rewrap work can be found without a full scan.
//!
//! Only [`versions`](super::versions) updates this index, together with its own rows.

use minicbor::{Decode, Encode};

use super::{Keyed, SEPARATOR, Tag, after, end_of_prefix, key, record, records};
use crate::name::SecretName;
use crate::secret::VersionNumber;
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::wrap::{WrapEpoch, WrapEpochId};

/// Maximum number of epochs scanned. Exceeded only if the master key is regenerated on every start.
const EPOCHS_MAX: usize = 10_000;

/// The number of stored versions in an epoch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EpochCount {
    #[n(0)]
    pub epoch: WrapEpoch,
    #[n(1)]
    pub versions: u64,
}

impl Keyed for EpochCount {
    fn key(&self) -> Vec<u8> {
        count_key(&self.epoch.id())
    }
}

/// The index entry for a stored version.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Wrap {
    #[cbor(n(0), with = "minicbor::bytes")]
    pub epoch: WrapEpochId,
    #[n(1)]
    pub name: SecretName,
    #[n(2)]
    pub version: VersionNumber,
}

impl Keyed for Wrap {
    fn key(&self) -> Vec<u8> {
        let version = self.version.get().to_be_bytes();
        key(Tag::Wraps, &[&self.epoch, self.name.as_stored().as_bytes(), &[SEPARATOR], &version])
    }
}

fn count_key(epoch: &WrapEpochId) -> Vec<u8> {
    key(Tag::WrapEpochs, &[epoch])
}

/// Returns the number of stored versions in `epoch`.
pub fn count(rows: &dyn Rows, epoch: &WrapEpoch) -> Result<u64, StateFault> {
    let found: Option<EpochCount> = record(rows, &count_key(&epoch.id()))?;
    Ok(found.map_or(0, |found| found.versions))
}

/// Returns the number of stored versions across all epochs of a master key.
pub fn count_for_key(rows: &dyn Rows, kms_key_id: &str) -> Result<u64, StateFault> {
    let for_key = epochs(rows)?.into_iter().filter(|counted| counted.epoch.kms_key_id == kms_key_id);
    Ok(for_key.map(|counted| counted.versions).sum())
}

/// Returns all epochs that contain at least one version.
pub fn epochs(rows: &dyn Rows) -> Result<Vec<EpochCount>, StateFault> {
    records(rows, &key(Tag::WrapEpochs, &[]), &[], EPOCHS_MAX)
}

/// Returns up to `limit` versions outside the `target` epoch, in index order, starting after `last`.
pub fn pending(
    rows: &dyn Rows,
    target: &WrapEpoch,
    last: Option<&Wrap>,
    limit: usize,
) -> Result<Vec<Wrap>, StateFault> {
    let (target, from) = (target.id(), last.map_or(Vec::new(), |last| after(last.key())));
    let mut found = Vec::new();
    for counted in epochs(rows)? {
        let prefix = key(Tag::Wraps, &[&counted.epoch.id()]);
        let passed = end_of_prefix(&prefix).is_some_and(|end| end <= from);
        if counted.epoch.id() != target && !passed {
            found.extend(records::<Wrap>(rows, &prefix, &from, limit - found.len())?);
        }
        if found.len() >= limit {
            break;
        }
    }
    Ok(found)
}

pub(super) fn add(
    rows: &mut dyn RowsMut,
    epoch: &WrapEpoch,
    name: &SecretName,
    version: VersionNumber,
) -> Result<(), StateFault> {
    let wrap = Wrap { epoch: epoch.id(), name: name.clone(), version };
    row::put(rows, &wrap.key(), &wrap)?;
    recount(rows, epoch, &wrap.epoch, |versions| versions.saturating_add(1))
}

pub(super) fn remove(
    rows: &mut dyn RowsMut,
    epoch: &WrapEpoch,
    name: &SecretName,
    version: VersionNumber,
) -> Result<(), StateFault> {
    let wrap = Wrap { epoch: epoch.id(), name: name.clone(), version };
    rows.remove(&wrap.key())?;
    recount(rows, epoch, &wrap.epoch, |versions| versions.saturating_sub(1))
}

/// Updates an epoch's count. `id` must equal `epoch.id()`, and is passed in to avoid recomputing the hash.
fn recount(
    rows: &mut dyn RowsMut,
    epoch: &WrapEpoch,
    id: &WrapEpochId,
    counted: impl FnOnce(u64) -> u64,
) -> Result<(), StateFault> {
    let key = count_key(id);
    let before: Option<EpochCount> = row::get(rows, &key)?;
    if before.as_ref().is_some_and(|before| before.epoch != *epoch) {
        return Err(row::corrupt(&key, "record does not match its key").into());
    }
    match counted(before.map_or(0, |before| before.versions)) {
        0 => Ok(rows.remove(&key)?),
        versions => row::put(rows, &key, &EpochCount { epoch: epoch.clone(), versions }),
    }
}
