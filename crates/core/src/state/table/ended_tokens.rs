//! The fingerprints of named tokens whose rows are gone, so that a client that still sends one is not taken for a guesser.
//!
//! An entry grants nothing, and keeps its token from becoming a bootstrap token.
//! The table is not backed up, and a restore leaves it in place.

use super::{Key, Tag, edit_each_record, key, meta, token_fingerprints};
use crate::state::slot::OtherSlot;
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::token::{Token, TokenFingerprint};

/// The first level with this table. From it on, named tokens are wholly random and carry no mark.
pub(crate) const ENDED_TOKENS_SINCE: u32 = 17;
/// Beyond this number, each new entry replaces the oldest.
const ENDED_TOKENS_MAX: u64 = 1_000_000;

/// Holds the position in the ring that the next entry takes.
const NEXT_KEY: &[u8] = &[Tag::EndedTokens as u8];

fn fingerprint_key(fingerprint: &TokenFingerprint) -> Key {
    key(Tag::EndedTokens, &[b"f", fingerprint.as_bytes()])
}

pub fn contains(rows: &dyn Rows, fingerprint: &TokenFingerprint) -> Result<bool, StateFault> {
    Ok(row::get::<u64>(rows, &fingerprint_key(fingerprint))?.is_some())
}

/// Does nothing below `ENDED_TOKENS_SINCE`.
pub(crate) fn remember(rows: &mut dyn RowsMut, fingerprint: &TokenFingerprint) -> Result<(), StateFault> {
    if meta::feature_level(rows)? < ENDED_TOKENS_SINCE {
        return Ok(());
    }
    push(rows, fingerprint, ENDED_TOKENS_MAX)
}

/// Remembers the tokens that the staged restore lacks.
pub(crate) fn remember_unstaged(rows: &mut dyn RowsMut) -> Result<(), StateFault> {
    edit_each_record(rows, Tag::Tokens, |rows, token: Token| {
        match token_fingerprints::get(&OtherSlot(rows), &token.fingerprint)? {
            Some(_) => Ok(()),
            None => remember(rows, &token.fingerprint),
        }
    })
}

fn push(rows: &mut dyn RowsMut, fingerprint: &TokenFingerprint, capacity: u64) -> Result<(), StateFault> {
    let position: u64 = row::get(rows, NEXT_KEY)?.unwrap_or_default();
    let position_key = key(Tag::EndedTokens, &[b"p", &position.to_be_bytes()]);
    // A token that a restore brought back can end again, and then has a later position too.
    if let Some(oldest) = row::get::<TokenFingerprint>(rows, &position_key)?
        && row::get::<u64>(rows, &fingerprint_key(&oldest))? == Some(position)
    {
        rows.remove(&fingerprint_key(&oldest))?;
    }
    row::put(rows, &position_key, fingerprint)?;
    row::put(rows, &fingerprint_key(fingerprint), &position)?;
    row::put(rows, NEXT_KEY, &(position.saturating_add(1) % capacity))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn fingerprint(byte: u8) -> TokenFingerprint {
        TokenFingerprint::from_bytes([byte; 32])
    }

    fn ring_of_three(ended: &[u8]) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let mut rows = BTreeMap::new();
        ended.iter().for_each(|byte| push(&mut rows, &fingerprint(*byte), 3).unwrap());
        rows
    }

    #[test]
    fn keeps_the_tokens_that_ended_last() {
        let rows = ring_of_three(&[1, 2, 1, 3, 4]);
        let known = [1, 2, 3, 4, 5].map(|byte| contains(&rows, &fingerprint(byte)).unwrap());
        assert_eq!(known, [true, false, true, true, false]);
        assert_eq!(ring_of_three(&Vec::from_iter(0..100)).len(), rows.len());
    }

    #[test]
    fn encoding_is_stable() {
        let rows = ring_of_three(&[7]);
        let without_checksum = |value: &[u8]| hex::encode(value.split_last_chunk::<8>().unwrap().0);
        let lines =
            rows.iter().map(|(key, value)| format!("{} {}", hex::encode(key), without_checksum(value)));
        let bytes = "07".repeat(32);
        let expected = [
            "15 0101".to_owned(),
            format!("1566{bytes} 0100"),
            format!("15700000000000000000 015820{bytes}"),
        ];
        assert_eq!(Vec::from_iter(lines), expected);
    }
}
