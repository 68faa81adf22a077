//! Version histories by secret name. They are stored separately from secret rows, which every read loads, and from
//! version rows, which can be large.
//!
//! A secret may have no history row if it is unchanged since creation or was last changed by a build without history
//! support. [`versions::history`](super::versions::history) then derives the history from the version rows.

use std::collections::BTreeSet;

use super::expiry_due::{self, ExpiryDue};
use super::{Keyed, Tag, key, record};
use crate::history::History;
use crate::name::SecretName;
use crate::secret::VersionNumber;
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::Timestamp;

impl Keyed for History {
    fn key(&self) -> Vec<u8> {
        key_of(&self.name)
    }
}

fn key_of(name: &SecretName) -> Vec<u8> {
    key(Tag::Histories, &[name.as_stored().as_bytes()])
}

pub fn get(rows: &dyn Rows, name: &SecretName) -> Result<Option<History>, StateFault> {
    record(rows, &key_of(name))
}

/// Stores a history and updates the expiry index. `before` is the previous history, whether stored or derived from
/// version rows.
pub(crate) fn put(
    rows: &mut dyn RowsMut,
    before: Option<&History>,
    history: &History,
) -> Result<(), StateFault> {
    let (old, new) = (before.map(expiries).unwrap_or_default(), expiries(history));
    for (at, version) in old.difference(&new) {
        expiry_due::remove(rows, &due(history, *at, *version))?;
    }
    for (at, version) in new.difference(&old) {
        expiry_due::put(rows, &due(history, *at, *version))?;
    }
    row::put(rows, &key_of(&history.name), history)
}

/// Removes a history and its expiry index entries.
pub(crate) fn remove(rows: &mut dyn RowsMut, history: &History) -> Result<(), StateFault> {
    for (at, version) in expiries(history) {
        expiry_due::remove(rows, &due(history, at, version))?;
    }
    Ok(rows.remove(&key_of(&history.name))?)
}

fn expiries(history: &History) -> BTreeSet<(Timestamp, VersionNumber)> {
    history.versions.iter().filter_map(|version| Some((version.due_at()?, version.number))).collect()
}

fn due(history: &History, at: Timestamp, version: VersionNumber) -> ExpiryDue {
    ExpiryDue { at, name: history.name.clone(), version }
}
