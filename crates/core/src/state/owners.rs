//! Decides who owns a token and what it creates. A client can't get a new quota by logging in again or creating a token.

use super::bearer::{self, Bearer};
use super::login_source::{login_mount, login_role};
use super::rows::{Rows, StateFault};
use super::table::{cluster_settings, roles};
use crate::auth::{AuthMethod, AuthName, ClusterSetting, SettingKind};
use crate::service_token::{ServiceToken, TokenGrant};
use crate::token::TokenFingerprint;
use crate::usage::{Owner, Ownership};

/// A login token belongs to its role. What it creates belongs to its entity, if the role can have several.
#[must_use]
pub fn of_login(grant: &TokenGrant, mount: &AuthName, method: AuthMethod) -> Ownership {
    // All users of a directory log in with one role, but each has a share.
    let user = grant
        .metadata
        .get(crate::auth::UserMapping::USERNAME)
        .filter(|_| matches!(method, AuthMethod::Named(_)));
    let user = user.and_then(|name| AuthName::parse(name).ok());
    let role = user.or_else(|| login_role(grant, method).map(|(_, name)| name)).unwrap_or_default();
    let entity = grant.entity.filter(|_| method.has_shared_roles());
    Ownership { owner: Owner::login(mount, &role), creates_for: entity.map(Owner::entity) }
}

/// A created token belongs to its creator, even as an orphan. Admins create tokens for unrelated clients, so each of
/// those owns what it creates.
pub fn of_created(rows: &dyn Rows, grant: &TokenGrant, creator: &Bearer) -> Result<Ownership, StateFault> {
    let creates_for = is_root(rows, creator)?.then(|| Owner::service_token(grant.accessor));
    Ok(Ownership { owner: for_creator(rows, creator)?, creates_for })
}

/// Returns the owner of what `creator` creates.
pub fn for_creator(rows: &dyn Rows, creator: &Bearer) -> Result<Owner, StateFault> {
    match creator {
        Bearer::Named(token) => Ok(Owner::named_token(&token.name)),
        Bearer::Service(token) => {
            of_stored(rows, token).map(|found| found.creates_for.unwrap_or(found.owner))
        }
    }
}

/// Like [`for_creator`]. Returns `None` if no token has this fingerprint.
pub fn for_fingerprint(rows: &dyn Rows, token: &TokenFingerprint) -> Result<Option<Owner>, StateFault> {
    bearer::find(rows, token)?.map(|creator| for_creator(rows, &creator)).transpose()
}

/// Derives the ownership of a token that was stored without one. The limit on ancestors bounds the recursion.
pub(super) fn of_stored(rows: &dyn Rows, token: &ServiceToken) -> Result<Ownership, StateFault> {
    if let Some(ownership) = &token.ownership {
        return Ok(ownership.clone());
    }
    let grant = &token.grant;
    if let Some(mount) = login_mount(grant).filter(|_| grant.is_login)
        && let Some(found) = cluster_settings::get(rows, &mount, SettingKind::Mount, &AuthName::default())?
        && let ClusterSetting::Mount(enabled) = found.setting
    {
        return Ok(of_login(grant, &mount, enabled.method));
    }
    match bearer::ancestors(rows, grant.parent)?.unwrap_or_default().first() {
        Some(parent) => of_created(rows, grant, parent),
        None => {
            Ok(Ownership { owner: Owner::unknown(), creates_for: Some(Owner::service_token(grant.accessor)) })
        }
    }
}

/// Whether the token itself has the `root` policy or an admin role.
pub fn is_root(rows: &dyn Rows, token: &Bearer) -> Result<bool, StateFault> {
    if token.policies().contains_root() {
        return Ok(true);
    }
    for name in token.roles() {
        if roles::get(rows, name)?.is_some_and(|role| role.is_admin) {
            return Ok(true);
        }
    }
    Ok(false)
}
