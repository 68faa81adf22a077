//! `min_wrapping_ttl` and `max_wrapping_ttl`. A rule that has either grants nothing to a request whose response is not
//! wrapped, and only the Vault API wraps responses.

use std::fmt;
use std::sync::Arc;

use super::explain::secret_paths;
use super::operation::Folder;
use super::{Acl, Denied, Operation, Principal};
use crate::duration::format_go;
use crate::name::SecretName;
use crate::time::Seconds;

/// The TTLs with which a response must be wrapped. Without either limit, it need not be wrapped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WrappingLimits {
    pub(super) min: Option<Seconds>,
    pub(super) max: Option<Seconds>,
}

impl WrappingLimits {
    pub(super) const NONE: WrappingLimits = WrappingLimits { min: None, max: None };

    pub(super) fn requires_wrapping(self) -> bool {
        self != WrappingLimits::NONE
    }

    /// `ttl` is `None` for a response that is not wrapped.
    pub(super) fn admit(self, ttl: Option<Seconds>) -> bool {
        match ttl {
            Some(ttl) => self.min.is_none_or(|min| min <= ttl) && self.max.is_none_or(|max| ttl <= max),
            None => !self.requires_wrapping(),
        }
    }

    /// Returns the shortest TTL that satisfies the limits, if any does.
    pub(super) fn shortest(self) -> Option<Seconds> {
        Some(self.min.unwrap_or(Seconds::new(1))).filter(|ttl| self.admit(Some(*ttl)))
    }

    /// Combines two rules for the same path. As in OpenBao, the lower minimum and the lower maximum apply.
    pub(super) fn merge(self, other: WrappingLimits) -> WrappingLimits {
        WrappingLimits { min: lower(self.min, other.min), max: lower(self.max, other.max) }
    }

    /// Returns the limits that admit only what both admit.
    pub(super) fn intersection(self, other: WrappingLimits) -> WrappingLimits {
        WrappingLimits { min: self.min.max(other.min), max: lower(self.max, other.max) }
    }
}

fn lower(one: Option<Seconds>, other: Option<Seconds>) -> Option<Seconds> {
    one.into_iter().chain(other).min()
}

/// Describes the limits as in `a TTL of at least 1m0s and at most 10m0s`.
impl fmt::Display for WrappingLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.min.map(format_go), self.max.map(format_go)) {
            (Some(min), Some(max)) => write!(f, "a TTL of at least {min} and at most {max}"),
            (Some(min), None) => write!(f, "a TTL of at least {min}"),
            (None, Some(max)) => write!(f, "a TTL of at most {max}"),
            (None, None) => f.write_str("any TTL"),
        }
    }
}

impl Acl {
    /// Returns the limits on `path` that a request can satisfy, each with the ACL of such a request. This is for
    /// reviews, and authorizes nothing.
    pub fn wrapped_requests(self: &Arc<Acl>, path: &str) -> impl Iterator<Item = (WrappingLimits, Arc<Acl>)> {
        let limits = Vec::from_iter(self.wrapping_limits(path));
        limits
            .into_iter()
            .filter_map(|limits| Some((limits, Arc::clone(self).wrapped_for(limits.shortest()?))))
    }

    /// Explains a denial, if the request fails the limits of the rule that applies to `path`.
    pub(super) fn wrapping_denial(&self, path: &str) -> Option<Denied> {
        self.wrapping_limits(path).find(|limits| !limits.admit(self.wrap_ttl())).map(Denied::Unwrapped)
    }
}

impl Principal {
    /// Returns the denial if `operation` is not allowed, and a rule that affects it requires wrapping.
    #[must_use]
    pub fn wrapping_denial(&self, operation: Operation, name: &SecretName) -> Option<Denied> {
        if !self.acl.has_wrapping_limits() || self.may(operation, name) {
            return None;
        }
        let paths = secret_paths(self.acl.version_of(&self.mount), &self.mount, operation, name);
        paths.iter().find_map(|path| self.acl.wrapping_denial(path))
    }

    /// Says why the token may not list a folder such as `db/`.
    #[must_use]
    pub fn list_denial(&self, folder: &str) -> Denied {
        let section = Folder::Metadata.path_in(self.acl.version_of(&self.mount));
        let path = [self.mount.path(), section, folder].concat();
        self.acl.wrapping_denial(&path).unwrap_or_else(|| Denied::missing("list", folder))
    }
}
