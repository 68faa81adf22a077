//! Fingerprints of revoked or exhausted credentials that may still be valid in a backup. As in a certificate revocation
//! list, an entry is dropped once its credential would have expired. Restores don't replace this table.

use minicbor::{Decode, Encode};

use super::deadlines::{self, Deadline, ExpiringItem};
use super::{Keyed, Tag, key, record};
use crate::state::{Rows, RowsMut, StateFault, row};
use crate::time::Timestamp;
use crate::token::TokenFingerprint;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct Revocation {
    #[n(0)]
    fingerprint: TokenFingerprint,
    /// The credential's original expiry time, or `None` if it never expires.
    #[n(1)]
    until: Option<Timestamp>,
}

impl Revocation {
    fn deadline(&self) -> Option<Deadline> {
        Some(Deadline { at: self.until?, item: ExpiringItem::Revocation(self.fingerprint) })
    }
}

impl Keyed for Revocation {
    fn key(&self) -> Vec<u8> {
        key_of(&self.fingerprint)
    }
}

fn key_of(fingerprint: &TokenFingerprint) -> Vec<u8> {
    key(Tag::RevocationList, &[fingerprint.as_bytes()])
}

pub fn contains(rows: &dyn Rows, fingerprint: &TokenFingerprint) -> Result<bool, StateFault> {
    Ok(record::<Revocation>(rows, &key_of(fingerprint))?.is_some())
}

pub(crate) fn add(
    rows: &mut dyn RowsMut,
    fingerprint: TokenFingerprint,
    until: Option<Timestamp>,
) -> Result<(), StateFault> {
    remove(rows, &fingerprint)?;
    let revocation = Revocation { fingerprint, until };
    row::put(rows, &revocation.key(), &revocation)?;
    revocation.deadline().map_or(Ok(()), |deadline| deadlines::put(rows, &deadline))
}

pub(crate) fn remove(rows: &mut dyn RowsMut, fingerprint: &TokenFingerprint) -> Result<(), StateFault> {
    let Some(revocation) = record::<Revocation>(rows, &key_of(fingerprint))? else { return Ok(()) };
    rows.remove(&revocation.key())?;
    revocation.deadline().map_or(Ok(()), |deadline| deadlines::remove(rows, &deadline))
}
