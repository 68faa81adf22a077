//! Preserves the token that requested a restore, so that the caller is not locked out by the backup's contents.

use crate::name::TokenName;
use crate::policy::Role;
use crate::service_token::ServiceToken;
use crate::state::slot::{InSlot, OtherSlot};
use crate::state::table::{roles, service_tokens, token_fingerprints, tokens};
use crate::state::{Bearer, Rows, RowsMut, StateFault, bearer, content};
use crate::time::Timestamp;
use crate::token::{Token, TokenFingerprint};

/// The admin who requested a restore.
pub(super) struct RestoreCaller {
    /// The caller's token followed by its ancestors.
    chain: Vec<Bearer>,
    /// The roles of all of them.
    roles: Vec<Role>,
    /// The token's name, or the accessor of a service token.
    pub(super) name: TokenName,
}

impl RestoreCaller {
    /// Looks up the caller. Returns `None` unless the token is valid and has admin rights.
    pub(super) fn find(
        rows: &dyn Rows,
        fingerprint: &TokenFingerprint,
        now: Timestamp,
    ) -> Result<Option<RestoreCaller>, StateFault> {
        let Some(token) = bearer::find(rows, fingerprint)? else { return Ok(None) };
        let Some(ancestors) = bearer::ancestors(rows, token.parent())? else { return Ok(None) };
        let (Some(name), own_roles) = (name_of(&token), token_roles(&token, rows)?) else { return Ok(None) };
        let is_root = matches!(&token, Bearer::Service(token) if token.grant.policies.contains_root());
        let is_admin = is_root || own_roles.iter().any(|role| role.is_admin);
        let chain: Vec<_> = [token].into_iter().chain(ancestors).collect();
        if !is_admin || !chain.iter().all(|bearer| bearer.is_live(now)) {
            return Ok(None);
        }
        let mut roles = Vec::new();
        for bearer in &chain {
            roles.extend(token_roles(bearer, rows)?);
        }
        Ok(Some(RestoreCaller { chain, roles, name }))
    }

    /// Whether the backup defines one of the caller's roles differently. Preserving that role would change the
    /// permissions of restored tokens.
    pub(super) fn has_role_conflict(&self, rows: &dyn Rows) -> Result<bool, StateFault> {
        for role in &self.roles {
            if roles::get(&OtherSlot(rows), &role.name)?.is_some_and(|staged| !grants_the_same(&staged, role))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Copies the caller's tokens and roles into the staging slot.
    pub(super) fn keep(&self, rows: &mut dyn RowsMut) -> Result<(), StateFault> {
        let staged = &mut InSlot::other(rows);
        self.roles.iter().try_for_each(|role| content::put_role(staged, role))?;
        self.chain.iter().try_for_each(|bearer| match bearer {
            Bearer::Named(token) => keep_named(token, staged),
            Bearer::Service(token) => keep_service(token, staged),
        })
    }
}

fn name_of(bearer: &Bearer) -> Option<TokenName> {
    match bearer {
        Bearer::Named(token) => Some(token.name.clone()),
        Bearer::Service(token) => TokenName::parse(&token.grant.accessor.to_string()).ok(),
    }
}

/// Returns the token's roles, skipping any that don't exist.
fn token_roles(bearer: &Bearer, rows: &dyn Rows) -> Result<Vec<Role>, StateFault> {
    bearer.roles().iter().filter_map(|name| roles::get(rows, name).transpose()).collect()
}

fn grants_the_same(one: &Role, other: &Role) -> bool {
    one.is_admin == other.is_admin && one.rules == other.rules
}

/// The backup may have another token with the same chosen ID. The caller's token replaces it.
fn keep_service(token: &ServiceToken, staged: &mut dyn RowsMut) -> Result<(), StateFault> {
    if let Some(hash) = &token.grant.chosen_id {
        if let Some(other) = service_tokens::by_chosen_id(staged, hash)?
            && other.grant.accessor != token.grant.accessor
        {
            service_tokens::remove(staged, &other, token.grant.created_at)?;
        }
        if let Some(name) = token_fingerprints::get(staged, hash)? {
            revoke(&name, token.grant.created_at, staged)?;
        }
    }
    service_tokens::put(staged, token)
}

fn keep_named(token: &Token, staged: &mut dyn RowsMut) -> Result<(), StateFault> {
    if let Some(other) = service_tokens::by_chosen_id(staged, &token.fingerprint)? {
        service_tokens::remove(staged, &other, token.created_at)?;
    }
    // A restored token with the same fingerprint but a different name would shadow this one.
    match token_fingerprints::get(staged, &token.fingerprint)? {
        Some(name) if name != token.name => revoke(&name, token.created_at, staged)?,
        _ => {}
    }
    content::put_token(staged, token)
}

/// Revokes a staged token.
pub(super) fn revoke(name: &TokenName, at: Timestamp, staged: &mut dyn RowsMut) -> Result<(), StateFault> {
    match tokens::get(staged, name)? {
        Some(token) => content::put_token(staged, &Token { revoked_at: Some(at), mac: None, ..token }),
        None => Ok(()),
    }
}
