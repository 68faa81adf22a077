//! Locates login roles, whose folder depends on the type of the auth method.

use hyperion_vault_core::auth::SettingKind;

use crate::auth_methods::{auth_path, folder_of};
use crate::error::{invalid, unless_denied};
use crate::resource::Kind;
use crate::{Admin, Fields, Record, Resource, Result};

const ROLES: &str = "role";
const CERTIFICATES: &str = "certs";

impl Admin {
    /// Locates a login role, which need not exist. `method` is the path of the auth method.
    pub async fn login_role(&self, method: &str, name: &str) -> Result<Resource> {
        let method = auth_path(method)?;
        let folder = self.role_folder(method, name).await?;
        let kind = if folder == CERTIFICATES { Kind::CertificateRole } else { Kind::LoginRole };
        Resource::new(kind, format!("auth/{method}/{folder}"), name)
    }

    pub async fn login_roles(&self, method: &str) -> Result<Vec<Record>> {
        let method = auth_path(method)?;
        self.records(&format!("auth/{method}/{}", self.role_folder(method, "").await?)).await
    }

    /// `name` is empty for a listing.
    async fn role_folder(&self, method: &str, name: &str) -> Result<&'static str> {
        if method == "token" {
            return Err(invalid(
                "the token auth method has no login roles; token roles are at auth/token/roles",
            ));
        }
        let Some(kind) = self.auth_type(method).await? else {
            return Ok(if self.has_certificate_roles(method, name).await? { CERTIFICATES } else { ROLES });
        };
        for (rows, instead) in [(SettingKind::User, "users"), (SettingKind::UserMapping, "group mappings")] {
            if folder_of(&kind, rows).is_some() {
                return Err(invalid(format!("auth method {method} has {instead} instead of login roles")));
            }
        }
        Ok(folder_of(&kind, SettingKind::CertificateRole).unwrap_or(ROLES))
    }

    /// For a token that cannot read the method's type: infers it from the routes that exist or are permitted.
    async fn has_certificate_roles(&self, method: &str, name: &str) -> Result<bool> {
        let path = |folder| format!("auth/{method}/{folder}/{name}");
        let probe = match name {
            "" => self.list(&path(ROLES), &[]).await.map(drop),
            _ => self.get::<Fields>(&path(ROLES)).await.map(drop),
        };
        match probe {
            Err(error) if error.is_unsupported() => Ok(true),
            Err(error) if error.is_denied() => {
                Ok(!self.is_permitted(&path(ROLES)).await? && self.is_permitted(&path(CERTIFICATES)).await?)
            }
            probe => probe.map(|()| false),
        }
    }

    async fn is_permitted(&self, path: &str) -> Result<bool> {
        Ok(unless_denied(self.capabilities(path).await)?.is_some_and(|granted| granted != ["deny"]))
    }
}
