//! Lookup of auth mounts and their settings.

use hyperion_vault_core::auth::{AuthMethod, AuthMount, AuthName, MethodSetting};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::state::table::roles;

use super::{LoginError, Logins};
use crate::error::AppError;

/// A login method that is there. Only [`Logins::mounted`] finds one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mounted {
    name: AuthName,
    mount: AuthMount,
}

impl Mounted {
    /// `approle`, `gitlab`.
    #[must_use]
    pub fn name(&self) -> &AuthName {
        &self.name
    }

    #[must_use]
    pub fn method(&self) -> AuthMethod {
        self.mount.method
    }

    pub(super) fn mount(&self) -> &AuthMount {
        &self.mount
    }
}

/// What is asked of a setting.
pub trait SettingInput: Sync {
    type Setting: MethodSetting;

    /// What was asked for in place of what was.
    ///
    /// # Errors
    /// [`AppError::Invalid`] says what isn't right.
    fn apply(&self, old: Option<Self::Setting>) -> Result<Self::Setting, AppError>;
}

impl Logins {
    /// The method that stands at a path, without `auth/` before it.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn mounted(&self, name: &str) -> Result<Option<Mounted>, AppError> {
        let Ok(name) = AuthName::parse(name) else { return Ok(None) };
        Ok(self.settings.mount(&name)?.map(|mount| Mounted { name, mount }))
    }

    /// Those of the names that are no role of the vault's own API: so far they grant nothing.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn missing_roles(&self, names: &[String]) -> Result<Vec<String>, AppError> {
        let view = self.replica.view();
        let mut missing = Vec::new();
        for text in names {
            // What can't be a name is refused by whoever writes the setting.
            let Ok(name) = RoleName::parse(text) else { continue };
            if roles::get(&*view, &name)?.is_none() {
                missing.push(text.clone());
            }
        }
        Ok(missing)
    }

    pub(super) fn setting<S: MethodSetting>(
        &self,
        mounted: &Mounted,
        name: &AuthName,
    ) -> Result<Option<S>, AppError> {
        self.settings.find(&mounted.name, name)
    }

    /// What the method as a whole is set to.
    pub(super) fn config<S: MethodSetting>(&self, mounted: &Mounted) -> Result<S, LoginError> {
        let config = self.setting(mounted, &AuthName::default())?;
        config.ok_or(LoginError::UnknownRole("the login method isn't configured yet"))
    }
}

/// What breaks a rule, in a text for people.
pub(super) fn invalid(what: &str, rule: impl std::fmt::Display) -> AppError {
    AppError::Invalid(format!("{what} {rule}"))
}

/// The name of a role or a user.
pub(super) fn name(what: &str, text: &str) -> Result<AuthName, AppError> {
    if text.is_empty() {
        return Err(invalid(what, "must not be empty"));
    }
    AuthName::parse(text).map_err(|error| invalid(what, error))
}
