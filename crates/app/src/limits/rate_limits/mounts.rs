//! Converts between the path of a quota and the mount that it is bound to.

use hyperion_vault_core::auth::{AuthName, ClusterSetting, QuotaMount, QuotaPath, QuotaScope, SettingKind};
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, CUBBYHOLE_MOUNT, enclosing_paths};
use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::{cluster_settings, kv_mounts};

use super::RateLimits;
use crate::cluster_settings::auth_name;
use crate::error::AppError;

const BUILT_IN: [&str; 5] = [BUILT_IN_MOUNT, CUBBYHOLE_MOUNT, "auth/token", "identity", "sys"];

#[derive(PartialEq, Eq)]
pub(super) enum Status {
    /// With the prefix of the mount's paths.
    Enabled(String),
    /// The mount may still be recovered, with its quotas.
    Disabled,
    Gone,
}

impl RateLimits {
    pub(super) fn mount_status(&self, rows: &dyn Rows, mount: &QuotaMount) -> Result<Status, AppError> {
        Ok(match mount {
            QuotaMount::All => Status::Enabled(String::new()),
            QuotaMount::BuiltIn(path) => Status::Enabled(format!("{path}/")),
            QuotaMount::Secrets(id) => match self.authentic(kv_mounts::get(rows, id)?)? {
                Some(ClusterSetting::KvMount(found)) if found.is_enabled() => {
                    Status::Enabled(format!("{}/", found.path))
                }
                Some(_) => Status::Disabled,
                None => Status::Gone,
            },
            QuotaMount::Auth(name, accessor) => {
                match self.authentic(cluster_settings::get(
                    rows,
                    name,
                    SettingKind::Mount,
                    &AuthName::default(),
                )?)? {
                    Some(ClusterSetting::Mount(found)) if found.accessor == *accessor => {
                        Status::Enabled(format!("auth/{name}/"))
                    }
                    _ => Status::Gone,
                }
            }
        })
    }

    pub(super) fn scope(&self, path: &str, role: &str) -> Result<QuotaScope, AppError> {
        let invalid = |message: &str| AppError::Invalid(message.to_owned());
        let path = path.trim_matches('/');
        let (mount, mount_path) = self.mount_containing(path)?.ok_or_else(|| {
            invalid("invalid mount path: path must be empty or begin with an enabled mount, such as secret/")
        })?;
        let suffix = path.get(mount_path.len() + 1..).unwrap_or_default();
        if suffix.strip_suffix('*').unwrap_or(suffix).contains('*') {
            return Err(invalid("path may contain * only at its end"));
        }
        let takes_role = suffix.is_empty() && self.has_login_roles(&mount)?;
        if !role.is_empty() && !takes_role {
            return Err(invalid(
                "with a role, path must be exactly the mount of an auth method that has login roles",
            ));
        }
        Ok(QuotaScope {
            mount,
            suffix: QuotaPath::parse(suffix).map_err(|error| AppError::Invalid(format!("path {error}")))?,
            role: AuthName::parse(role).map_err(|error| AppError::Invalid(format!("role {error}")))?,
        })
    }

    fn mount_containing(&self, path: &str) -> Result<Option<(QuotaMount, String)>, AppError> {
        if path.is_empty() {
            return Ok(Some((QuotaMount::All, String::new())));
        }
        if let Some(found) = enclosing_paths(path).find(|path| BUILT_IN.contains(path)) {
            return Ok(Some((QuotaMount::BuiltIn(auth_name(found)?), found.to_owned())));
        }
        if let Some(rest) = path.strip_prefix("auth/") {
            let found = self.settings.mount_containing(rest)?;
            return Ok(found.map(|(name, mount)| {
                (QuotaMount::Auth(name.clone(), mount.accessor), format!("auth/{name}"))
            }));
        }
        let found = self.grants.verified(kv_mounts::containing(&*self.replica.view(), path)?)?;
        Ok(found.and_then(|row| {
            row.kv_mount().map(|mount| (QuotaMount::Secrets(mount.id), mount.path.to_string()))
        }))
    }

    /// A login with a role calls [`charge_login`](super::meter::charge_login) before it issues a token.
    fn has_login_roles(&self, mount: &QuotaMount) -> Result<bool, AppError> {
        let QuotaMount::Auth(name, _) = mount else { return Ok(false) };
        let roles = self.settings.mount(name)?.and_then(|mount| mount.method.role_kind());
        Ok(roles.is_some_and(|(kind, _)| kind != SettingKind::User))
    }
}
