//! AppRole: a machine logs in with the id of its role and a secret id.

use minicbor::{Decode, Encode};

use super::{AuthName, TokenSettings};
use crate::grant::{self, GrantMac};
use crate::rotation::expired;
use crate::service_token::{Accessor, TokenMetadata};
use crate::state::{EncodeError, encode_after};
use crate::time::{Seconds, Timestamp};
use crate::token::TokenFingerprint;

/// The random identity of one role, which nobody is told. A later role of the same name has another one, which is what keeps
/// the secret ids of the old from counting for the new.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(transparent)]
pub struct AppRoleId(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]);

impl AppRoleId {
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> AppRoleId {
        AppRoleId(bytes)
    }

    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AppRole {
    #[n(0)]
    pub id: AppRoleId,
    /// What a machine says which role it has; no two roles of a mount have the same.
    #[n(1)]
    pub role_id: AuthName,
    #[n(2)]
    pub needs_secret_id: bool,
    #[n(3)]
    pub token: TokenSettings,
    #[n(4)]
    pub secret_id_ttl: Option<Seconds>,
    #[n(5)]
    pub secret_id_uses_max: Option<u64>,
    /// As [`Token::allowed_ips`](crate::token::Token::allowed_ips).
    #[n(6)]
    pub secret_id_allowed_ips: Option<Vec<String>>,
}

/// All that its proposer says of a secret id. The MAC in its row is over the whole of it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SecretIdGrant {
    #[n(0)]
    pub role: AppRoleId,
    #[n(1)]
    pub accessor: Accessor,
    #[n(2)]
    pub fingerprint: TokenFingerprint,
    #[n(3)]
    pub created_at: Timestamp,
    /// Goes with its tokens.
    #[n(4)]
    pub metadata: TokenMetadata,
    /// Absent: it doesn't expire.
    #[n(5)]
    pub expires_at: Option<Timestamp>,
    /// Absent: as many as there are.
    #[n(6)]
    pub uses_max: Option<u64>,
    /// From where it is taken, as [`Token::allowed_ips`](crate::token::Token::allowed_ips).
    #[n(7)]
    pub allowed_ips: Option<Vec<String>>,
    /// From where its tokens are.
    #[n(8)]
    pub token_allowed_ips: Option<Vec<String>>,
}

impl SecretIdGrant {
    /// What it grants, as the bytes that its MAC is over.
    ///
    /// # Errors
    /// [`EncodeError`].
    pub fn granted(&self) -> Result<Vec<u8>, EncodeError> {
        encode_after(grant::SECRET_ID_LABEL, self)
    }
}

/// A secret id, as stored.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AppRoleSecretId {
    #[n(0)]
    pub grant: SecretIdGrant,
    /// Over [`SecretIdGrant::granted`].
    #[n(1)]
    pub mac: GrantMac,
    #[n(2)]
    pub uses: u64,
}

impl AppRoleSecretId {
    /// Absent: as many as there are.
    #[must_use]
    pub fn uses_left(&self) -> Option<u64> {
        self.grant.uses_max.map(|max| max.saturating_sub(self.uses))
    }

    /// Whether backups hold it. One with so many uses is for one start of a machine, or some: it is made anew.
    pub(crate) fn is_in_backups(&self) -> bool {
        self.grant.uses_max.is_none()
    }

    /// Neither expired nor used up.
    #[must_use]
    pub fn live(&self, now: Timestamp) -> bool {
        !expired(self.grant.expires_at, now) && self.uses_left() != Some(0)
    }
}
