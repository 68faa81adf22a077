//! Stores the cluster settings. Rows that fail MAC verification are rejected.

use std::sync::Arc;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthMount, AuthName, ClusterSetting, MethodSetting, SettingKind};
use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::state::command::{DeleteClusterSetting, PutClusterSetting};
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};
use hyperion_vault_core::state::{Command, Refusal};

use crate::error::AppError;
use crate::ports::View;
use crate::reused_names::Name;
use crate::state::derived::DerivedCache;
use crate::state::grants::{GrantVerifier, ScanCache};
use crate::state::replica::{ChangeError, Replica, request};
use crate::state::revision;
use crate::state::scan::scan_settings;

/// Maximum attempts at a write that conflicts with concurrent changes.
const PUT_TRIES_MAX: usize = 5;

/// Settings storage shared by mounts and auth methods.
pub struct ClusterSettings {
    pub(crate) replica: Arc<Replica>,
    pub grants: Arc<GrantVerifier>,
    verified_mounts: DerivedCache<String, (AuthName, AuthMount)>,
    mount_list: ScanCache<(), Vec<StoredSetting>>,
}

impl ClusterSettings {
    #[must_use]
    pub fn new(replica: Arc<Replica>, grants: Arc<GrantVerifier>) -> ClusterSettings {
        ClusterSettings {
            replica,
            grants,
            verified_mounts: DerivedCache::default(),
            mount_list: ScanCache::small(),
        }
    }

    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// # Errors
    /// [`AppError::Internal`] if the row was tampered with.
    pub fn get(
        &self,
        mount: &AuthName,
        kind: SettingKind,
        name: &AuthName,
    ) -> Result<Option<ClusterSetting>, AppError> {
        let found = cluster_settings::get(&*self.replica.view(), mount, kind, name)?;
        Ok(self.grants.verified(found)?.map(|found| found.setting))
    }

    /// Whether there is such a row, even an altered one.
    pub(crate) fn exists(
        &self,
        mount: &AuthName,
        kind: SettingKind,
        name: &AuthName,
    ) -> Result<bool, AppError> {
        Ok(cluster_settings::get(&*self.replica.view(), mount, kind, name)?.is_some())
    }

    /// Returns the auth method mounted at `name`. The token mount has a row only once it is tuned.
    pub fn mount(&self, name: &AuthName) -> Result<Option<AuthMount>, AppError> {
        Ok(match self.get(name, SettingKind::Mount, &AuthName::default())? {
            Some(ClusterSetting::Mount(mount)) => Some(mount),
            _ => None,
        })
    }

    /// Returns the auth method mounted at or above `path`, and its name.
    pub(crate) fn mount_containing(&self, path: &str) -> Result<Option<(AuthName, AuthMount)>, AppError> {
        self.verified_mounts.mount_containing(path, &self.replica.view(), |rows| {
            let found = self.grants.verified(cluster_settings::mount_containing(rows, path)?)?;
            let Some(StoredSetting { mount: name, setting: ClusterSetting::Mount(mount), .. }) = found else {
                return Ok(None);
            };
            Ok(Some((name.to_string(), (name, mount))))
        })
    }

    /// Like [`ClusterSettings::get`], with the kind given as a type.
    pub(crate) fn find<S: MethodSetting>(
        &self,
        mount: &AuthName,
        name: &AuthName,
    ) -> Result<Option<S>, AppError> {
        Ok(self.get(mount, S::KIND, name)?.and_then(S::from_setting))
    }

    /// Returns the sorted names of all settings of one kind.
    pub fn names(&self, mount: &AuthName, kind: SettingKind) -> Result<Vec<String>, AppError> {
        self.scan(mount, kind, |row| Ok(Some(row.name.to_string())))
    }

    /// Verifies all settings of one kind, and collects the results of `select`.
    pub fn filter_map<T>(
        &self,
        mount: &AuthName,
        kind: SettingKind,
        select: impl Fn(StoredSetting) -> Option<T>,
    ) -> Result<Vec<T>, AppError> {
        self.scan(mount, kind, |row| Ok(self.grants.verified(Some(row))?.and_then(&select)))
    }

    fn scan<T>(
        &self,
        mount: &AuthName,
        kind: SettingKind,
        select: impl Fn(StoredSetting) -> Result<Option<T>, AppError>,
    ) -> Result<Vec<T>, AppError> {
        let view = self.replica.view();
        let mut selected = Vec::new();
        for row in scan_settings(&*view, mount, kind) {
            selected.extend(select(row?)?);
        }
        Ok(selected)
    }

    /// Returns all enabled auth mounts, sorted by name.
    pub(crate) fn mounts(&self) -> Result<Vec<StoredSetting>, AppError> {
        let view = self.replica.view();
        let read = |view: &View| self.read_mounts(view);
        Ok(self.mount_list.get_or_load((), &view, &self.grants, read, |_| true)?.to_vec())
    }

    fn read_mounts(&self, view: &View) -> Result<Vec<StoredSetting>, AppError> {
        let mut mounts = Vec::new();
        let mut last = None;
        while let Some(first) = cluster_settings::first_of_next_mount(&**view, last.as_ref())? {
            last = Some(first.mount.clone());
            if first.setting.kind() == SettingKind::Mount {
                mounts.extend(self.grants.authentic(first)?);
            }
        }
        Ok(mounts)
    }

    /// Stores the result of `make`, which receives the existing setting, if any.
    ///
    /// # Errors
    /// The error from `make`, or [`AppError::Conflict`] if the limit on settings is reached.
    pub async fn put(
        &self,
        mount: &AuthName,
        kind: SettingKind,
        name: &AuthName,
        make: impl Fn(Option<ClusterSetting>) -> Result<ClusterSetting, AppError> + Sync,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.put_with(mount, kind, name, &make, audit).await
    }

    /// Not generic, so that its many callers share one copy.
    async fn put_with(
        &self,
        mount: &AuthName,
        kind: SettingKind,
        name: &AuthName,
        make: &(dyn Fn(Option<ClusterSetting>) -> Result<ClusterSetting, AppError> + Sync),
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let expected = request::take_expected_revision();
        let lock = self.replica.lock_grants().await;
        for _ in 0..PUT_TRIES_MAX {
            let found =
                self.grants.verified(cluster_settings::get(&*self.replica.view(), mount, kind, name)?)?;
            let replaces = found.as_ref().map(|found| found.mac);
            let had =
                found.as_ref().map(|old| Name::of_setting(mount, name, &old.setting)).unwrap_or_default();
            let setting = make(found.map(|found| found.setting))?;
            let mut taken = Name::of_setting(mount, name, &setting);
            taken.retain(|name| !had.contains(name));
            revision::check_record(expected.as_deref(), replaces.as_ref())?;
            match self.replica.change(self.put_command(mount, name, setting, replaces)?, audit).await {
                Ok(_) => {
                    drop(lock);
                    for name in taken {
                        name.announce_taken(&self.replica, audit).await;
                    }
                    return Ok(());
                }
                Err(ChangeError::Refused(Refusal::ClusterSettingChanged)) => {}
                Err(other) => return Err(other.into()),
            }
        }
        Err(AppError::unavailable(
            "too many concurrent changes to this setting; try again",
            "repeated write conflicts",
        ))
    }

    /// Returns the signed command that stores a setting in place of the row with the MAC `replaces`.
    pub fn put_command(
        &self,
        mount: &AuthName,
        name: &AuthName,
        setting: ClusterSetting,
        replaces: Option<GrantMac>,
    ) -> Result<Command, AppError> {
        self.signed_put(mount, name, setting, replaces).map(Command::PutClusterSetting)
    }

    pub(crate) fn signed_put(
        &self,
        mount: &AuthName,
        name: &AuthName,
        setting: ClusterSetting,
        replaces: Option<GrantMac>,
    ) -> Result<PutClusterSetting, AppError> {
        let mac = GrantMac::from_bytes([0; 32]);
        let mut put = PutClusterSetting { mount: mount.clone(), name: name.clone(), setting, mac, replaces };
        put.mac = self.grants.mac(&put.mac_input()?)?;
        Ok(put)
    }

    /// Deletes a setting if it exists.
    pub async fn remove(
        &self,
        mount: &AuthName,
        kind: SettingKind,
        name: &AuthName,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let mount = mount.clone();
        let name = name.clone();
        let _lock = self.replica.lock_grants().await;
        let deleted = self
            .replica
            .change(Command::DeleteClusterSetting(DeleteClusterSetting { mount, kind, name }), audit);
        match deleted.await {
            Ok(_) | Err(ChangeError::Refused(Refusal::ClusterSettingNotFound)) => Ok(()),
            Err(other) => Err(other.into()),
        }
    }
}

/// Parses the name of a mount, role or user.
pub fn auth_name(text: &str) -> Result<AuthName, AppError> {
    AuthName::parse(text).map_err(|error| AppError::Invalid(format!("the name {error}")))
}
