//! Manages the mounts of auth methods.

mod affected_policies;
mod remount;

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthMethod, AuthMount, AuthName, ClusterSetting, SettingKind};
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::identity::Identity;
use hyperion_vault_core::limits::MOUNT_PATH_SEGMENTS_MAX;
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::service_token::{Accessor, TokenText};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::Effect;
use hyperion_vault_core::state::command::DeleteAuthMount;
use hyperion_vault_core::state::table::meta;

use crate::access::identity::Identities;
use crate::cluster_settings::{ClusterSettings, auth_name};
use crate::error::AppError;
use crate::mounts::MountChange;
use crate::state::replica::Replica;

/// The built-in token auth mount, which cannot be disabled.
pub const TOKEN_MOUNT: &str = "token";
/// XOR mask that derives the token mount's accessor from the cluster ID.
const TOKEN_ACCESSOR_MASK: u8 = 0x5a;

/// Enables, tunes, moves and disables auth methods.
pub struct AuthMounts {
    replica: Arc<Replica>,
    settings: Arc<ClusterSettings>,
    entropy: Arc<dyn Entropy>,
}

/// An auth method and its mount name.
#[derive(Debug, Clone)]
pub struct NamedMount {
    pub name: String,
    pub mount: AuthMount,
}

impl AuthMounts {
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        settings: Arc<ClusterSettings>,
        entropy: Arc<dyn Entropy>,
    ) -> AuthMounts {
        AuthMounts { replica, settings, entropy }
    }

    /// Returns all auth methods, sorted by mount name.
    pub fn logins(&self) -> Result<Vec<NamedMount>, AppError> {
        let found = self.settings.mounts()?.into_iter().filter_map(|found| match found.setting {
            ClusterSetting::Mount(mount) => Some(NamedMount { name: found.mount.to_string(), mount }),
            _ => None,
        });
        let mut mounts: Vec<_> = found.collect();
        if !mounts.iter().any(|mount| mount.name == TOKEN_MOUNT) {
            mounts.push(NamedMount { name: TOKEN_MOUNT.to_owned(), mount: self.token_mount()? });
            mounts.sort_by(|one, other| one.name.cmp(&other.name));
        }
        Ok(mounts)
    }

    /// Returns the auth method mounted at `name`, if any.
    pub fn login(&self, name: &str) -> Result<Option<AuthMount>, AppError> {
        let Ok(mount) = AuthName::parse(name) else { return Ok(None) };
        match self.settings.mount(&mount)? {
            None if name == TOKEN_MOUNT => Ok(Some(self.token_mount()?)),
            found => Ok(found),
        }
    }

    /// Enables an auth method. `is_oidc` mounts the JWT method under its alias `oidc`.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the path is in use.
    pub async fn enable(
        &self,
        permit: &Permit<call::EnableAuthMethod>,
        (method, is_oidc): (AuthMethod, bool),
        change: &MountChange,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let name = permit.target();
        check_path(name.as_str())?;
        let mut accessor = [0; 16];
        self.entropy.fill(&mut accessor);
        let make = |found: Option<ClusterSetting>| {
            if found.is_some() {
                return Err(AppError::Rejected(
                    ErrorCode::Conflict,
                    format!("path is already in use at {name}/"),
                ));
            }
            let accessor = Accessor::from_bytes(accessor);
            let new = AuthMount {
                method,
                accessor,
                description: text("")?,
                default_ttl: None,
                max_ttl: None,
                inert: None,
                former_paths: None,
            };
            let new = if is_oidc { new.as_oidc() } else { new };
            Ok(ClusterSetting::Mount(changed(new, change)?))
        };
        if let ClusterSetting::Mount(new) =
            make(self.settings.get(name, SettingKind::Mount, &AuthName::default())?)?
        {
            Box::pin(self.identities().refuse_leavers_at(&new, None, audit)).await?;
        }
        self.settings.put(name, SettingKind::Mount, &AuthName::default(), make, audit).await
    }

    /// Updates the description and TTLs of an auth mount.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the mount does not exist.
    pub async fn tune(
        &self,
        permit: &Permit<call::TuneAuthMethod>,
        change: &MountChange,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let (_, name) = permit.target();
        let built_in = if name.as_str() == TOKEN_MOUNT { Some(self.token_mount()?) } else { None };
        let make = |found| {
            let found = match found {
                Some(ClusterSetting::Mount(mount)) => Some(mount),
                _ => built_in.clone(),
            };
            let found = found.ok_or_else(|| {
                AppError::Rejected(ErrorCode::MountNotFound, format!("no mount at auth/{name}/"))
            })?;
            Ok(ClusterSetting::Mount(changed(found, change)?))
        };
        self.settings.put(name, SettingKind::Mount, &AuthName::default(), make, audit).await
    }

    /// Disables an auth method, deletes its settings and invalidates its tokens.
    ///
    /// # Errors
    /// [`AppError::Invalid`] for the token mount.
    pub async fn disable(
        &self,
        permit: &Permit<call::DisableAuthMethod>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let mount = permit.target();
        if mount.as_str() == TOKEN_MOUNT {
            return Err(AppError::Invalid("token credential backend cannot be disabled".to_owned()));
        }
        // Its replacement may exist already.
        let (removed, others): (Vec<_>, Vec<_>) =
            self.logins()?.into_iter().partition(|each| each.name == mount.as_str());
        let removed = removed.first().map(|removed| &removed.mount);
        for NamedMount { mount: other, .. } in &others {
            if removed.is_some_and(|removed| removed.method == other.method) {
                Box::pin(self.identities().refuse_leavers_at(other, removed, audit)).await?;
            }
        }
        if let Some(removed) = removed {
            Box::pin(self.identities().end_memberships_from(removed, audit)).await?;
        }
        self.settings.end_transition(mount, audit).await?;
        loop {
            let command = Command::DeleteAuthMount(DeleteAuthMount { mount: mount.clone() });
            if let Effect::Swept(0) = self.replica.change(command, audit).await? {
                return Ok(());
            }
        }
    }

    /// Returns the token mount, and stores it if necessary. Its default accessor depends on the cluster, so aliases
    /// would otherwise lose their mount when a backup is restored elsewhere.
    pub(crate) async fn stored_token_mount(&self, audit: &mut AuditContext) -> Result<AuthMount, AppError> {
        let name = AuthName::parse(TOKEN_MOUNT).map_err(AppError::internal)?;
        if let Some(stored) = self.settings.mount(&name)? {
            return Ok(stored);
        }
        let mount = self.token_mount()?;
        let make =
            |found: Option<ClusterSetting>| Ok(found.unwrap_or_else(|| ClusterSetting::Mount(mount.clone())));
        self.settings.put(&name, SettingKind::Mount, &AuthName::default(), make, audit).await?;
        Ok(mount)
    }

    /// Stops the adoption of an entity's credentials from a migration's source.
    pub async fn end_fallbacks(&self, entity: &Identity, audit: &mut AuditContext) -> Result<(), AppError> {
        for NamedMount { name, mount } in self.logins()? {
            if let Some(alias) = entity.alias_at(&mount.api_accessor()) {
                self.settings.end_fallback_of_alias(&auth_name(&name)?, alias.name.as_str(), audit).await?;
            }
        }
        Ok(())
    }

    fn identities(&self) -> Identities {
        Identities::new(
            Arc::clone(&self.replica),
            Arc::clone(&self.settings.grants),
            Arc::clone(&self.entropy),
        )
    }

    /// Returns the default configuration of the token mount.
    fn token_mount(&self) -> Result<AuthMount, AppError> {
        let id = meta::cluster(&*self.replica.view())?.map(|cluster| cluster.id).unwrap_or_default();
        Ok(AuthMount {
            method: AuthMethod::Token,
            accessor: Accessor::from_bytes(id.map(|byte| byte ^ TOKEN_ACCESSOR_MASK)),
            description: text("token based credentials")?,
            default_ttl: None,
            max_ttl: None,
            inert: None,
            former_paths: None,
        })
    }
}

fn changed(mount: AuthMount, change: &MountChange) -> Result<AuthMount, AppError> {
    let (default_ttl, max_ttl) = change.ttls(mount.default_ttl, mount.max_ttl)?;
    let description = change.description.clone().unwrap_or(mount.description);
    Ok(AuthMount { default_ttl, max_ttl, description, inert: change.inert.apply(mount.inert), ..mount })
}

/// Requests are routed and policies are matched by the segments after the mount, so a nested path must not imitate them.
pub(crate) fn check_path(path: &str) -> Result<(), AppError> {
    let segments: Vec<_> = path.split('/').collect();
    let problem = match segments.as_slice() {
        [TOKEN_MOUNT, ..] => format!("path is already in use at {TOKEN_MOUNT}/"),
        all if all.len() > MOUNT_PATH_SEGMENTS_MAX => {
            format!("the path must have at most {MOUNT_PATH_SEGMENTS_MAX} segments")
        }
        all if all.iter().any(|segment| matches!(*segment, "" | "." | "..")) => {
            "the path must not contain an empty segment, '.' or '..'".to_owned()
        }
        [_, rest @ ..] if rest.iter().any(|segment| matches!(*segment, "login" | "tune" | "users")) => {
            "only the first segment of the path may be 'login', 'tune' or 'users'".to_owned()
        }
        _ => return Ok(()),
    };
    Err(AppError::Invalid(problem))
}

fn text(text: &str) -> Result<TokenText, AppError> {
    TokenText::parse(text).map_err(AppError::internal)
}
