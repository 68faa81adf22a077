//! Rate limit quotas. They share one cluster setting, so a request finds them with one read, and a write can atomically rule
//! out a second quota for the same path.

use minicbor::{Decode, Encode};

use super::AuthName;
use crate::service_token::Accessor;
use crate::short_text::ShortText;
use crate::time::Seconds;

/// Fits a mount's path and a secret's name.
const PATH_BYTES_MAX: usize = 1_024;

/// A path of the Vault API without `/v1/`, or a part of one.
pub type QuotaPath = ShortText<PATH_BYTES_MAX>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Quotas {
    /// `None` until it is first written.
    #[n(0)]
    pub config: Option<QuotaConfig>,
    /// Sorted by name.
    #[n(1)]
    pub rate_limits: Vec<RateLimit>,
}

impl Quotas {
    /// Returns the mount and name under which the setting is stored. No auth mount begins with a slash.
    #[must_use]
    pub fn setting_key() -> (AuthName, AuthName) {
        (AuthName::parse("/quotas").unwrap_or_default(), AuthName::default())
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct QuotaConfig {
    /// Prefixes of the paths to which no quota applies.
    #[n(0)]
    pub exempt_paths: Vec<QuotaPath>,
    #[n(1)]
    pub sends_headers: bool,
    /// Only reported back, because refusals are always audited.
    #[n(2)]
    pub audits_refusals: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RateLimit {
    /// Random for each write, which therefore resets the counts on every node.
    #[n(0)]
    pub id: u64,
    #[n(1)]
    pub name: AuthName,
    #[n(2)]
    pub scope: QuotaScope,
    #[n(3)]
    pub allowance: Allowance,
    /// Only reported back, because there are no namespaces.
    #[n(4)]
    pub is_inheritable: bool,
}

/// The requests that a quota covers.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct QuotaScope {
    #[n(0)]
    pub mount: QuotaMount,
    /// The path below the mount, or a prefix followed by `*`. Empty for the whole mount.
    #[n(1)]
    pub suffix: QuotaPath,
    /// Unless empty, only logins with this role are covered.
    #[n(2)]
    pub role: AuthName,
}

/// Identifies a mount, so that a quota follows a move and does not apply to a later mount at the same path.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum QuotaMount {
    #[n(0)]
    All,
    /// A mount that always exists, such as `sys`.
    #[n(1)]
    BuiltIn(#[n(0)] AuthName),
    /// An additional KV mount or a secrets engine.
    #[n(2)]
    Secrets(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]),
    #[n(3)]
    Auth(#[n(0)] AuthName, #[n(1)] Accessor),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Allowance {
    #[n(0)]
    pub rate: Rate,
    #[n(1)]
    pub interval: Seconds,
    /// How long a client that exceeds the rate is refused. With zero, only until the interval ends.
    #[n(2)]
    pub block_interval: Seconds,
    /// Whether all addresses are counted together.
    #[n(3)]
    pub is_shared: bool,
}

/// Requests per interval. Stored as the bits of an `f64`, because a fraction must read back unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Rate(#[n(0)] u64);

impl Rate {
    /// Returns `None` unless `rate` is positive and finite.
    #[must_use]
    pub fn new(rate: f64) -> Option<Rate> {
        (rate.is_finite() && rate > 0.0).then_some(Rate(rate.to_bits()))
    }

    #[must_use]
    pub const fn get(self) -> f64 {
        f64::from_bits(self.0)
    }

    /// The nearest whole number of requests, and at least one.
    #[must_use]
    pub fn requests(self) -> u64 {
        (self.get().round() as u64).max(1)
    }
}
