//! The username and password auth method.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthName, GuardedBytes, User};
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::state::Command;
use zeroize::Zeroizing;

use super::issue::LoginIdentity;
use super::passwords::PASSWORD_BYTES_MAX;
use super::settings::invalid;
use super::token_input::TokenSettingsInput;
use super::{LoginError, Logins, MountedAuthMethod, Origin};
use crate::error::AppError;
use crate::identity::LoginAlias;
use crate::service_tokens::IssuedServiceToken;

/// The same error for an unknown user and a wrong password.
const INVALID_CREDENTIALS: LoginError = LoginError::WrongCredentials("invalid username or password");

/// An update to a user. `None` leaves a field unchanged.
#[derive(Default)]
pub struct UserInput {
    pub password: Option<Zeroizing<String>>,
    pub token: TokenSettingsInput,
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
        let name = AuthName::parse(&name.to_lowercase()).ok();
        let user = name.as_ref().map(|name| self.setting::<User>(mounted, name)).transpose()?.flatten();
        let hash = user.as_ref().map(|user| user.password_hash.clone());
        let is_match = self.passwords.verify(password, hash).await?;
        name.zip(user).filter(|_| is_match).ok_or(INVALID_CREDENTIALS)
    }
}

fn unknown_user() -> AppError {
    invalid("username", "does not exist")
}
