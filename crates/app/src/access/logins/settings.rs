//! Lookup of auth mounts and their methods.

use hyperion_vault_auth::{Declaration, Method};
use hyperion_vault_core::auth::{AuthMethod, AuthMount, AuthName};
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::state::table::roles;

use super::Logins;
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

    pub fn mount(&self) -> &AuthMount {
        &self.mount
    }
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

    /// Returns the declarations of the registered methods.
    pub fn declarations(&self) -> impl Iterator<Item = &'static Declaration> {
        self.methods.iter().map(|method| method.declaration())
    }

    /// A method that is not registered has no routes.
    #[must_use]
    pub fn declaration(&self, method: AuthMethod) -> &'static Declaration {
        self.declarations().find(|declared| declared.method == method).unwrap_or(&Declaration::EMPTY)
    }

    /// Returns the method for a type such as `approle`.
    #[must_use]
    pub fn method_of_type(&self, name: &str) -> Option<AuthMethod> {
        let found = self.declarations().find(|declared| declared.types.iter().any(|(own, _)| *own == name));
        found.map(|declared| declared.method)
    }

    pub(super) fn implementation(&self, method: AuthMethod) -> Result<&dyn Method, AppError> {
        let found = self.methods.iter().find(|found| found.declaration().method == method);
        found.map(|found| &**found).ok_or_else(|| {
            AppError::Invalid("this server does not support the type of this auth method".to_owned())
        })
    }
}
