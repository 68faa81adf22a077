//! The username and password auth method.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthKind, AuthName, AuthSetting, GuardedBytes, User};
use hyperion_vault_core::lockout::Guess;
use hyperion_vault_core::policy::{Permit, Principal, call};
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::{Bearer, Command, ancestors, login_mount, login_role};
use zeroize::Zeroizing;

use super::issue::LoginIdentity;
use super::passwords::PASSWORD_BYTES_MAX;
use super::settings::invalid;
use super::token_input::TokenSettingsInput;
use super::{LoginError, Logins, MountedAuthMethod, Origin};
use crate::error::AppError;
use crate::identity::LoginAlias;
use crate::quotas::meter;
use crate::service_tokens::IssuedServiceToken;

/// The same error for an unknown user and a wrong password.
const INVALID_CREDENTIALS: LoginError = LoginError::WrongCredentials("invalid username or password");

/// An update to a user. `None` leaves a field unchanged.
#[derive(Default)]
pub struct UserInput {
    pub password: Option<Zeroizing<String>>,
    pub token: TokenSettingsInput,
}

/// A user who has just presented their password.
pub struct VerifiedUser {
    mounted: MountedAuthMethod,
    name: AuthName,
    hash: GuardedBytes,
}

impl Logins {
    /// Creates or updates a user. Usernames are case-insensitive, and a new user requires a password.
    pub async fn write_user(
        &self,
        permit: &Permit<call::WriteSetting<User>>,
        input: UserInput,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let UserInput { password, token } = input;
        let hash = match password {
            Some(password) => Some(self.hash_password(password).await?),
            None => None,
        };
        let change = |old: Option<User>| {
            let (old_hash, old_token) = old.map(|old| (old.password_hash, old.token)).unzip();
            let password_hash = hash.clone().or(old_hash).ok_or_else(|| invalid("password", "is missing"))?;
            Ok(User { password_hash, token: token.apply(old_token.unwrap_or_default())? })
        };
        self.settings.write(permit, audit, change).await
    }

    /// Changes only the password of an existing user.
    ///
    /// # Errors
    /// [`AppError::Invalid`] for an unknown user or an empty password.
    pub async fn set_password(
        &self,
        permit: &Permit<call::SetUserPassword>,
        password: Zeroizing<String>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let hash = self.hash_password(password).await?;
        let change =
            |old: Option<User>| Ok(User { password_hash: hash.clone(), ..old.ok_or_else(unknown_user)? });
        self.settings.change(permit, audit, change).await
    }

    /// Returns the user whose password login the caller's token descends from, if any.
    pub fn own_user(&self, caller: &Principal) -> Result<Option<(MountedAuthMethod, AuthName)>, AppError> {
        let view = self.replica.view();
        let Some(token) = service_tokens::by_fingerprint(&*view, &caller.fingerprint)? else {
            return Ok(None);
        };
        let login = match ancestors(&*view, token.grant.parent)?.and_then(|mut chain| chain.pop()) {
            Some(Bearer::Service(oldest)) => oldest.grant,
            _ => token.grant,
        };
        let mount = login_mount(&login).filter(|_| login.is_login);
        let Some(mounted) = mount.map(|mount| self.mounted(mount.as_str())).transpose()?.flatten() else {
            return Ok(None);
        };
        let user = login_role(&login, mounted.method()).filter(|(kind, _)| *kind == AuthKind::User);
        Ok(user.map(|(_, name)| (mounted, name)))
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
        match self.verify_user_password(&mounted, name.as_str(), password).await {
            Ok((name, user)) => Ok(Some(VerifiedUser { mounted, name, hash: user.password_hash })),
            Err(LoginError::App(error)) => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Changes the caller's own password. It needs no capability.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if the password was reset after it was verified.
    pub async fn change_own_password(
        &self,
        VerifiedUser { mounted, name, hash: old_hash }: VerifiedUser,
        password: Zeroizing<String>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        audit.set_name(&format!("{}/{name}", mounted.name()));
        let hash = self.hash_password(password).await?;
        let change = |old| match old {
            Some(AuthSetting::User(user)) if user.password_hash == old_hash => {
                Ok(AuthSetting::User(User { password_hash: hash.clone(), ..user }))
            }
            _ => Err(AppError::Conflict("the password has just been changed".to_owned())),
        };
        self.settings.put(mounted.name(), AuthKind::User, &name, change, audit).await
    }

    /// Changes only the policies of an existing user.
    ///
    /// # Errors
    /// [`AppError::Invalid`] for an unknown user.
    pub async fn set_user_policies(
        &self,
        permit: &Permit<call::SetUserPolicies>,
        policies: Option<Vec<String>>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let input = TokenSettingsInput { policies, ..TokenSettingsInput::default() };
        let change = |old: Option<User>| {
            let old = old.ok_or_else(unknown_user)?;
            Ok(User { token: input.apply(old.token)?, ..old })
        };
        self.settings.change(permit, audit, change).await
    }

    async fn hash_password(&self, password: Zeroizing<String>) -> Result<GuardedBytes, AppError> {
        if password.is_empty() || password.len() > PASSWORD_BYTES_MAX {
            return Err(invalid("password", format_args!("must have 1 to {PASSWORD_BYTES_MAX} bytes")));
        }
        self.passwords.hash(password, self.random()).await
    }

    /// Exchanges a username and password for a token.
    ///
    /// # Errors
    /// [`LoginError::WrongCredentials`], with the same message and timing for an unknown user and a wrong password.
    pub async fn log_in_by_password(
        &self,
        mounted: &MountedAuthMethod,
        (name, password): (&str, Zeroizing<String>),
        origin: Origin<'_>,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        meter::charge_path(|| origin.path.to_owned())?;
        let issued = match self.verify_user_password(mounted, name, password).await {
            Ok((name, user)) => {
                let identity = LoginIdentity {
                    subject: name.as_str(),
                    display_name: format!("{}-{name}", mounted.name()),
                    metadata: vec![("username".to_owned(), name.to_string())],
                    settings: &user.token,
                    groups: None,
                    alias: LoginAlias { is_person: true, ..LoginAlias::machine(name.as_str()) },
                };
                self.issue(mounted, origin, identity, audit, Command::IssueServiceToken).await
            }
            Err(error) => Err(error),
        };
        issued.inspect_err(|error| self.refused(mounted, None, error, audit))
    }

    async fn verify_user_password(
        &self,
        mounted: &MountedAuthMethod,
        name: &str,
        password: Zeroizing<String>,
    ) -> Result<(AuthName, User), LoginError> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(INVALID_CREDENTIALS);
        }
        let name = login_name(name);
        let user = name.as_ref().map(|name| self.setting::<User>(mounted, name)).transpose()?.flatten();
        let hash = user.as_ref().map(|user| user.password_hash.clone());
        let is_match = self.passwords.verify(password, hash).await?;
        name.zip(user).filter(|_| is_match).ok_or(INVALID_CREDENTIALS)
    }
}

impl MountedAuthMethod {
    /// Identifies a user's password for lockouts. All spellings of a name are one user, and so are all invalid names.
    #[must_use]
    pub fn password_guess(&self, name: &str) -> Guess {
        let name = login_name(name);
        Guess::Password(format!("{}/{}", self.name(), name.as_ref().map_or("", AuthName::as_str)).into())
    }
}

fn login_name(name: &str) -> Option<AuthName> {
    AuthName::parse(&name.to_lowercase()).ok()
}

fn no_user() -> AppError {
    AppError::Invalid("this token is not from a login with a password".to_owned())
}

fn unknown_user() -> AppError {
    invalid("username", "does not exist")
}
