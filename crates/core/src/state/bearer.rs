//! Looks up and validates bearer tokens.

use std::net::IpAddr;

use super::rows::{Rows, StateFault};
use super::table::{service_tokens, token_fingerprints, tokens};
use crate::grant::GrantMac;
use crate::limits::TOKEN_ANCESTORS_MAX;
use crate::name::RoleName;
use crate::policy_name::PolicyNames;
use crate::service_token::{Accessor, ServiceToken, TokenParent};
use crate::state::EncodeError;
use crate::time::Timestamp;
use crate::token::{Token, TokenFingerprint, TokenRefusal};

/// A named token or a service token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Bearer {
    /// Issued by an admin, with a name.
    Named(Box<Token>),
    /// Issued by a login or by another token.
    Service(Box<ServiceToken>),
}

/// A valid token and its ancestors. The caller must verify each row's MAC before granting access.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authenticated {
    pub bearer: Bearer,
    /// The token's ancestors, parent first.
    pub ancestors: Vec<Bearer>,
}

/// The reason a token was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BearerRefusal {
    /// The token was never issued, or its row has been removed.
    #[error("unknown token")]
    Unknown,
    #[error(transparent)]
    Refused(#[from] TokenRefusal),
    #[error("an ancestor of the token is not valid")]
    Ancestor,
}

impl Bearer {
    /// Returns the token's MAC input.
    pub fn mac_input(&self) -> Result<Vec<u8>, EncodeError> {
        match self {
            Bearer::Named(token) => Ok(token.mac_input()),
            Bearer::Service(token) => token.grant.mac_input(),
        }
    }

    /// The token's own roles, without those of its entity and groups.
    #[must_use]
    pub fn roles(&self) -> &[RoleName] {
        match self {
            Bearer::Named(token) => &token.permissions.roles,
            Bearer::Service(token) => &token.grant.roles,
        }
    }

    /// The token's own policies, without those of its entity and groups.
    #[must_use]
    pub fn policies(&self) -> &PolicyNames {
        match self {
            Bearer::Named(token) => &token.permissions.policies,
            Bearer::Service(token) => &token.grant.policies,
        }
    }

    /// Returns the row's MAC. A row without one grants nothing.
    #[must_use]
    pub fn mac(&self) -> Option<GrantMac> {
        match self {
            Bearer::Named(token) => token.mac,
            Bearer::Service(token) => Some(token.mac),
        }
    }

    /// Checks the token's validity and address restrictions, ignoring its ancestors.
    pub fn admits(&self, client: IpAddr, now: Timestamp) -> Result<(), TokenRefusal> {
        match self {
            Bearer::Named(token) => token.admits(client, now),
            Bearer::Service(token) => token.admits(client, now),
        }
    }

    /// Returns whether the token is neither revoked nor expired, ignoring its ancestors.
    #[must_use]
    pub fn is_live(&self, now: Timestamp) -> bool {
        match self {
            Bearer::Named(token) => token.is_live(now),
            Bearer::Service(token) => token.is_live(now),
        }
    }

    /// `None` if the token never expires by itself.
    #[must_use]
    pub fn expires_at(&self) -> Option<Timestamp> {
        match self {
            Bearer::Named(token) => token.expires_at,
            Bearer::Service(token) => token.grant.expires_at,
        }
    }

    /// Returns how a child refers to the token.
    #[must_use]
    pub fn as_parent(&self) -> TokenParent {
        match self {
            Bearer::Named(token) => TokenParent::Named(token.fingerprint),
            Bearer::Service(token) => TokenParent::Service(token.grant.accessor),
        }
    }

    pub(super) fn parent(&self) -> Option<TokenParent> {
        match self {
            Bearer::Named(_) => None,
            Bearer::Service(token) => token.grant.parent,
        }
    }

    /// Returns whether the token is eligible for backups, ignoring its ancestors.
    fn is_backup_eligible(&self) -> bool {
        match self {
            Bearer::Named(token) => token.revoked_at.is_none(),
            Bearer::Service(token) => token.grant.is_backup_eligible(),
        }
    }
}

impl Authenticated {
    /// Iterates over the token and its ancestors.
    pub fn chain(&self) -> impl Iterator<Item = &Bearer> + Clone {
        [&self.bearer].into_iter().chain(&self.ancestors)
    }
}

/// Authenticates a token. It and all its ancestors must be valid at `now` and allow `client`.
pub fn authenticate(
    rows: &dyn Rows,
    fingerprint: &TokenFingerprint,
    client: IpAddr,
    now: Timestamp,
) -> Result<Result<Authenticated, BearerRefusal>, StateFault> {
    let Some(bearer) = find(rows, fingerprint)? else { return Ok(Err(BearerRefusal::Unknown)) };
    if let Err(refusal) = bearer.admits(client, now) {
        return Ok(Err(refusal.into()));
    }
    let ancestors = ancestors(rows, bearer.parent())?
        .filter(|ancestors| ancestors.iter().all(|ancestor| ancestor.admits(client, now).is_ok()));
    Ok(ancestors.map(|ancestors| Authenticated { bearer, ancestors }).ok_or(BearerRefusal::Ancestor))
}

/// Looks up a token by fingerprint, even if it is no longer valid.
pub fn find(rows: &dyn Rows, fingerprint: &TokenFingerprint) -> Result<Option<Bearer>, StateFault> {
    Ok(match named(rows, fingerprint)? {
        Some(named) => Some(named),
        None => service_tokens::by_fingerprint(rows, fingerprint)?.map(Box::new).map(Bearer::Service),
    })
}

/// Looks up a token that is valid at `now`, as are its ancestors. Ignores address restrictions.
pub fn find_live(
    rows: &dyn Rows,
    fingerprint: &TokenFingerprint,
    now: Timestamp,
) -> Result<Option<Bearer>, StateFault> {
    let Some(bearer) = find(rows, fingerprint)?.filter(|bearer| bearer.is_live(now)) else { return Ok(None) };
    Ok(is_live(rows, bearer.parent(), now)?.then_some(bearer))
}

/// Looks up a service token by accessor, if it and its ancestors are valid at `now`.
pub fn service_token_live(
    rows: &dyn Rows,
    accessor: &Accessor,
    now: Timestamp,
) -> Result<Option<ServiceToken>, StateFault> {
    let found = service_tokens::get(rows, accessor)?.filter(|token| token.is_live(now));
    let Some(token) = found else { return Ok(None) };
    Ok(is_live(rows, token.grant.parent, now)?.then_some(token))
}

fn named(rows: &dyn Rows, fingerprint: &TokenFingerprint) -> Result<Option<Bearer>, StateFault> {
    let Some(name) = token_fingerprints::get(rows, fingerprint)? else { return Ok(None) };
    let token = tokens::get(rows, &name)?.filter(|token| token.fingerprint == *fingerprint);
    Ok(token.map(Box::new).map(Bearer::Named))
}

/// Returns `parent` and its ancestors, nearest first. Returns `None` if one is missing or there are more than
/// [`TOKEN_ANCESTORS_MAX`].
pub fn ancestors(
    rows: &dyn Rows,
    mut parent: Option<TokenParent>,
) -> Result<Option<Vec<Bearer>>, StateFault> {
    let mut ancestors = Vec::new();
    while let Some(next) = parent {
        let found = match next {
            TokenParent::Named(fingerprint) => named(rows, &fingerprint)?,
            TokenParent::Service(accessor) => {
                service_tokens::get(rows, &accessor)?.map(Box::new).map(Bearer::Service)
            }
        };
        let Some(found) = found.filter(|_| ancestors.len() < TOKEN_ANCESTORS_MAX) else { return Ok(None) };
        parent = found.parent();
        ancestors.push(found);
    }
    Ok(Some(ancestors))
}

/// Returns whether `parent` and its ancestors are valid at `now`.
pub(super) fn is_live(
    rows: &dyn Rows,
    parent: Option<TokenParent>,
    now: Timestamp,
) -> Result<bool, StateFault> {
    let ancestors = ancestors(rows, parent)?;
    Ok(ancestors.is_some_and(|ancestors| ancestors.iter().all(|ancestor| ancestor.is_live(now))))
}

/// Returns whether the token and all its ancestors are eligible for backups.
pub(super) fn is_in_backups(rows: &dyn Rows, token: &ServiceToken) -> Result<bool, StateFault> {
    if !token.grant.is_backup_eligible() {
        return Ok(false);
    }
    let ancestors = ancestors(rows, token.grant.parent)?;
    Ok(ancestors.is_some_and(|ancestors| ancestors.iter().all(Bearer::is_backup_eligible)))
}
