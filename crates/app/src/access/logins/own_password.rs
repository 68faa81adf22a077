//! Lets users change their own password.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_auth::Credential;
use hyperion_vault_core::auth::{AuthName, ClusterSetting, GuardedBytes, SettingKind, User};
use hyperion_vault_core::lockout::Guess;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::service_token::{Accessor, TokenGrant};
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::{Bearer, ancestors, login_mount, login_role};
use hyperion_vault_core::user_password::check_length;
use zeroize::Zeroizing;

use super::host::MountHost;
use super::{LoginError, Logins, MountedAuthMethod};
use crate::error::AppError;

/// A user who has just presented their password or their invitation.
pub struct VerifiedUser {
    pub(super) mounted: MountedAuthMethod,
    pub(super) name: AuthName,
    pub(super) hash: GuardedBytes,
    /// The login with which they have presented their password.
    pub(super) login: Option<Accessor>,
}

impl VerifiedUser {
    #[must_use]
    pub fn mount(&self) -> &AuthName {
        self.mounted.name()
    }

    #[must_use]
    pub fn name(&self) -> &AuthName {
        &self.name
    }
}

impl Logins {
    /// Returns the user whose password login the caller's token descends from, if any.
    pub fn own_user(&self, caller: &Principal) -> Result<Option<(MountedAuthMethod, AuthName)>, AppError> {
        let Some(login) = self.oldest_ancestor(caller)? else { return Ok(None) };
        let mount = login_mount(&login).filter(|_| login.is_login);
        let Some(mounted) = mount.map(|mount| self.mounted(mount.as_str())).transpose()?.flatten() else {
            return Ok(None);
        };
        let user = login_role(&login, mounted.method()).filter(|(kind, _)| *kind == SettingKind::User);
        Ok(user.map(|(_, name)| (mounted, name)))
    }

    pub(super) fn oldest_ancestor(&self, caller: &Principal) -> Result<Option<TokenGrant>, AppError> {
        let view = self.replica.view();
        let Some(token) = service_tokens::by_fingerprint(&*view, &caller.fingerprint)? else {
            return Ok(None);
        };
        Ok(Some(match ancestors(&*view, token.grant.parent)?.and_then(|mut chain| chain.pop()) {
            Some(Bearer::Service(oldest)) => oldest.grant,
            _ => token.grant,
        }))
    }

    /// Identifies the caller's own password for lockouts.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the token is not from a password login.
    pub fn own_password_guess(&self, caller: &Principal) -> Result<Guess, AppError> {
        let (mounted, name) = self.own_user(caller)?.ok_or_else(no_user)?;
        Ok(mounted.password_guess(name.as_str()))
    }

    /// Checks the caller's current password, which proves that they are the user and not just a holder of a token.
    /// The caller must count `None` as a failed guess.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the token is not from a password login.
    pub async fn verify_own_password(
        &self,
        caller: &Principal,
        password: Zeroizing<String>,
    ) -> Result<Option<VerifiedUser>, AppError> {
        let (mounted, name) = self.own_user(caller)?.ok_or_else(no_user)?;
        // Read first, so that a reset during the verification is noticed when the password is changed.
        let Some(user) = self.settings.find::<User>(mounted.name(), &name)? else { return Ok(None) };
        let login = self.oldest_ancestor(caller)?.map(|login| login.accessor);
        let host = MountHost::new(self, mounted.name());
        let credential = Credential::Password { name: name.as_str(), password };
        let verified = self.implementation(mounted.method())?.verify(&host, credential).await;
        match verified.map_err(LoginError::from) {
            Ok(_) => Ok(Some(VerifiedUser { mounted, name, hash: user.password_hash, login })),
            Err(LoginError::App(error)) => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Changes the caller's own password, and ends their other logins. It needs no capability.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if the password was reset after it was verified.
    pub async fn change_own_password(
        &self,
        VerifiedUser { mounted, name, hash: old_hash, login }: VerifiedUser,
        password: Zeroizing<String>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        audit.set_name(&format!("{}/{name}", mounted.name()));
        check_length(&password).map_err(|error| AppError::Invalid(error.to_string()))?;
        let host = MountHost::new(self, mounted.name());
        let hash = self.implementation(mounted.method())?.hash_password(&host, password).await?;
        let change = |old| match old {
            Some(ClusterSetting::User(user)) if user.password_hash == old_hash => {
                Ok(ClusterSetting::User(User { password_hash: hash.clone(), ..user }))
            }
            _ => Err(AppError::Conflict("the password has just been changed".to_owned())),
        };
        self.settings.end_fallback((mounted.name(), SettingKind::User, &name), audit).await?;
        self.settings.put(mounted.name(), SettingKind::User, &name, change, audit).await?;
        Box::pin(self.end_logins(mounted.name(), &name, login, audit)).await
    }
}

fn no_user() -> AppError {
    AppError::Invalid("this token is not from a login with a password".to_owned())
}
