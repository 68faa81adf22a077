//! Reserves to admins every change that would let an admin log in with less than the second factors that they need now.

use hyperion_vault_core::auth::AuthMount;
use hyperion_vault_core::identity::Identity;
use hyperion_vault_core::policy::Principal;

use super::Config;
use super::config::Constraints;
use crate::access::identity::{IdentityReader, Login, RightsReader};
use crate::access::logins::Logins;
use crate::error::AppError;

type Selector = fn(&Config, &AuthMount, Option<(&Identity, &[Identity])>) -> Constraints;

impl Config {
    pub(crate) const RESERVED: AppError = AppError::denied(
        "permission denied: only an admin can lift or change an MFA requirement of someone who may be an admin",
    );

    /// Whether `later`, under the settings `next`, meets every requirement of `login`, with the same methods.
    pub(crate) fn is_kept(&self, login: &Login, next: &Config, later: Option<&Login>) -> bool {
        let is_kept_by = |select: Selector| {
            let required = |config: &Config, own: Option<&Login>| {
                let resolved = own.and_then(|own| own.entity.as_ref());
                select(
                    config,
                    &login.mount,
                    resolved.map(|resolved| (&resolved.entity, resolved.groups.as_slice())),
                )
            };
            let after = required(next, later);
            required(self, Some(login)).values().all(|methods| after.values().any(|kept| kept == methods))
        };
        login.entity.is_some() && is_kept_by(Config::applying) && is_kept_by(Config::targeting)
    }

    pub(crate) fn targets_any(&self, groups: &[Identity]) -> bool {
        self.enforcements.values().any(|rule| groups.iter().any(|group| rule.groups.contains(&group.id)))
    }
}

impl Logins {
    /// Checks that the caller may replace the MFA settings `old` with `new`.
    pub(super) fn check_mfa_change(
        &self,
        caller: &Principal,
        old: &Config,
        new: &Config,
    ) -> Result<(), AppError> {
        if caller.authorize_admin().is_ok() || old.enforcements.is_empty() {
            return Ok(());
        }
        let view = self.replica.view();
        let rights = RightsReader::new(IdentityReader::new(&view, &self.grants))?;
        if rights.any_admin_login(|login| !old.is_kept(login, new, Some(login)))? {
            return Err(Config::RESERVED);
        }
        Ok(())
    }
}
