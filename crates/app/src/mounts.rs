//! Looks up KV and engine mounts, which share one table. `mounts/manage.rs` changes them.

mod manage;
mod resolve;
pub(crate) mod restrictions;
mod tuning;
mod version;

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthName, ClusterSetting, KvMount, SecretsMount, SettingKind};
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, KvVersion, Mount, MountId};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Denied, Permit, Principal, call};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::cluster_settings::StoredSetting;
use hyperion_vault_core::state::table::kv_mounts;
use hyperion_vault_core::time::Seconds;

pub use manage::{Disabled, KvMountChange, NewKvMount};
pub use resolve::Resolved;
pub use tuning::MountChange;
pub use version::served_version;

use crate::cluster_settings::ClusterSettings;
use crate::error::AppError;
use crate::ports::View;
use crate::state::derived::DerivedCache;
use crate::state::grants::GrantVerifier;
use crate::state::replica::Replica;

/// A list depends on the records of all mounts.
const ENGINE_LISTS_BYTES_MAX: usize = 8 << 20;

/// The built-in mount and the additional ones. Records that fail MAC verification are rejected.
pub struct SecretMounts {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    settings: ClusterSettings,
    entropy: Arc<dyn Entropy>,
    /// How long a disabled mount can be recovered.
    retention: Seconds,
    /// Verified records by path, because routing looks them up for every request.
    verified: DerivedCache<String, KvMount>,
    served: DerivedCache<(), KvVersion>,
    by_id: DerivedCache<[u8; 16], KvMount>,
    by_engine: DerivedCache<&'static str, Arc<[KvMount]>>,
}

impl SecretMounts {
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        grants: Arc<GrantVerifier>,
        entropy: Arc<dyn Entropy>,
        retention: Seconds,
    ) -> SecretMounts {
        let settings = ClusterSettings::new(Arc::clone(&replica), Arc::clone(&grants));
        SecretMounts {
            replica,
            grants,
            settings,
            entropy,
            retention,
            verified: DerivedCache::default(),
            served: DerivedCache::default(),
            by_id: DerivedCache::default(),
            by_engine: DerivedCache::new(ENGINE_LISTS_BYTES_MAX),
        }
    }

    /// Returns the KV mount at or above `path`.
    pub fn containing(&self, path: &str) -> Result<Option<Mount>, AppError> {
        self.mount_containing(path, |found| found.engine.is_none())
    }

    /// Returns the KV or engine mount at or above `path`, for managing the mount itself. That excludes a fixed one.
    pub fn any_containing(&self, path: &str) -> Result<Option<Mount>, AppError> {
        self.mount_containing(path, |found| !found.is_fixed())
    }

    /// Like [`SecretMounts::at`], for a KV or engine mount.
    pub fn any_at(&self, path: &str) -> Result<Option<Mount>, AppError> {
        let path = path.trim_matches('/');
        Ok(self.any_containing(path)?.filter(|mount| mount.path() == path))
    }

    /// Returns the engine mount at or above `path`.
    pub fn engine_containing(&self, path: &str) -> Result<Option<KvMount>, AppError> {
        Ok(self.record_containing(path)?.filter(|found| found.engine.is_some()))
    }

    /// Returns the record of the additional KV or engine mount at or above `path`.
    pub fn record_containing(&self, path: &str) -> Result<Option<KvMount>, AppError> {
        self.verified.mount_containing(path, &self.replica.view(), |rows| {
            let found = self.grants.verified(kv_mounts::containing(rows, path)?)?.and_then(into_mount);
            Ok(found.map(|found| (found.path.as_str().to_owned(), found)))
        })
    }

    fn mount_containing(
        &self,
        path: &str,
        is_selected: fn(&KvMount) -> bool,
    ) -> Result<Option<Mount>, AppError> {
        if path.split('/').next() == Some(BUILT_IN_MOUNT) {
            return Ok(Some(Mount::default()));
        }
        Ok(self.record_containing(path)?.filter(is_selected).map(|found| found.mount()))
    }

    /// Returns the KV mount at exactly `path`. Leading and trailing slashes are ignored.
    pub fn at(&self, path: &str) -> Result<Option<Mount>, AppError> {
        let path = path.trim_matches('/');
        Ok(self.containing(path)?.filter(|mount| mount.path() == path))
    }

    /// Like [`SecretMounts::at`], for a mount that `caller` has named.
    ///
    /// # Errors
    /// [`AppError::Denied`] if the caller has no access below the path, whether or not the mount exists. Otherwise
    /// [`AppError::NotFound`] if it doesn't, or [`AppError::Invalid`] if it is an engine.
    pub fn select(&self, caller: &Principal, path: &str) -> Result<Mount, AppError> {
        // A reviewer can ask about every mount.
        if !caller.can_see_mount(path.trim_matches('/')) && !caller.acl.may_review() {
            return Err(Denied::outside_rules(path).into());
        }
        if let Some(mount) = self.at(path)? {
            return Ok(mount);
        }
        Err(match self.engine_containing(path.trim_matches('/'))? {
            Some(KvMount { path, engine: Some(kind), .. }) => {
                AppError::Invalid(format!("{path}/ is a {kind} mount, not a KV mount"))
            }
            _ => AppError::NO_SUCH_MOUNT,
        })
    }

    /// Looks up an additional mount, even if it is disabled.
    pub fn record(&self, id: &[u8; 16]) -> Result<Option<KvMount>, AppError> {
        self.by_id.record(*id, &self.replica.view(), |rows| {
            Ok(self.grants.verified(kv_mounts::get(rows, id)?)?.and_then(into_mount))
        })
    }

    /// Returns the settings of a mount.
    pub fn settings(&self, mount: &Mount) -> Result<SecretsMount, AppError> {
        Ok(match mount.id() {
            None => {
                let name = kv_mounts::built_in_name();
                built_in_settings(self.settings.get(
                    &name,
                    SettingKind::SecretsMount,
                    &AuthName::default(),
                )?)
            }
            Some(MountId::Kv(id)) => self.record(&id)?.map(|found| found.settings).unwrap_or_default(),
            Some(MountId::Cubbyhole(_)) => SecretsMount::default(),
        })
    }

    /// Returns the enabled additional KV mounts, sorted by path.
    pub fn enabled(&self) -> Result<Vec<KvMount>, AppError> {
        self.select_all(|mount| mount.is_enabled() && mount.engine.is_none())
    }

    /// Returns the enabled additional KV mounts and engine mounts, sorted by path.
    pub fn all_enabled(&self) -> Result<Vec<KvMount>, AppError> {
        self.select_all(KvMount::is_enabled)
    }

    /// Like [`SecretMounts::all_enabled`], without the fixed mounts, which nobody manages.
    pub fn managed(&self) -> Result<Vec<KvMount>, AppError> {
        self.select_all(|mount| mount.is_enabled() && !mount.is_fixed())
    }

    /// Returns the disabled mounts that can still be recovered, sorted by path.
    pub fn deleted(&self, _: &Permit<call::ListDeletedMounts>) -> Result<Vec<KvMount>, AppError> {
        let now = self.replica.present_time();
        self.select_all(|mount| !mount.is_enabled() && !mount.is_expired(now))
    }

    /// Returns the enabled and disabled mounts of one engine.
    pub(crate) fn of_engine(&self, kind: &'static str, view: &View) -> Result<Arc<[KvMount]>, AppError> {
        let is_selected =
            |mount: &KvMount| mount.engine.as_ref().is_some_and(|engine| engine.as_str() == kind);
        let find = |rows: &dyn Rows| self.select_in(rows, is_selected).map(|mounts| Some(mounts.into()));
        Ok(self.by_engine.record(kind, view, find)?.unwrap_or_default())
    }

    pub(crate) fn select_all(
        &self,
        is_selected: impl Fn(&KvMount) -> bool,
    ) -> Result<Vec<KvMount>, AppError> {
        self.select_in(&*self.replica.view(), is_selected)
    }

    fn select_in(
        &self,
        rows: &dyn Rows,
        is_selected: impl Fn(&KvMount) -> bool,
    ) -> Result<Vec<KvMount>, AppError> {
        let mut mounts = Vec::new();
        for row in kv_mounts::all(rows)? {
            mounts.extend(self.grants.authentic(row)?.and_then(into_mount).filter(&is_selected));
        }
        mounts.sort_by(|one, other| one.path.as_str().cmp(other.path.as_str()));
        Ok(mounts)
    }
}

/// Names a secret and its mount in the audit record of a background operation.
pub fn audit_secret(replica: &Replica, name: &SecretName, audit: &mut AuditContext) {
    audit.set_name(name.as_str());
    audit_mount_of(replica, name, audit);
}

pub fn audit_mount_of(replica: &Replica, name: &SecretName, audit: &mut AuditContext) {
    let label = name.mount().map(|id| kv_mounts::label(&*replica.view(), id));
    audit.set_mount(label.map(|label| label.unwrap_or_else(|_| "(unreadable)".to_owned())).as_deref());
}

fn into_mount(row: StoredSetting) -> Option<KvMount> {
    match row.setting {
        ClusterSetting::KvMount(mount) => Some(mount),
        _ => None,
    }
}

fn built_in_settings(found: Option<ClusterSetting>) -> SecretsMount {
    match found {
        Some(ClusterSetting::SecretsMount(settings)) => settings,
        _ => SecretsMount::default(),
    }
}
