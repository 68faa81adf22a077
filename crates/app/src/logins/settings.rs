//! Lookup of auth mounts and their settings.

use hyperion_vault_core::auth::{AuthMethod, AuthMount, AuthName, MethodSetting};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::state::table::roles;

use super::{LoginError, Logins};
use crate::error::AppError;

/// An enabled auth method, obtained from [`Logins::mounted`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MountedAuthMethod {
    name: AuthName,
    mount: AuthMount,
}

impl MountedAuthMethod {
    /// The mount name, such as `approle` or `gitlab`.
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

/// A partial update to a setting.
pub trait SettingInput: Sync {
    type Setting: MethodSetting;

    /// Applies the update to `old` and validates the result.
    fn apply(&self, old: Option<Self::Setting>) -> Result<Self::Setting, AppError>;
}

impl Logins {
    /// Returns the auth method mounted at `auth/<name>`, if any.
    pub fn mounted(&self, name: &str) -> Result<Option<MountedAuthMethod>, AppError> {
        let Ok(name) = AuthName::parse(name) else { return Ok(None) };
        Ok(self.settings.mount(&name)?.map(|mount| MountedAuthMethod { name, mount }))
    }

    /// Returns the auth method mounted at or above `auth/<path>`, if any.
    pub fn containing(&self, path: &str) -> Result<Option<MountedAuthMethod>, AppError> {
        Ok(self.settings.mount_containing(path)?.map(|(name, mount)| MountedAuthMethod { name, mount }))
    }

    /// Returns the names that match no native API role and therefore grant nothing yet.
    pub fn missing_roles(&self, names: &[String]) -> Result<Vec<String>, AppError> {
        let view = self.replica.view();
        let mut missing = Vec::new();
        for text in names {
            // Invalid names are rejected when the setting is written.
            let Ok(name) = RoleName::parse(text) else { continue };
            if roles::get(&*view, &name)?.is_none() {
                missing.push(text.clone());
            }
        }
        Ok(missing)
    }

    pub(super) fn setting<S: MethodSetting>(
        &self,
        mounted: &MountedAuthMethod,
        name: &AuthName,
    ) -> Result<Option<S>, AppError> {
        self.settings.find(&mounted.name, name)
    }

    /// Returns the auth method's configuration.
    pub(super) fn config<S: MethodSetting>(&self, mounted: &MountedAuthMethod) -> Result<S, LoginError> {
        let config = self.setting(mounted, &AuthName::default())?;
        config.ok_or(LoginError::UnknownRole("the auth method is not configured"))
    }
}

/// Builds a validation error from a field name and the rule it violates.
pub(super) fn invalid(field: &str, rule: impl std::fmt::Display) -> AppError {
    AppError::Invalid(format!("{field} {rule}"))
}

/// Parses a non-empty role or user name.
pub(super) fn name(field: &str, text: &str) -> Result<AuthName, AppError> {
    if text.is_empty() {
        return Err(invalid(field, "must not be empty"));
    }
    AuthName::parse(text).map_err(|error| invalid(field, error))
}
