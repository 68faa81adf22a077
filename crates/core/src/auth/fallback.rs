//! Marks a migrated user or `AppRole` whose credentials may be checked at the server that it came from.

use minicbor::{Decode, Encode};

use super::{AppRole, ClusterSetting, User};
use crate::token::TokenFingerprint;

const ENTRY_LABEL: &[u8] = b"ended fallback\0";

/// Stays in the row after the fallback has ended. The end is an entry in the revocation list, which a restore keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Fallback {
    #[n(0)]
    pub id: FallbackId,
    /// Backups lack the revocation list, so the fallback is void in any other cluster.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub cluster: [u8; 16],
    #[n(2)]
    pub progress: FallbackProgress,
}

/// The last conclusive answer of the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum FallbackProgress {
    #[n(0)]
    Pending,
    /// The user's password is stored here. A role stays pending, because it can have many secret IDs.
    #[n(1)]
    Moved,
    #[n(2)]
    NeedsMfa,
    /// The source refused the login for another reason than the credential.
    #[n(3)]
    Refused,
}

/// Random, and stored only in encrypted rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct FallbackId(#[cbor(n(0), with = "minicbor::bytes")] pub [u8; 16]);

impl FallbackId {
    /// Returns the revocation list entry for the accessor or fingerprint of one secret ID, or with an empty `part` for the
    /// whole fallback.
    #[must_use]
    pub fn entry(self, part: &[u8]) -> TokenFingerprint {
        TokenFingerprint::of(&[ENTRY_LABEL, &self.0, part].concat())
    }
}

impl ClusterSetting {
    #[must_use]
    pub const fn fallback(&self) -> Option<Fallback> {
        let (ClusterSetting::User(User { fallback, .. }) | ClusterSetting::AppRole(AppRole { fallback, .. })) =
            self
        else {
            return None;
        };
        *fallback
    }

    /// Has no effect on other settings than users and `AppRole`s.
    pub fn set_fallback(&mut self, new: Option<Fallback>) {
        if let ClusterSetting::User(User { fallback, .. })
        | ClusterSetting::AppRole(AppRole { fallback, .. }) = self
        {
            *fallback = new;
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::state::Command;
    use crate::state::command::EndFallback;

    #[test]
    fn encoding_is_stable() {
        let fallback =
            Fallback { id: FallbackId([1; 16]), cluster: [2; 16], progress: FallbackProgress::NeedsMfa };
        assert_eq!(
            hex::encode(minicbor::to_vec(fallback).unwrap()),
            format!("8350{}50{}02", "01".repeat(16), "02".repeat(16))
        );
        let command = Command::EndFallback(EndFallback { entry: fallback.id.entry(b"a") });
        let expected = "82188281815820ddce412fbeab443f13e3d0156d99dbb7945886a37e361ef513818a1a23319d21";
        assert_eq!(hex::encode(minicbor::to_vec(&command).unwrap()), expected);
    }
}
