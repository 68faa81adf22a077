//! Whose token a request has, whichever kind it is of.

use std::net::IpAddr;

use super::rows::{Rows, StateFault};
use super::table::{service_tokens, token_fingerprints, tokens};
use crate::grant::GrantMac;
use crate::limits::TOKEN_ANCESTORS_MAX;
use crate::service_token::{Accessor, ServiceToken, TokenParent};
use crate::state::EncodeError;
use crate::time::Timestamp;
use crate::token::{Token, TokenFingerprint, TokenRefusal};

/// A token of either kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Bearer {
    /// Made by a person, with a name and one role.
    Named(Box<Token>),
    /// Made by a login or with another token.
    Service(Box<ServiceToken>),
}

/// A token that counts by its row, and those that it counts by. The rows are as they were read: before anything is granted,
/// the MAC of each has to be verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authenticated {
    pub bearer: Bearer,
    /// The tokens that it descends from, nearest first.
    pub ancestors: Vec<Bearer>,
}

/// Why a token doesn't count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BearerRefusal {
    /// There is no row of it: it never was one, or has ended.
    #[error("unknown token")]
    Unknown,
    #[error(transparent)]
    Refused(#[from] TokenRefusal),
    #[error("a token that it descends from doesn't count any more")]
    Ancestor,
}

impl Bearer {
    /// What its row grants, as the bytes that its MAC is over.
    ///
    /// # Errors
    /// [`EncodeError`].
    pub fn granted(&self) -> Result<Vec<u8>, EncodeError> {
        match self {
            Bearer::Named(token) => Ok(token.granted()),
            Bearer::Service(token) => token.grant.granted(),
        }
    }

    /// Absent: the row grants nothing.
    #[must_use]
    pub fn mac(&self) -> Option<GrantMac> {
        match self {
            Bearer::Named(token) => token.mac,
            Bearer::Service(token) => Some(token.mac),
        }
    }

    /// Whether it counts for a request from `client` at `now`, as far as it alone can say.
    ///
    /// # Errors
    /// [`TokenRefusal`] says why not.
    pub fn admits(&self, client: IpAddr, now: Timestamp) -> Result<(), TokenRefusal> {
        match self {
            Bearer::Named(token) => token.admits(client, now),
            Bearer::Service(token) => token.admits(client, now),
        }
    }

    /// Neither revoked nor expired, as far as it alone can say.
    #[must_use]
    pub fn live(&self, now: Timestamp) -> bool {
        match self {
            Bearer::Named(token) => token.live(now),
            Bearer::Service(token) => token.live(now),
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

    pub(super) fn parent(&self) -> Option<TokenParent> {
        match self {
            Bearer::Named(_) => None,
            Bearer::Service(token) => token.grant.parent,
        }
    }

    /// Whether a backup holds it, if it holds what it descends from.
    fn is_lasting(&self) -> bool {
        match self {
            Bearer::Named(token) => token.revoked_at.is_none(),
            Bearer::Service(token) => token.grant.is_lasting(),
        }
    }
}

impl Authenticated {
    /// The token and all that it descends from: each has to be what the vault wrote.
    pub fn line(&self) -> impl Iterator<Item = &Bearer> + Clone {
        [&self.bearer].into_iter().chain(&self.ancestors)
    }
}

/// Whose token it is, if it counts for a request from `client` at `now`. A token counts only while every one that it descends
/// from does, and from no address that one of them isn't for.
///
/// # Errors
/// [`StateFault`]; inside, [`BearerRefusal`] says why it doesn't count.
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

/// The token of a fingerprint, whether it counts or not.
///
/// # Errors
/// [`StateFault`].
pub fn find(rows: &dyn Rows, fingerprint: &TokenFingerprint) -> Result<Option<Bearer>, StateFault> {
    Ok(match named(rows, fingerprint)? {
        Some(named) => Some(named),
        None => service_tokens::by_fingerprint(rows, fingerprint)?.map(Box::new).map(Bearer::Service),
    })
}

/// The token of a fingerprint, if it and all that it descends from count at `now`, from whatever address.
///
/// # Errors
/// [`StateFault`].
pub fn find_live(
    rows: &dyn Rows,
    fingerprint: &TokenFingerprint,
    now: Timestamp,
) -> Result<Option<Bearer>, StateFault> {
    let Some(bearer) = find(rows, fingerprint)?.filter(|bearer| bearer.live(now)) else { return Ok(None) };
    Ok(is_live(rows, bearer.parent(), now)?.then_some(bearer))
}

/// The service token of an accessor, if it and all that it descends from count at `now`.
///
/// # Errors
/// [`StateFault`].
pub fn service_token_live(
    rows: &dyn Rows,
    accessor: &Accessor,
    now: Timestamp,
) -> Result<Option<ServiceToken>, StateFault> {
    let found = service_tokens::get(rows, accessor)?.filter(|token| token.live(now));
    let Some(token) = found else { return Ok(None) };
    Ok(is_live(rows, token.grant.parent, now)?.then_some(token))
}

fn named(rows: &dyn Rows, fingerprint: &TokenFingerprint) -> Result<Option<Bearer>, StateFault> {
    let Some(name) = token_fingerprints::get(rows, fingerprint)? else { return Ok(None) };
    let token = tokens::get(rows, &name)?.filter(|token| token.fingerprint == *fingerprint);
    Ok(token.map(Box::new).map(Bearer::Named))
}

/// What descends from `parent`, from there on, nearest first; absent where one of them is gone, or where there are more than
/// [`TOKEN_ANCESTORS_MAX`].
///
/// # Errors
/// [`StateFault`].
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

/// Whether a token that descends from `parent` counts at `now` as far as that goes.
pub(super) fn is_live(
    rows: &dyn Rows,
    parent: Option<TokenParent>,
    now: Timestamp,
) -> Result<bool, StateFault> {
    let ancestors = ancestors(rows, parent)?;
    Ok(ancestors.is_some_and(|ancestors| ancestors.iter().all(|ancestor| ancestor.live(now))))
}

/// Whether backups hold the token: it is lasting, and so is all that it descends from.
pub(super) fn is_in_backups(rows: &dyn Rows, token: &ServiceToken) -> Result<bool, StateFault> {
    if !token.grant.is_lasting() {
        return Ok(false);
    }
    let ancestors = ancestors(rows, token.grant.parent)?;
    Ok(ancestors.is_some_and(|ancestors| ancestors.iter().all(Bearer::is_lasting)))
}
