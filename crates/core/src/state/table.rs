//! The tables, one file each: what their keys are and how a record is read and written. All tables share
//! one ordered space of keys; the first byte of a key says whose it is.

pub mod access_counts;
pub mod audit_heads;
pub mod auth_settings;
pub mod bootstraps;
pub mod deadlines;
pub mod expiry_due;
pub mod histories;
pub mod meta;
pub mod one_time;
pub mod policies;
pub mod purge_due;
pub mod receipts;
pub mod restore;
pub mod revocation_list;
pub mod revocations;
pub mod rewrap;
pub mod role_tokens;
pub mod roles;
pub mod rotation_due;
pub mod secret_ids;
pub mod secrets;
pub(crate) mod service_token_children;
pub mod service_tokens;
pub mod sessions;
pub mod token_fingerprints;
pub mod tokens;
pub mod versions;
pub mod wraps;

use minicbor::Decode;

use super::rows::Rows;
use super::slot::OTHER_SLOT;
use super::{CorruptRow, StateFault, row};

/// The first byte of every key. A number once used is never used for something else.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Tag {
    Meta = 1,
    Secrets = 2,
    Versions = 3,
    RotationDue = 4,
    ExpiryDue = 5,
    Roles = 6,
    Tokens = 7,
    TokenFingerprints = 8,
    RoleTokens = 9,
    Bootstraps = 10,
    Sessions = 11,
    WrapEpochs = 12,
    Wraps = 13,
    AuditHeads = 14,
    Revocations = 15,
    Histories = 16,
    HiddenSecrets = 17,
    PurgeDue = 18,
    AccessCounts = 32,
    Policies = 33,
    ServiceTokens = 34,
    ServiceTokenFingerprints = 35,
    ServiceTokenChildren = 36,
    Deadlines = 37,
    /// Of what no restore replaces.
    LastingDeadlines = 38,
    RevocationList = 39,
    OneTimeAnswers = 40,
    AuthSettings = 41,
    AppRoleIds = 42,
    SecretIds = 43,
    SecretIdFingerprints = 44,
    Receipts = 48,
    ReceiptQueue = 49,
}

impl Tag {
    /// The tables that make up the content: see [`slot`](super::slot).
    const SLOTTED: [Tag; 24] = [
        Tag::Secrets,
        Tag::Versions,
        Tag::RotationDue,
        Tag::ExpiryDue,
        Tag::Roles,
        Tag::Tokens,
        Tag::TokenFingerprints,
        Tag::RoleTokens,
        Tag::Bootstraps,
        Tag::WrapEpochs,
        Tag::Wraps,
        Tag::Histories,
        Tag::HiddenSecrets,
        Tag::PurgeDue,
        Tag::AccessCounts,
        Tag::Policies,
        Tag::ServiceTokens,
        Tag::ServiceTokenFingerprints,
        Tag::ServiceTokenChildren,
        Tag::Deadlines,
        Tag::AuthSettings,
        Tag::AppRoleIds,
        Tag::SecretIds,
        Tag::SecretIdFingerprints,
    ];
}

/// Whether the row of this key stands in a bank.
pub(super) fn is_banked(key: &[u8]) -> bool {
    let Some((first, rest)) = key.split_first() else { return false };
    let tag = first & !OTHER_SLOT;
    Tag::SLOTTED.iter().any(|banked| *banked as u8 == tag)
        || (tag == Tag::Meta as u8 && meta::is_banked(rest))
}

/// Whether rows like this one are needed for many requests: what there is one of, and what says who may do what.
#[must_use]
pub fn is_read_often(key: &[u8]) -> bool {
    const TAGS: [Tag; 11] = [
        Tag::Meta,
        Tag::AccessCounts,
        Tag::WrapEpochs,
        Tag::Roles,
        Tag::Tokens,
        Tag::TokenFingerprints,
        Tag::Policies,
        Tag::ServiceTokens,
        Tag::ServiceTokenFingerprints,
        Tag::RevocationList,
        Tag::AuthSettings,
    ];
    let tag = key.first().map(|first| first & !OTHER_SLOT);
    TAGS.iter().any(|often| Some(*often as u8) == tag)
}

/// The ranges of all keys that stand in the bank that is not in use.
pub(super) fn other_bank_ranges() -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let tables = Tag::SLOTTED
        .into_iter()
        .map(|tag| (vec![tag as u8 | OTHER_SLOT], vec![(tag as u8 + 1) | OTHER_SLOT]));
    tables.chain([meta::other_bank_range()])
}

/// Separates a name from what follows it in a key; no name contains it, so keys sort by name first.
const SEPARATOR: u8 = 0;

fn key(tag: Tag, parts: &[&[u8]]) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + parts.iter().map(|part| part.len()).sum::<usize>());
    key.push(tag as u8);
    for part in parts {
        key.extend_from_slice(part);
    }
    key
}

/// The first key after all that begin with `prefix`; absent when there is none.
fn end_of_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return Some(end);
        }
    }
    None
}

/// A record that says itself where it belongs. Held against the key it was found under, because a checksum
/// can be computed by anybody: without it, a row copied under another's key would be taken for the other's.
pub(super) trait Keyed: for<'b> Decode<'b, ()> {
    fn key(&self) -> Vec<u8>;
}

fn decode<T: Keyed>(key: &[u8], value: &[u8]) -> Result<T, CorruptRow> {
    let record: T = row::decode(key, value)?;
    if record.key() == key { Ok(record) } else { Err(row::corrupt(key, "another's record")) }
}

/// The record under `key`, if there is one.
fn record<T: Keyed>(rows: &dyn Rows, key: &[u8]) -> Result<Option<T>, StateFault> {
    Ok(rows.get(key)?.map(|value| decode(key, &value)).transpose()?)
}

/// At most `limit` records whose keys begin with `prefix`, from the first key that is not below `from`.
fn records<T: Keyed>(
    rows: &dyn Rows,
    prefix: &[u8],
    from: &[u8],
    limit: usize,
) -> Result<Vec<T>, StateFault> {
    let from = from.max(prefix);
    let found = rows.scan(from, end_of_prefix(prefix).as_deref(), limit)?;
    found.iter().map(|(key, value)| Ok(decode(key, value)?)).collect()
}

/// The key right after `key`.
pub(super) fn after(mut key: Vec<u8>) -> Vec<u8> {
    key.push(0);
    key
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use super::rotation_due::RotationDue;
    use super::*;
    use crate::name::SecretName;
    use crate::time::Timestamp;

    /// A copied secret was answered as the secret whose place it stood in.
    #[test]
    fn a_record_under_another_s_key_is_damage_even_with_a_right_checksum() {
        let [one, other] = ["one", "other"].map(|name| RotationDue {
            at: Timestamp::EPOCH,
            name: SecretName::parse(name).unwrap(),
            overdue_since: None,
        });
        let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        row::put(&mut rows, &one.key(), &one).unwrap();
        assert_eq!(record(&rows, &one.key()), Ok(Some(one.clone())));
        row::put(&mut rows, &one.key(), &other).unwrap();
        assert!(record::<RotationDue>(&rows, &one.key()).is_err());
        assert!(rotation_due::first(&rows, 9).is_err());
    }

    #[test]
    fn the_end_of_a_prefix_is_the_first_key_that_does_not_begin_with_it() {
        assert_eq!(end_of_prefix(b"ab"), Some(b"ac".to_vec()));
        assert_eq!(end_of_prefix(b"a\xff"), Some(b"b".to_vec()));
        assert_eq!(end_of_prefix(b"\xff\xff"), None);
    }
}
