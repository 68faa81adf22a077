//! Two storage slots for replicated data. A restore stages its data in the inactive slot and then switches slots with a
//! single write.
//!
//! Secrets, versions, roles, tokens and their indexes and counts belong to a slot. Cluster state (ID, clock, integrity
//! key and deduplication window) does not. In physical keys, the [`OTHER_SLOT`] bit of the first byte selects the
//! second slot. In logical keys, it selects the inactive slot. Code that uses logical keys can therefore ignore slots,
//! or use [`OtherSlot`] to read the inactive one.

use std::borrow::Cow;

use minicbor::{Decode, Encode};

use super::rows::{RawRow, Rows, RowsMut, StateFault, StorageFault};
use super::sealed::RowKeys;
use super::table::{is_slotted, meta};

/// The slot bit in the first byte of a key. No table tag uses this bit.
pub(super) const OTHER_SLOT: u8 = 0x80;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Slot {
    /// The active slot of a new cluster.
    #[default]
    #[n(0)]
    First,
    #[n(1)]
    Second,
}

impl Slot {
    /// Reads the active slot from the physical rows.
    pub fn in_use(stored: &dyn Rows) -> Result<Slot, StateFault> {
        meta::active_slot(stored)
    }

    #[must_use]
    pub(super) const fn other(self) -> Slot {
        match self {
            Slot::First => Slot::Second,
            Slot::Second => Slot::First,
        }
    }

    /// Maps a logical key to its physical key while this slot is active. The mapping is its own inverse.
    #[must_use]
    pub fn stored_key<'k>(self, key: &'k [u8]) -> Cow<'k, [u8]> {
        match key.first() {
            Some(first) if self == Slot::Second && is_slotted(key) => swapped(*first, key),
            _ => Cow::Borrowed(key),
        }
    }

    /// Maps the end of a range. `from` decides the mapping, because `to` may be the first key of a table that has no
    /// slot.
    #[must_use]
    pub fn stored_end<'k>(self, from: &[u8], to: &'k [u8]) -> Cow<'k, [u8]> {
        match to.first() {
            Some(first) if self == Slot::Second && is_slotted(from) => swapped(*first, to),
            _ => Cow::Borrowed(to),
        }
    }

    /// Converts physical keys to logical keys while this slot is active.
    #[must_use]
    pub fn visible_rows(self, mut rows: Vec<RawRow>) -> Vec<RawRow> {
        if self == Slot::Second {
            for (key, _) in &mut rows {
                *key = self.stored_key(key).into_owned();
            }
        }
        rows
    }
}

fn swapped(first: u8, key: &[u8]) -> Cow<'_, [u8]> {
    let mut swapped = key.to_vec();
    if let Some(byte) = swapped.first_mut() {
        *byte = first ^ OTHER_SLOT;
    }
    Cow::Owned(swapped)
}

/// A writable view that maps keys into a slot.
pub(super) struct InSlot<'a> {
    rows: &'a mut dyn RowsMut,
    active_slot: Slot,
}

impl<'a> InSlot<'a> {
    /// Returns the logical view of the physical rows, as used by commands.
    pub(super) fn in_use(stored: &'a mut dyn RowsMut) -> Result<InSlot<'a>, StateFault> {
        let active_slot = Slot::in_use(stored)?;
        Ok(InSlot { rows: stored, active_slot })
    }

    /// Returns a view of the inactive slot, given the logical view.
    pub(super) fn other(seen: &'a mut dyn RowsMut) -> InSlot<'a> {
        InSlot { rows: seen, active_slot: Slot::Second }
    }
}

impl Rows for InSlot<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.rows.get(&self.active_slot.stored_key(key))
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault> {
        let end = to.map(|to| self.active_slot.stored_end(from, to));
        Ok(self.active_slot.visible_rows(self.rows.scan(
            &self.active_slot.stored_key(from),
            end.as_deref(),
            limit,
        )?))
    }
}

impl RowsMut for InSlot<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageFault> {
        self.rows.put(&self.active_slot.stored_key(key), value)
    }

    fn remove(&mut self, key: &[u8]) -> Result<(), StorageFault> {
        self.rows.remove(&self.active_slot.stored_key(key))
    }
}

/// A read-only view of the inactive slot.
pub(super) struct OtherSlot<'a>(pub(super) &'a dyn Rows);

impl Rows for OtherSlot<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.0.get(&Slot::Second.stored_key(key))
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault> {
        let end = to.map(|to| Slot::Second.stored_end(from, to));
        Ok(Slot::Second.visible_rows(self.0.scan(&Slot::Second.stored_key(from), end.as_deref(), limit)?))
    }
}

/// The records that a running restore has staged, opened with the keys of the live ones.
pub struct StagedRows<'a>(pub &'a dyn Rows);

impl Rows for StagedRows<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        OtherSlot(self.0).get(key)
    }

    fn scan(&self, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<RawRow>, StorageFault> {
        OtherSlot(self.0).scan(from, to, limit)
    }

    fn row_keys(&self) -> Option<&dyn RowKeys> {
        self.0.row_keys()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::name::RoleName;
    use crate::policy::Role;
    use crate::state::table::roles;
    use crate::time::Timestamp;

    fn role(name: &str) -> Role {
        let name = RoleName::parse(name).unwrap();
        Role { name, ..Role::built_in(Timestamp::EPOCH).unwrap() }
    }

    fn names(rows: &dyn Rows) -> Vec<String> {
        roles::all(rows).unwrap().into_iter().map(|role| role.name.to_string()).collect()
    }

    /// A table scan ends at the first key of the next table, which may not belong to a slot.
    #[test]
    fn slots_are_isolated() {
        for active_slot in [Slot::First, Slot::Second] {
            let mut stored: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
            meta::put_active_slot(&mut stored, active_slot).unwrap();
            let mut seen = InSlot::in_use(&mut stored).unwrap();
            roles::put(&mut seen, &role("here")).unwrap();
            roles::put(&mut InSlot::other(&mut seen), &role("there")).unwrap();
            assert_eq!(names(&seen), ["here"]);
            assert_eq!(names(&OtherSlot(&seen)), ["there"]);
            meta::put_active_slot(&mut seen, active_slot.other()).unwrap();
            assert_eq!(names(&InSlot::in_use(&mut stored).unwrap()), ["there"]);
        }
    }

    #[test]
    fn remaps_only_slotted_keys() {
        let content = b"\x02name".as_slice();
        let cluster = b"\x0bsession".as_slice();
        assert_eq!(&*Slot::First.stored_key(content), content);
        assert_eq!(&*Slot::Second.stored_key(content), b"\x82name");
        assert_eq!(&*Slot::Second.stored_key(b"\x82name"), content, "its own inverse");
        for active_slot in [Slot::First, Slot::Second] {
            assert_eq!(&*active_slot.stored_key(cluster), cluster);
            assert_eq!(&*active_slot.stored_key(b""), b"");
        }
    }
}
