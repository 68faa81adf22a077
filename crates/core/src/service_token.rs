//! Service tokens: what logins and `auth/token/create` give. Beside the tokens that people make and name ([`Token`]), these
//! come by the million, end by themselves, and have policies of which several hold at once.
//!
//! [`Token`]: crate::token::Token

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use minicbor::{Decode, Encode};

use crate::auth::AuthName;
use crate::grant::{self, GrantMac};
use crate::limits::{
    SERVICE_TOKEN_BYTES_MAX, TOKEN_METADATA_KEY_BYTES_MAX, TOKEN_METADATA_KEYS_MAX,
    TOKEN_METADATA_VALUE_BYTES_MAX, TOKEN_TEXT_BYTES_MAX,
};
use crate::name::RoleName;
use crate::policy_name::PolicyNames;
use crate::rotation::expired;
use crate::short_text::{ShortText, ShortTextError};
use crate::state::{EncodeError, encode_after};
use crate::time::{Seconds, Timestamp};
use crate::token::{TokenFingerprint, TokenRefusal, allows};
use crate::token_limits::TokenLimits;

/// The feature level from which every node checks a token's source at renewal.
pub const RENEWAL_CHECKS_SINCE: u32 = 10;

/// Names a token, a secret id or a one-time answer without being one: 16 random bytes. It may stand in logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct Accessor(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]);

impl Accessor {
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> Accessor {
        Accessor(bytes)
    }

    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// Reads what [`Display`](fmt::Display) writes: 32 hexadecimal digits.
    #[must_use]
    pub fn parse(text: &str) -> Option<Accessor> {
        let is_hex = text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let number = u128::from_str_radix(text, 16).ok().filter(|_| is_hex)?;
        Some(Accessor(number.to_be_bytes()))
    }
}

impl fmt::Display for Accessor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

/// A text that goes with a token: where it was made, what it is called.
pub type TokenText = ShortText<TOKEN_TEXT_BYTES_MAX>;

/// Short texts by key that go with a token, such as the claims that a login was let in for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct TokenMetadata(
    #[n(0)] BTreeMap<ShortText<TOKEN_METADATA_KEY_BYTES_MAX>, ShortText<TOKEN_METADATA_VALUE_BYTES_MAX>>,
);

/// Why texts can't go with a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenMetadataError {
    #[error("must have at most {TOKEN_METADATA_KEYS_MAX} keys")]
    TooManyKeys,
    #[error("a key {0}")]
    Key(ShortTextError),
    #[error("a value {0}")]
    Value(ShortTextError),
}

impl TokenMetadata {
    /// Of a key that stands there twice the last value counts.
    ///
    /// # Errors
    /// [`TokenMetadataError`] says which limit is passed.
    pub fn parse<'t>(
        texts: impl IntoIterator<Item = (&'t str, &'t str)>,
    ) -> Result<TokenMetadata, TokenMetadataError> {
        let mut metadata = BTreeMap::new();
        for (key, value) in texts {
            let key = ShortText::parse(key).map_err(TokenMetadataError::Key)?;
            metadata.insert(key, ShortText::parse(value).map_err(TokenMetadataError::Value)?);
            if metadata.len() > TOKEN_METADATA_KEYS_MAX {
                return Err(TokenMetadataError::TooManyKeys);
            }
        }
        Ok(TokenMetadata(metadata))
    }

    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter().find_map(|(own, value)| (own == key).then_some(value))
    }

    /// Keys and values, by key.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }
}

/// The token that another was made with, and dies with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum TokenParent {
    /// One that has a name, by its fingerprint: the name may come to be another's.
    #[n(0)]
    Named(#[n(0)] TokenFingerprint),
    #[n(1)]
    Service(#[n(0)] Accessor),
}

/// All that its proposer says of a service token. The MAC in its row is over the whole of it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TokenGrant {
    #[n(0)]
    pub accessor: Accessor,
    #[n(1)]
    pub fingerprint: TokenFingerprint,
    #[n(2)]
    pub policies: PolicyNames,
    /// Roles of the vault's own API that it has besides; at most `TOKEN_ROLES_MAX`.
    #[n(3)]
    pub roles: Vec<RoleName>,
    #[n(4)]
    pub created_at: Timestamp,
    /// The call that made it, such as `auth/approle/login`.
    #[n(5)]
    pub path: TokenText,
    /// Who has it, for the audit log: `repo:org/app:ref:main`.
    #[n(6)]
    pub identity: TokenText,
    #[n(7)]
    pub display_name: TokenText,
    #[n(8)]
    pub metadata: TokenMetadata,
    /// Its bearer can log in again: such a token is in no backup.
    #[n(9)]
    pub is_login: bool,
    #[n(10)]
    pub is_renewable: bool,
    /// Absent: it doesn't expire.
    #[n(11)]
    pub expires_at: Option<Timestamp>,
    /// The life that it was made with.
    #[n(12)]
    pub ttl: Option<Seconds>,
    /// Counted from when it was made; no renewal goes past it.
    #[n(13)]
    pub explicit_max_ttl: Option<Seconds>,
    /// The life that each renewal gives it.
    #[n(14)]
    pub period: Option<Seconds>,
    /// Absent: as many as there are.
    #[n(15)]
    pub uses_max: Option<u64>,
    /// Absent: an orphan.
    #[n(16)]
    pub parent: Option<TokenParent>,
    /// As [`Token::allowed_ips`](crate::token::Token::allowed_ips).
    #[n(17)]
    pub allowed_ips: Option<Vec<String>>,
    /// The role of `auth/token/roles` that it was made by.
    #[n(18)]
    pub token_role: Option<AuthName>,
    /// Maximum TTL of the role and mount at issuance. Stored only below feature level [`RENEWAL_CHECKS_SINCE`], for nodes that
    /// don't read the current limits at renewal.
    #[n(19)]
    pub max_ttl: Option<Seconds>,
    /// The group mappings that applied at a JWT or OIDC login. Stored from feature level [`RENEWAL_CHECKS_SINCE`] on.
    #[n(20)]
    pub groups: Option<Vec<AuthName>>,
    /// The user's other groups, so that a renewal notices when one gets a mapping. `None` if they were not recorded.
    #[n(21)]
    pub unmapped_groups: Option<Vec<AuthName>>,
}

impl TokenGrant {
    /// Creates a grant with the given limits. It has no rights and no parent, and is not renewable.
    #[must_use]
    pub fn new(
        accessor: Accessor,
        fingerprint: TokenFingerprint,
        created_at: Timestamp,
        limits: &TokenLimits,
    ) -> TokenGrant {
        let TokenLimits { expires_at, max_ttl, explicit_max_ttl, period, uses_max, capped_from: _ } = *limits;
        TokenGrant {
            accessor,
            fingerprint,
            created_at,
            expires_at,
            ttl: expires_at.map(|end| end.since(created_at)),
            max_ttl,
            explicit_max_ttl,
            period,
            uses_max,
            policies: PolicyNames::default(),
            roles: Vec::new(),
            path: TokenText::default(),
            identity: TokenText::default(),
            display_name: TokenText::default(),
            metadata: TokenMetadata::default(),
            is_login: false,
            is_renewable: false,
            parent: None,
            allowed_ips: None,
            token_role: None,
            groups: None,
            unmapped_groups: None,
        }
    }

    /// What the token grants, as the bytes that its MAC is over.
    ///
    /// # Errors
    /// [`EncodeError`].
    pub fn granted(&self) -> Result<Vec<u8>, EncodeError> {
        encode_after(grant::SERVICE_TOKEN_LABEL, self)
    }

    /// The same with another end: what a renewal makes of it, and what that needs a MAC over.
    #[must_use]
    pub fn renewed(&self, expires_at: Timestamp) -> TokenGrant {
        TokenGrant { expires_at: Some(expires_at), ..self.clone() }
    }

    /// The latest end that a renewal may give it; absent: any.
    #[must_use]
    pub fn expires_at_max(&self) -> Option<Timestamp> {
        let shortest = [self.explicit_max_ttl, self.max_ttl].into_iter().flatten().min();
        shortest.map(|ttl| self.created_at.plus(ttl))
    }

    /// Whether it is worth to be in a backup: neither had again by logging in, nor made for so many uses.
    pub(crate) fn is_lasting(&self) -> bool {
        !self.is_login && self.uses_max.is_none()
    }

    /// Whether it takes more than [`SERVICE_TOKEN_BYTES_MAX`].
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        !self.granted().is_ok_and(|bytes| bytes.len() <= SERVICE_TOKEN_BYTES_MAX)
    }
}

/// A service token, as stored.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ServiceToken {
    #[n(0)]
    pub grant: TokenGrant,
    /// Over [`TokenGrant::granted`].
    #[n(1)]
    pub mac: GrantMac,
    /// Uses that were counted, of a token that has so many at most.
    #[n(2)]
    pub uses: u64,
    #[n(3)]
    pub renewed_at: Option<Timestamp>,
    /// The latest end that it ever had, if a renewal gave it an earlier one since: an old backup may say so.
    #[n(4)]
    pub expired_latest_at: Option<Timestamp>,
}

impl ServiceToken {
    /// Absent: as many as there are.
    #[must_use]
    pub fn uses_left(&self) -> Option<u64> {
        self.grant.uses_max.map(|max| max.saturating_sub(self.uses))
    }

    /// Neither expired nor used up.
    #[must_use]
    pub fn live(&self, now: Timestamp) -> bool {
        !expired(self.grant.expires_at, now) && self.uses_left() != Some(0)
    }

    /// As [`Token::admits`](crate::token::Token::admits). What it descends from is not asked here.
    ///
    /// # Errors
    /// [`TokenRefusal`] says why not.
    pub fn admits(&self, client: IpAddr, now: Timestamp) -> Result<(), TokenRefusal> {
        if !self.live(now) {
            return Err(TokenRefusal::Expired);
        }
        match &self.grant.allowed_ips {
            Some(entries) if !allows(entries, client) => Err(TokenRefusal::Address),
            _ => Ok(()),
        }
    }

    /// From when on no backup can hold it living; absent: never.
    pub(crate) fn is_past_at(&self) -> Option<Timestamp> {
        self.expired_latest_at.or(self.grant.expires_at)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn an_accessor_is_read_as_it_is_written() {
        let accessor = Accessor::from_bytes([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 255]);
        assert_eq!(accessor.to_string(), "000102030405060708090a0b0c0d0eff");
        assert_eq!(Accessor::parse(&accessor.to_string()), Some(accessor));
        for bad in ["", "00", "+00102030405060708090a0b0c0d0eff", "0g0102030405060708090a0b0c0d0eff"] {
            assert_eq!(Accessor::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn metadata_is_short() {
        let metadata = TokenMetadata::parse([("b", "1"), ("a", "2"), ("b", "3")]).unwrap();
        assert_eq!(metadata.iter().collect::<Vec<_>>(), [("a", "2"), ("b", "3")]);
        let long = "x".repeat(TOKEN_METADATA_VALUE_BYTES_MAX + 1);
        assert!(matches!(TokenMetadata::parse([("a", long.as_str())]), Err(TokenMetadataError::Value(_))));
        assert!(matches!(TokenMetadata::parse([(long.as_str(), "")]), Err(TokenMetadataError::Key(_))));
        let many: Vec<_> = (0..=TOKEN_METADATA_KEYS_MAX).map(|number| number.to_string()).collect();
        let many = many.iter().map(|key| (key.as_str(), ""));
        assert_eq!(TokenMetadata::parse(many), Err(TokenMetadataError::TooManyKeys));
    }
}
