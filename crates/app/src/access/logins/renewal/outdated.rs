//! Finds out whether a new login would have a permission that a token lacks.

use hyperion_vault_core::auth::{AuthName, TokenSettings};
use hyperion_vault_core::identity::ResolvedEntity;
use hyperion_vault_core::policy::{Denied, Principal};
use hyperion_vault_core::state::{Bearer, login_role};

use super::find_source;
use crate::access::identity::{IdentityReader, RightsReader};
use crate::access::logins::Logins;
use crate::access::logins::current::possible_rights;
use crate::access::logins::issue::policies;
use crate::access::service_tokens::TokenRef;
use crate::error::AppError;

impl Logins {
    /// Uses only the replicated state, and so assumes that a directory or identity provider would report the same groups.
    #[must_use]
    pub fn would_new_login_help(&self, caller: &Principal, denied: &Denied) -> bool {
        if matches!(denied, Denied::Address { .. } | Denied::Because(_)) || denied.is_lifted_for(caller) {
            return false;
        }
        match self.after_new_login(caller) {
            Ok(next) => next.is_some_and(|next| denied.is_lifted_for(&next)),
            Err(error) => {
                tracing::debug!(%error, "cannot tell whether a new login would be denied too");
                false
            }
        }
    }

    fn after_new_login(&self, caller: &Principal) -> Result<Option<Principal>, AppError> {
        let found = TokenRef::Fingerprint(caller.fingerprint).find_valid(&self.replica, &self.grants)?;
        let Some(Bearer::Service(token)) = found else { return Ok(None) };
        let Some(grant) = self.login_behind(&token.grant)? else { return Ok(None) };
        let (path, mount, source) = find_source(&self.settings, &grant)?;
        let Some(mut settings) = source.token_settings().cloned() else { return Ok(None) };
        let view = self.replica.view();
        let reader = IdentityReader::new(&view, &self.grants);
        let Ok(mut entity) = grant.entity.map(|id| reader.resolve(id)).transpose() else { return Ok(None) };
        if source.has_groups() {
            let predicted = match (&entity, login_role(&grant, mount.method)) {
                (Some(entity), Some((_, role))) if source.is_for_people() => {
                    self.next_login(entity, &path, &role)?
                }
                _ => None,
            };
            if let Some((token, resolved)) = predicted {
                settings = token;
                entity = Some(resolved);
            } else if grant.groups.is_some() && grant.unmapped_groups.is_some() {
                settings =
                    possible_rights(reader, (&path, &mount), &source, &grant)?.pop().unwrap_or(settings);
            } else {
                return Ok(None);
            }
        }
        let acl =
            self.acls.of((&policies(&settings)?, &settings.roles), entity.as_ref(), &view, &self.grants)?;
        Ok(acl.map(|acl| Principal { acl, ..caller.clone() }))
    }

    /// Includes user mappings and external groups. Returns `None` if the person's last login used another role.
    fn next_login(
        &self,
        person: &ResolvedEntity,
        path: &AuthName,
        role: &AuthName,
    ) -> Result<Option<(TokenSettings, ResolvedEntity)>, AppError> {
        let view = self.replica.view();
        let logins = RightsReader::new(IdentityReader::new(&view, &self.grants))?.logins(&person.entity)?;
        let login = logins.into_iter().find(|login| login.path == *path && login.sso_user.is_none());
        let login = login.filter(|login| login.role.as_ref().is_some_and(|(name, _)| name == role));
        Ok(login.and_then(|login| login.token.zip(login.entity)))
    }
}
