//! Settings for the AppRole auth method, in which a client logs in with a role ID and a secret ID.

use minicbor::{Decode, Encode};

use super::{AuthName, Fallback, TokenSettings};
use crate::auth::GuardedBytes;
use crate::grant::{self, GrantMac};
use crate::rotation::expired;
use crate::service_token::{Accessor, TokenMetadata};
use crate::state::{EncodeError, encode_after};
use crate::time::{Seconds, Timestamp};
use crate::token::TokenFingerprint;
use crate::usage::Owner;

/// A role's random internal ID. Recreating a role assigns a new ID, which invalidates the old secret IDs.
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
    /// The ID that clients send at login. Unique within the mount.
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
    /// See [`Token::allowed_ips`](crate::token::Token::allowed_ips).
    #[n(6)]
    pub secret_id_allowed_ips: Option<Vec<String>>,
    #[n(7)]
    pub fallback: Option<Fallback>,
}

/// The fields of a secret ID that its MAC covers.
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
    /// Copied to the tokens issued for this secret ID.
    #[n(4)]
    pub metadata: TokenMetadata,
    /// `None` if the secret ID never expires.
    #[n(5)]
    pub expires_at: Option<Timestamp>,
    /// `None` allows unlimited uses.
    #[n(6)]
    pub uses_max: Option<u64>,
    /// Addresses allowed to log in. See [`Token::allowed_ips`](crate::token::Token::allowed_ips).
    #[n(7)]
    pub allowed_ips: Option<Vec<String>>,
    /// Addresses allowed to use the issued tokens.
    #[n(8)]
    pub token_allowed_ips: Option<Vec<String>>,
    /// In the [sealed](crate::state::sealed) form, the ciphertext of the fingerprint and metadata.
    #[n(12)]
    pub sealed: Option<GuardedBytes>,
    /// The TTL that was asked for, if the mount's maximum shortened it. Terraform replaces a secret ID that shows another.
    #[n(13)]
    pub requested_ttl: Option<Seconds>,
}

impl SecretIdGrant {
    /// Returns the MAC input for the secret ID.
    pub fn mac_input(&self) -> Result<Vec<u8>, EncodeError> {
        encode_after(grant::SECRET_ID_LABEL, self)
    }
}

/// The stored record of a secret ID.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AppRoleSecretId {
    #[n(0)]
    pub grant: SecretIdGrant,
    /// MAC over [`SecretIdGrant::mac_input`].
    #[n(1)]
    pub mac: GrantMac,
    #[n(2)]
    pub uses: u64,
    /// Whose quota it counts towards.
    #[n(3)]
    pub owner: Option<Owner>,
}

impl AppRoleSecretId {
    /// Returns `None` if there is no use limit.
    #[must_use]
    pub fn uses_left(&self) -> Option<u64> {
        self.grant.uses_max.map(|max| max.saturating_sub(self.uses))
    }

    /// Backups omit use-limited secret IDs, which can be issued again.
    pub(crate) fn is_in_backups(&self) -> bool {
        self.grant.uses_max.is_none()
    }

    /// Whether the secret ID is unexpired and has uses left.
    #[must_use]
    pub fn is_live(&self, now: Timestamp) -> bool {
        !expired(self.grant.expires_at, now) && self.uses_left() != Some(0)
    }
}
