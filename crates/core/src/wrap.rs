//! Identifies how a data key is protected: the master key and rotation that wrap it, and its recovery recipients.

use std::cell::RefCell;
use std::fmt;

use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};

use crate::time::Timestamp;

/// Domain separation label, NUL-terminated so that it can't be a prefix of another label.
const LABEL: &[u8] = b"hyperion-vault wrap epoch\0";

/// As [`LABEL`], for groups with recovery copies.
const GROUP_LABEL: &[u8] = b"hyperion-vault wrap group\0";

const BRANCH_KEY_PREFIX: &str = "branch:";

/// The random ID of a branch key. A version under it stores its text form, `branch:` and 32 hex digits, as the key ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct BranchKeyId(#[cbor(n(0), with = "minicbor::bytes")] pub [u8; 16]);

impl BranchKeyId {
    /// Returns `None` if the stored key ID is that of a master key.
    #[must_use]
    pub fn parse(key_id: &str) -> Option<BranchKeyId> {
        let is_canonical = |digits: &&str| {
            digits.len() == 32 && digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
        };
        let digits = key_id.strip_prefix(BRANCH_KEY_PREFIX).filter(is_canonical)?;
        Some(BranchKeyId(u128::from_str_radix(digits, 16).ok()?.to_be_bytes()))
    }
}

impl fmt::Display for BranchKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{BRANCH_KEY_PREFIX}{:032x}", u128::from_be_bytes(self.0))
    }
}

/// A master key during the period between two of its rotations.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct WrapEpoch {
    /// KMS identifier of the master key.
    #[n(0)]
    pub kms_key_id: String,
    /// Time of the latest known master key rotation at or before wrapping, if any.
    #[n(1)]
    pub rotation_at: Option<Timestamp>,
}

/// A master key, or one of its versions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct KeyVersion {
    #[n(0)]
    pub key_id: String,
    /// `None` stands for the whole key.
    #[n(1)]
    pub version: Option<u64>,
}

/// A unique, fixed-size epoch identifier for use in row keys.
pub type WrapEpochId = [u8; 16];

impl WrapEpoch {
    /// Returns the SHA-256 hash of the epoch, truncated to 16 bytes.
    #[must_use]
    pub fn id(&self) -> WrapEpochId {
        let at = self.rotation_at.map(|at| at.as_unix_ms().to_be_bytes());
        let digest = Sha256::new()
            .chain_update(LABEL)
            .chain_update([u8::from(at.is_some())])
            .chain_update(at.unwrap_or_default())
            .chain_update(self.kms_key_id.as_bytes())
            .finalize();
        truncated(&digest)
    }
}

/// Identifies a list of recovery recipients within one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct RecipientsId(#[cbor(n(0), with = "minicbor::bytes")] pub [u8; 16]);

/// A data key encrypted to the recovery recipients, so that it can be recovered without the KMS.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RecoveryCopy {
    #[n(0)]
    pub recipients: RecipientsId,
    /// A file in the age format.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub encrypted: Vec<u8>,
}

/// The data keys that share an epoch and recovery recipients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrapGroup {
    pub epoch: WrapEpoch,
    /// `None` for keys without a recovery copy.
    pub recipients: Option<RecipientsId>,
}

impl WrapGroup {
    /// Without recipients this is the epoch's ID, which earlier releases stored.
    #[must_use]
    pub fn id(&self) -> WrapEpochId {
        thread_local! {
            // Every write of a version needs its group's ID, and consecutive ones nearly always have the same group.
            static LAST: RefCell<Option<(WrapGroup, WrapEpochId)>> = const { RefCell::new(None) };
        }
        LAST.with_borrow_mut(|last| match last {
            Some((group, id)) if group == self => *id,
            _ => last.insert((self.clone(), self.compute_id())).1,
        })
    }

    fn compute_id(&self) -> WrapEpochId {
        let epoch = self.epoch.id();
        let Some(RecipientsId(recipients)) = self.recipients else { return epoch };
        truncated(
            &Sha256::new_with_prefix(GROUP_LABEL).chain_update(epoch).chain_update(recipients).finalize(),
        )
    }
}

fn truncated(digest: &[u8]) -> WrapEpochId {
    digest.first_chunk().copied().unwrap_or_default()
}

/// Returns the SHA-256 hash that identifies a wrapped data key.
#[must_use]
pub fn wrapped_fingerprint(wrapped: &[u8]) -> [u8; 32] {
    Sha256::digest(wrapped).into()
}
