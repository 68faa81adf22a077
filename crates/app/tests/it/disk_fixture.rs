//! Modifies stored rows directly, as an attacker with disk access could.

/// A single-node cluster whose rows can be overwritten.
pub(crate) use crate::consensus_fixture::Member as Disk;
pub(crate) use crate::consensus_fixture::Table;

use minicbor::{Decode, Encode};

/// Appends a valid row checksum to `body`.
pub(crate) fn with_checksum(key: &[u8], body: &[u8]) -> Vec<u8> {
    let mut hash = xxhash_rust::xxh3::Xxh3::with_seed(key.len() as u64);
    hash.update(key);
    hash.update(body);
    [body, &hash.digest().to_le_bytes()].concat()
}

pub(crate) fn without_checksum(row: &[u8]) -> &[u8] {
    &row[..row.len() - 8]
}

/// Reads a record, changes it and writes it back with a valid checksum.
pub(crate) fn edit<T>(rows: &mut Table, key: &[u8], change: impl FnOnce(&mut T))
where
    T: for<'b> Decode<'b, ()> + Encode<()>,
{
    let mut changed = record(rows, key);
    change(&mut changed);
    put(rows, key, &changed);
}

/// Decodes the record stored under `key`.
pub(crate) fn record<T: for<'b> Decode<'b, ()>>(rows: &Table, key: &[u8]) -> T {
    minicbor::decode(&without_checksum(&rows[key])[1..]).unwrap()
}

/// Writes a record as the vault would.
pub(crate) fn put<T: Encode<()>>(rows: &mut Table, key: &[u8], record: &T) {
    let mut body = vec![1];
    minicbor::encode(record, &mut body).unwrap();
    rows.insert(key.to_vec(), with_checksum(key, &body));
}
