//! The resources that all clients draw on, and the quota of them that one owner may hold.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::auth::AuthName;
use crate::identity::IdentityId;
use crate::limits::{AUTH_NAME_BYTES_MAX, CHARGED_BYTES_MIN};
use crate::name::TokenName;
use crate::service_token::Accessor;
use crate::short_text::ShortText;

const LOGIN: &str = "login:";
const ENTITY: &str = "entity:";
const TOKEN: &str = "token:";
const ACCESSOR: &str = "accessor:";
const ANONYMOUS: &str = "anonymous";
const UNKNOWN: &str = "unknown";
const OWNER_BYTES_MAX: usize = LOGIN.len() + 2 * AUTH_NAME_BYTES_MAX + 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
#[repr(u8)]
pub enum Resource {
    /// Service tokens, by number.
    #[n(0)]
    Tokens = 0,
    /// Wrapped responses and one-time shares, in bytes.
    #[n(1)]
    OneTime = 1,
    /// The secrets in cubbyholes, in bytes.
    #[n(2)]
    Cubbyhole = 2,
    /// The stored records of X.509 and SSH certificates, in bytes.
    #[n(3)]
    Certificates = 3,
    #[n(4)]
    Leases = 4,
    #[n(5)]
    SecretIds = 5,
}

impl Resource {
    pub const ALL: [Resource; 6] = [
        Resource::Tokens,
        Resource::OneTime,
        Resource::Cubbyhole,
        Resource::Certificates,
        Resource::Leases,
        Resource::SecretIds,
    ];

    pub fn parse(text: &str) -> Result<Resource, UsageError> {
        Resource::ALL.into_iter().find(|resource| resource.as_str() == text).ok_or(UsageError::Resource)
    }

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Resource::Tokens => "tokens",
            Resource::OneTime => "one-time",
            Resource::Cubbyhole => "cubbyhole",
            Resource::Certificates => "certificates",
            Resource::Leases => "leases",
            Resource::SecretIds => "secret-ids",
        }
    }

    #[must_use]
    pub const fn unit(self) -> &'static str {
        match self {
            Resource::Tokens => "tokens",
            Resource::OneTime | Resource::Cubbyhole | Resource::Certificates => "bytes",
            Resource::Leases => "leases",
            Resource::SecretIds => "secret IDs",
        }
    }

    /// Ends the message for an exhausted quota.
    pub(crate) const fn advice(self) -> &'static str {
        match self {
            Resource::Tokens => "tokens; reuse or revoke tokens, or wait for them to expire",
            Resource::OneTime => {
                "bytes of wrapped responses and shares; open or revoke some, or wait for them to expire"
            }
            Resource::Cubbyhole => "bytes in cubbyholes; delete some secrets or revoke their tokens",
            Resource::Certificates => {
                "bytes of stored certificates; reuse certificates, or wait for expired ones to be removed"
            }
            Resource::Leases => "leases; reuse or revoke leases, or wait for them to expire",
            Resource::SecretIds => "secret IDs; destroy unused ones, and give new ones a TTL",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UsageError {
    #[error("resource must be tokens, one-time, cubbyhole, certificates, leases or secret-ids")]
    Resource,
    #[error("owner must be written as in the usage report, such as login:approle/ci")]
    Owner,
}

/// Whose quota something counts towards. It grants nothing, so no MAC covers it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Owner(#[n(0)] String);

impl Owner {
    pub fn parse(text: &str) -> Result<Owner, UsageError> {
        let has_kind = [LOGIN, ENTITY, TOKEN, ACCESSOR].iter().any(|kind| text.starts_with(kind))
            || [ANONYMOUS, UNKNOWN].contains(&text);
        let is_valid = has_kind && ShortText::<OWNER_BYTES_MAX>::parse(text).is_ok();
        is_valid.then(|| Owner(text.to_owned())).ok_or(UsageError::Owner)
    }

    pub(crate) fn login(mount: &AuthName, role: &AuthName) -> Owner {
        Owner(format!("{LOGIN}{mount}/{role}"))
    }

    pub(crate) fn entity(id: IdentityId) -> Owner {
        Owner(format!("{ENTITY}{id}"))
    }

    pub(crate) fn named_token(name: &TokenName) -> Owner {
        Owner(format!("{TOKEN}{name}"))
    }

    pub(crate) fn service_token(accessor: Accessor) -> Owner {
        Owner(format!("{ACCESSOR}{accessor}"))
    }

    /// All requests without a token.
    #[must_use]
    pub fn anonymous() -> Owner {
        Owner(ANONYMOUS.to_owned())
    }

    /// Holds what cannot be traced to its creator.
    pub(crate) fn unknown() -> Owner {
        Owner(UNKNOWN.to_owned())
    }

    #[must_use]
    pub fn as_entity(&self) -> Option<IdentityId> {
        IdentityId::parse(self.0.strip_prefix(ENTITY)?)
    }

    #[must_use]
    pub fn as_service_token(&self) -> Option<Accessor> {
        Accessor::parse(self.0.strip_prefix(ACCESSOR)?)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The owners of a service token and of what it creates.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Ownership {
    #[n(0)]
    pub owner: Owner,
    /// `None` if what the token creates also belongs to `owner`.
    #[n(1)]
    pub creates_for: Option<Owner>,
}

/// The most that one owner may hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Quotas {
    #[n(0)]
    pub tokens: u64,
    #[n(1)]
    pub one_time_bytes: u64,
    #[n(2)]
    pub cubbyhole_bytes: u64,
    /// `None` below feature level `RECORD_OWNERS_SINCE`.
    #[n(3)]
    pub records: Option<RecordQuotas>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RecordQuotas {
    #[n(0)]
    pub certificate_bytes: u64,
    #[n(1)]
    pub leases: u64,
    #[n(2)]
    pub secret_ids: u64,
}

impl Default for RecordQuotas {
    /// Applies until a leader sets others. Changing it would make replicas of different versions diverge.
    fn default() -> RecordQuotas {
        RecordQuotas { certificate_bytes: 1 << 30, leases: 250_000, secret_ids: 250_000 }
    }
}

impl Default for Quotas {
    /// Applies until a leader sets others. Changing it would make replicas of different versions diverge.
    fn default() -> Quotas {
        Quotas { tokens: 100_000, one_time_bytes: 16 << 20, cubbyhole_bytes: 16 << 20, records: None }
    }
}

impl Quotas {
    #[must_use]
    pub fn of(self, resource: Resource) -> u64 {
        let records = self.records.unwrap_or_default();
        match resource {
            Resource::Tokens => self.tokens,
            Resource::OneTime => self.one_time_bytes,
            Resource::Cubbyhole => self.cubbyhole_bytes,
            Resource::Certificates => records.certificate_bytes,
            Resource::Leases => records.leases,
            Resource::SecretIds => records.secret_ids,
        }
    }
}

/// Returns what a stored value counts towards a quota.
pub(crate) fn charged_bytes(ciphertext: &[u8]) -> u64 {
    (ciphertext.len() as u64).max(CHARGED_BYTES_MIN)
}
