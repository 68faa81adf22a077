//! Whether the login method that gave a token is still there, and the user or role that it gave it for.
//!
//! No command says so of the tokens: there may be a million. It is told from what a token and the settings say of themselves, each
//! time that the token is used.

use super::bearer::{self, Bearer};
use super::rows::{Rows, StateFault};
use super::table::auth_settings::{self, StoredSetting};
use super::table::restore;
use crate::auth::{AuthKind, AuthMethod, AuthName, AuthSetting};
use crate::service_token::TokenGrant;
use crate::time::{Seconds, Timestamp};

/// The end of the calls that log somebody in, after the name of the mount. Behind the second there may be the name of a user.
const SIGN_ON_CALL: &str = "/oidc/callback";
const LOGIN_CALL: &str = "login";
/// As long as this after a restore the token that asked for it counts whatever became of its login: time to set that up again.
const KEPT_AFTER_RESTORE: Seconds = Seconds::new(3_600);

/// As [`logins_stand`], of a token whose ancestors are looked up first.
///
/// # Errors
/// [`StateFault`].
pub fn login_stands(rows: &dyn Rows, bearer: &Bearer, now: Timestamp) -> Result<bool, StateFault> {
    let ancestors = bearer::ancestors(rows, bearer.parent())?.unwrap_or_default();
    logins_stand(rows, [bearer].into_iter().chain(&ancestors), now)
}

/// Whether a token counts as far as logins go: each that it comes from could still give its token. `line`: the token and all that
/// it descends from.
///
/// # Errors
/// [`StateFault`].
pub fn logins_stand<'b>(
    rows: &dyn Rows,
    line: impl Iterator<Item = &'b Bearer> + Clone,
    now: Timestamp,
) -> Result<bool, StateFault> {
    for bearer in line.clone() {
        if !login_is_there(rows, bearer, now)? {
            return restored(rows, line, now);
        }
    }
    Ok(true)
}

/// Whether one of them asked for a restore a moment ago. Its login may not have been in the backup, which is to lock nobody out who
/// restores it.
fn restored<'b>(
    rows: &dyn Rows,
    mut line: impl Iterator<Item = &'b Bearer>,
    now: Timestamp,
) -> Result<bool, StateFault> {
    let last = restore::get(rows)?.last.filter(|last| now < last.at.plus(KEPT_AFTER_RESTORE));
    let Some(last) = last else { return Ok(false) };
    let is_caller = |bearer: &Bearer| match bearer {
        Bearer::Named(_) => false,
        Bearer::Service(token) => token.grant.accessor.to_string() == last.by.as_str(),
    };
    Ok(line.any(is_caller))
}

/// Whether the login that gave this very token could give it again. Of a token that no login gave there is nothing to look up.
///
/// # Errors
/// [`StateFault`].
pub fn login_is_there(rows: &dyn Rows, bearer: &Bearer, now: Timestamp) -> Result<bool, StateFault> {
    let grant = match bearer {
        Bearer::Service(token) if token.grant.is_login => &token.grant,
        _ => return Ok(true),
    };
    // A call is kept as far as there is room: of a mount with the longest name this can't be told.
    let Some(mount) = login_mount(grant) else { return Ok(true) };
    let found = auth_settings::get(rows, &mount, AuthKind::Mount, &AuthName::default())?;
    let Some(found) = found.filter(|found| is_of_then(found, grant, now)) else { return Ok(false) };
    let AuthSetting::Mount(method) = &found.setting else { return Ok(false) };
    let Some((kind, key)) = holder_of(method.method) else { return Ok(false) };
    let Some(name) = named_in_metadata(grant, key) else { return Ok(true) };
    Ok(auth_settings::get(rows, &mount, kind, &name)?.is_some_and(|found| is_of_then(&found, grant, now)))
}

/// Returns the kind and name of the role or user that a login token was issued for.
#[must_use]
pub fn login_role(grant: &TokenGrant, method: AuthMethod) -> Option<(AuthKind, AuthName)> {
    let (kind, key) = holder_of(method)?;
    Some((kind, named_in_metadata(grant, key)?))
}

/// The auth method writes this key last, so client-supplied metadata can't override it.
fn named_in_metadata(grant: &TokenGrant, key: &str) -> Option<AuthName> {
    AuthName::parse(grant.metadata.get(key)?).ok()
}

/// Whether it was there when the token was issued. One that was deleted and made anew is another, whatever it is called.
fn is_of_then(found: &StoredSetting, grant: &TokenGrant, now: Timestamp) -> bool {
    // What is from the future came with the backup of a cluster whose clock was ahead, and was there before any token of now.
    found.created_at <= grant.created_at || found.created_at > now
}

/// What a method gives tokens for, and the metadata of the token that names it.
fn holder_of(method: AuthMethod) -> Option<(AuthKind, &'static str)> {
    Some(match method {
        AuthMethod::Token => return None,
        AuthMethod::AppRole => (AuthKind::AppRole, "role_name"),
        AuthMethod::Jwt => (AuthKind::JwtRole, "role"),
        AuthMethod::Kubernetes => (AuthKind::KubernetesRole, "role"),
        AuthMethod::UserPass => (AuthKind::User, "username"),
        AuthMethod::Certificate => (AuthKind::CertificateRole, "cert_name"),
    })
}

/// The mount of `auth/MOUNT/login`, `auth/MOUNT/login/USER` or `auth/MOUNT/oidc/callback`. It may have slashes; no user has.
#[must_use]
pub fn login_mount(grant: &TokenGrant) -> Option<AuthName> {
    let call = grant.path.as_str().strip_prefix("auth/")?;
    let mount = call.strip_suffix(SIGN_ON_CALL).or_else(|| {
        let (before, last) = call.rsplit_once('/')?;
        let of_user = before.strip_suffix(LOGIN_CALL).and_then(|mount| mount.strip_suffix('/'));
        of_user.or((last == LOGIN_CALL).then_some(before))
    })?;
    AuthName::parse(mount).ok()
}
