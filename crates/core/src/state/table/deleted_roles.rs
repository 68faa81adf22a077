//! The names of deleted roles. They tell a name that was assigned in advance from one that a deleted role left behind.
//!
//! The table is not backed up. It starts again after a full restore and when it is full, and records since when it is
//! complete.

use minicbor::{Decode, Encode};

use super::{Key, Tag, end_of_prefix, key, meta};
use crate::name::RoleName;
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::Timestamp;

pub(crate) const DELETED_ROLES_SINCE: u32 = 17;
const NAMES_MAX: u16 = 10_000;

const COVERAGE_KEY: &[u8] = &[Tag::DeletedRoles as u8];

#[derive(Encode, Decode)]
struct Coverage {
    #[n(0)]
    since: Timestamp,
    #[n(1)]
    names: u16,
}

fn key_of(name: &RoleName) -> Key {
    key(Tag::DeletedRoles, &[name.as_str().as_bytes()])
}

/// Returns when a role of this name was last deleted.
pub fn get(rows: &dyn Rows, name: &RoleName) -> Result<Option<Timestamp>, StateFault> {
    row::get(rows, &key_of(name))
}

/// Returns the time after which every deletion is listed, or `None` below `DELETED_ROLES_SINCE`.
pub fn complete_since(rows: &dyn Rows) -> Result<Option<Timestamp>, StateFault> {
    Ok(row::get::<Coverage>(rows, COVERAGE_KEY)?.map(|coverage| coverage.since))
}

pub(crate) fn restart(rows: &mut dyn RowsMut, now: Timestamp) -> Result<(), StateFault> {
    if meta::feature_level(rows)? < DELETED_ROLES_SINCE {
        return Ok(());
    }
    for (key, _) in
        rows.scan(COVERAGE_KEY, end_of_prefix(COVERAGE_KEY).as_deref(), usize::from(NAMES_MAX) + 1)?
    {
        rows.remove(&key)?;
    }
    row::put(rows, COVERAGE_KEY, &Coverage { since: now, names: 0 })
}

pub(crate) fn remember(rows: &mut dyn RowsMut, name: &RoleName) -> Result<(), StateFault> {
    let Some(mut coverage) = row::get::<Coverage>(rows, COVERAGE_KEY)? else { return Ok(()) };
    let now = meta::clock(rows)?;
    if coverage.names >= NAMES_MAX {
        restart(rows, now)?;
        coverage = Coverage { since: now, names: 0 };
    }
    coverage.names += u16::from(get(rows, name)?.is_none());
    row::put(rows, COVERAGE_KEY, &coverage)?;
    row::put(rows, &key_of(name), &now)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn after_deleting(feature_level: u32, count: u16) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let mut rows = BTreeMap::new();
        meta::put_cluster(
            &mut rows,
            &meta::Cluster { id: [1; 16], created_at: Timestamp::EPOCH, feature_level },
        )
        .unwrap();
        restart(&mut rows, Timestamp::from_unix_ms(5)).unwrap();
        meta::put_clock(&mut rows, Timestamp::from_unix_ms(7)).unwrap();
        for number in 0..count {
            remember(&mut rows, &RoleName::parse(&format!("r{number}")).unwrap()).unwrap();
        }
        rows.split_off(COVERAGE_KEY)
    }

    #[test]
    fn encoding_is_stable() {
        let rows = after_deleting(DELETED_ROLES_SINCE, 1);
        let without_checksum = |value: &[u8]| hex::encode(value.split_last_chunk::<8>().unwrap().0);
        let lines =
            rows.iter().map(|(key, value)| format!("{} {}", hex::encode(key), without_checksum(value)));
        assert_eq!(Vec::from_iter(lines), ["16 01820501", "167230 0107"]);
    }

    #[test]
    fn an_earlier_level_has_no_rows() {
        assert!(after_deleting(DELETED_ROLES_SINCE - 1, 1).is_empty());
    }

    #[test]
    fn a_full_table_starts_again() {
        let rows = after_deleting(DELETED_ROLES_SINCE, NAMES_MAX + 1);
        assert_eq!(rows.len(), 2);
        assert_eq!(complete_since(&rows), Ok(Some(Timestamp::from_unix_ms(7))));
    }
}
