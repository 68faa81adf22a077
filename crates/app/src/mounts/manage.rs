//! Enables, tunes, moves, disables and recovers mounts. Each change replaces the mount's record in one command, and
//! leaves its contents alone.

use hyperion_vault_audit::{AccessEffect, AuditContext};
use hyperion_vault_core::auth::{AuthName, ClusterSetting, InertChange, KvMount, SecretsMount, SettingKind};
use hyperion_vault_core::engine_row::EngineKind;
use hyperion_vault_core::mount::{BUILT_IN_MOUNT, FixedMount, KvVersion, Mount, MountId, MountPath};
use hyperion_vault_core::policy::{Permit, Principal, call};
use hyperion_vault_core::service_token::TokenMetadata;
use hyperion_vault_core::state::Refusal;
use hyperion_vault_core::state::command::PutClusterSetting;
use hyperion_vault_core::state::table::rotation_due::RotationDue;
use hyperion_vault_core::state::table::{cluster_settings, kv_mounts, secrets};
use hyperion_vault_core::time::Timestamp;

use super::version::Switch;
use super::{SecretMounts, built_in_settings, restrictions};
use crate::error::AppError;
use crate::mounts::MountChange;
use crate::state::scan::scan_table;

/// The option that selects the KV version.
const VERSION: &str = "version";
/// The inert field that marks the built-in mount as disabled. It counts only until the mount is adopted.
const DISABLED: &str = "disabled";

/// An update to a mount. Options that it doesn't name stay.
#[derive(Debug, Clone, Default)]
pub struct KvMountChange {
    pub tuning: MountChange,
    pub options: Vec<(String, String)>,
}

/// A mount to enable. Its version is 1 unless the options say otherwise.
#[derive(Debug, Clone, Default)]
pub struct NewKvMount {
    /// See [`KvMount::is_generic`].
    pub is_generic: bool,
    pub settings: KvMountChange,
}

/// The result of disabling a mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Disabled {
    /// The mount is gone, or didn't exist.
    Removed,
    /// The built-in mount lost its adoption, but still serves all its secrets.
    BuiltIn,
    /// The mount is gone, but some leases are not revoked yet. The message says how to finish.
    Unfinished(String),
}

impl KvMountChange {
    fn version(&self) -> Result<Option<KvVersion>, AppError> {
        match self.options.iter().find(|(key, _)| key == VERSION).map(|(_, version)| version.as_str()) {
            None | Some("") => Ok(None),
            Some("1") => Ok(Some(KvVersion::V1)),
            Some("2") => Ok(Some(KvVersion::V2)),
            Some(_) => Err(AppError::Invalid("options.version must be 1 or 2".to_owned())),
        }
    }

    fn tune(&self, settings: &mut SecretsMount) -> Result<(), AppError> {
        (settings.default_ttl, settings.max_ttl) =
            self.tuning.ttls(settings.default_ttl, settings.max_ttl)?;
        settings.description = self.tuning.description.clone().or(settings.description.take());
        settings.inert = self.tuning.inert.apply(settings.inert.take());
        if let Some(old) = &settings.options {
            let new = self.options.iter().filter(|(_, value)| !value.is_empty());
            let options = old.iter().chain(new.map(|(key, value)| (key.as_str(), value.as_str())));
            let options = TokenMetadata::parse(options);
            settings.options = Some(options.map_err(|error| AppError::Invalid(format!("options: {error}")))?);
        }
        Ok(())
    }

    /// Like [`KvMountChange::tune`], for a mount that has no description or options yet.
    fn initialize(&self, settings: &mut SecretsMount) -> Result<(), AppError> {
        settings.options = Some(TokenMetadata::default());
        settings.description.get_or_insert_default();
        self.tune(settings)
    }
}

impl SecretMounts {
    /// Enables a mount. The first request at `secret` adopts the built-in mount instead.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the path is reserved, or [`AppError::Conflict`] if it overlaps another mount.
    pub async fn enable(
        &self,
        permit: &Permit<call::EnableMount<'_>>,
        new: &NewKvMount,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let version = new.settings.version()?.unwrap_or(KvVersion::V1);
        if *permit.target() == BUILT_IN_MOUNT {
            return self.adopt(permit.caller(), version, &new.settings, audit).await;
        }
        let mount =
            KvMount { version, is_generic: new.is_generic, ..self.new_record(permit, &new.settings)? };
        let (parent, name) = kv_mounts::setting_key(&mount.id);
        self.settings
            .put(&parent, SettingKind::KvMount, &name, |_| Ok(ClusterSetting::KvMount(mount.clone())), audit)
            .await
    }

    /// Returns the ID and the signed record of a new engine mount.
    pub(crate) fn new_engine_mount(
        &self,
        permit: &Permit<call::EnableMount<'_>>,
        kind: &str,
        change: &KvMountChange,
    ) -> Result<([u8; 16], PutClusterSetting), AppError> {
        self.signed_engine_mount(kind, self.new_record(permit, change)?)
    }

    pub(crate) fn new_fixed_mount(
        &self,
        fixed: FixedMount,
    ) -> Result<([u8; 16], PutClusterSetting), AppError> {
        self.signed_engine_mount(
            fixed.kind,
            self.new_record_at(fixed.mount_path(), &KvMountChange::default())?,
        )
    }

    fn signed_engine_mount(
        &self,
        kind: &str,
        record: KvMount,
    ) -> Result<([u8; 16], PutClusterSetting), AppError> {
        let engine = Some(EngineKind::parse(kind).map_err(AppError::internal)?);
        let record = KvMount { engine, ..record };
        let id = record.id;
        let (mount, name) = kv_mounts::setting_key(&record.id);
        let setting = ClusterSetting::KvMount(record);
        let mac = self.grants.mac(&cluster_settings::mac_input(&mount, &name, &setting)?)?;
        Ok((id, PutClusterSetting { mount, name, setting, mac, replaces: None }))
    }

    fn new_record(
        &self,
        permit: &Permit<call::EnableMount<'_>>,
        change: &KvMountChange,
    ) -> Result<KvMount, AppError> {
        let path = MountPath::parse(permit.target()).map_err(|error| AppError::Invalid(error.to_string()))?;
        self.new_record_at(path, change)
    }

    fn new_record_at(&self, path: MountPath, change: &KvMountChange) -> Result<KvMount, AppError> {
        let mut id = [0; 16];
        let mut settings = SecretsMount::default();
        self.entropy.fill(&mut id);
        change.initialize(&mut settings)?;
        let version = KvVersion::V1;
        Ok(KvMount {
            id,
            path,
            version,
            is_generic: false,
            settings,
            purge_at: None,
            moved_from: None,
            engine: None,
        })
    }

    async fn adopt(
        &self,
        caller: &Principal,
        version: KvVersion,
        change: &KvMountChange,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let adopt = |settings: &mut SecretsMount| match settings.options {
            Some(_) => Err(Refusal::MountPathTaken(BUILT_IN_MOUNT.to_owned()).into()),
            None => change.initialize(settings),
        };
        if version != self.built_in_version()? {
            let switch = Switch { version, requires_empty: true };
            return Box::pin(self.switch_version(caller, switch, adopt, audit)).await;
        }
        self.change_built_in(adopt, audit).await
    }

    /// Changes a mount's description, lease TTLs and options. The option `version=2` upgrades a KV mount in place.
    ///
    /// # Errors
    /// [`AppError::Invalid`] for a downgrade of any mount but the built-in one.
    pub async fn tune(
        &self,
        permit: &Permit<call::TuneMount>,
        change: &KvMountChange,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let version_after = |current| match change.version()? {
            Some(KvVersion::V1) if current == KvVersion::V2 => {
                Err(AppError::Invalid("cannot downgrade mount from version 2".to_owned()))
            }
            requested => Ok(requested.unwrap_or(current)),
        };
        if permit.target().is_built_in() {
            let tune = |settings: &mut SecretsMount| change.tune(settings);
            let current = self.built_in_version()?;
            let version = change.version()?.unwrap_or(current);
            if version == current {
                return self.change_built_in(tune, audit).await;
            }
            let switch = Switch { version, requires_empty: false };
            return Box::pin(self.switch_version(permit.caller(), switch, tune, audit)).await;
        }
        let path = permit.target().path();
        if change.version()? == Some(KvVersion::V2)
            && self.containing(path)?.is_some_and(|mount| mount.version() == KvVersion::V1)
        {
            restrictions::check_upgrade(&self.replica.view(), permit.caller(), path).await?;
        }
        let tune = |mount: &mut KvMount| {
            if mount.engine.is_none() {
                mount.version = version_after(mount.version)?;
            }
            change.tune(&mut mount.settings)
        };
        self.change_enabled(permit.target(), tune, audit).await
    }

    /// Updates the KV v2 configuration, which applies to all secrets of the mount.
    pub async fn configure(
        &self,
        permit: &Permit<call::WriteKvConfig>,
        change: impl Fn(&mut SecretsMount) + Sync,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let change = |settings: &mut SecretsMount| {
            // The version has changed since the request was routed, so its permit may be for a secret named `config`.
            if settings.served_version == Some(KvVersion::V1) {
                return Err(AppError::Invalid("a KV version 1 mount has no configuration".to_owned()));
            }
            change(settings);
            Ok(())
        };
        match permit.target() {
            mount if mount.is_built_in() => self.change_built_in(change, audit).await,
            mount => self.change_enabled(mount, |mount| change(&mut mount.settings), audit).await,
        }
    }

    /// Moves a mount to another path. Policies are not rewritten.
    ///
    /// # Errors
    /// [`AppError::Invalid`] for the built-in mount, or [`AppError::Conflict`] if the path overlaps another mount.
    pub async fn remount(
        &self,
        permit: &Permit<call::MoveMount>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let (from, to) = permit.target();
        if from.is_built_in() {
            return Err(AppError::Invalid(format!("cannot move the built-in mount at {BUILT_IN_MOUNT}/")));
        }
        if from.path() == to.as_str() {
            return Err(Refusal::MountPathTaken(to.to_string()).into());
        }
        // Offboarding follows the move by this record.
        audit.set_mount(from.additional_path());
        audit.set_name(to.as_str());
        restrictions::check_move(&self.replica.view(), permit.caller(), from.path(), to.as_str()).await?;
        let relocate = |mount: &mut KvMount| {
            mount.moved_from = Some(std::mem::replace(&mut mount.path, to.clone()));
            Ok(())
        };
        self.change_enabled(from, relocate, audit).await
    }

    /// Frees the path at once, and keeps the secrets or engine rows recoverable for the retention period. Leases are
    /// left to the worker. The built-in mount only loses its adoption and, while empty, its place in the list.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if a secret in the mount rotates a database password.
    pub(crate) async fn disable(
        &self,
        permit: &Permit<call::DisableMount<'_>>,
        audit: &mut AuditContext,
    ) -> Result<Disabled, AppError> {
        let Some(mount) = self.any_at(permit.target())? else { return Ok(Disabled::Removed) };
        if mount.is_built_in() {
            // The response carries a warning.
            audit.set_success_status(200);
            self.disable_built_in(audit).await?;
            return Ok(Disabled::BuiltIn);
        }
        self.check_no_rotation_target(&mount)?;
        let purge_at = self.replica.now(&self.replica.view())?.plus(self.retention);
        let disable = |mount: &mut KvMount| {
            mount.purge_at = Some(purge_at);
            Ok(())
        };
        self.change_enabled(&mount, disable, audit).await.map(|()| Disabled::Removed)
    }

    /// Whether the built-in mount is disabled and empty. A tool that copies the listed mounts must find every secret.
    pub fn is_built_in_hidden(&self) -> Result<bool, AppError> {
        let SecretsMount { options, inert, .. } = self.settings(&Mount::default())?;
        let is_disabled = options.is_none() && inert.is_some_and(|inert| inert.get(DISABLED).is_some());
        let scope = secrets::Scope { mount: None, prefix: "" };
        Ok(is_disabled && secrets::page(&*self.replica.view(), scope, None, 1)?.is_empty())
    }

    /// Ends an adoption. Only a disable stores version 2 explicitly, which is how a later enable recognizes it.
    async fn disable_built_in(&self, audit: &mut AuditContext) -> Result<(), AppError> {
        let disable = |settings: &mut SecretsMount| {
            settings.served_version = settings.served_version.or(Some(KvVersion::V2));
            if settings.options.is_some() {
                end_adoption(settings);
            }
            settings.inert =
                InertChange(vec![(DISABLED, Some(true.to_string()))]).apply(settings.inert.take());
            Ok(())
        };
        self.change_built_in(disable, audit).await
    }

    /// Otherwise the vault would keep changing a database password that nobody can read.
    fn check_no_rotation_target(&self, mount: &Mount) -> Result<(), AppError> {
        let view = self.replica.view();
        for due in scan_table::<RotationDue>(&*view) {
            let due = due?;
            if due.name.mount() == mount.id()
                && secrets::get(&*view, &due.name)?.is_some_and(|secret| secret.target.is_some())
            {
                let message = "a secret in this mount rotates a database password; remove its target first";
                return Err(AppError::Conflict(message.to_owned()));
            }
        }
        Ok(())
    }

    /// Enables a disabled mount again, at `path` or else where it was.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if the mount is not recoverable, or the path is in use.
    pub async fn recover(
        &self,
        permit: &Permit<call::RecoverMount>,
        path: Option<&MountPath>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let present = self.replica.present_time();
        let cluster_time = present.plus_ms(self.replica.time_ahead_ms()?);
        let recover = |mount: &mut KvMount| {
            if mount.is_expired(cluster_time) && !mount.is_expired(present) {
                let message = "cluster time is ahead of the clocks, and past the mount's retention period; run \
                               `hyperion-vault cluster rewind-time` first";
                return Err(AppError::Conflict(message.to_owned()));
            }
            if mount.is_fixed() {
                let message =
                    format!("cannot recover {}/: a restore replaced it, and it cannot be moved", mount.path);
                return Err(AppError::Conflict(message));
            }
            mount.purge_at.take().ok_or(Refusal::MountNotFound)?;
            mount.path = path.unwrap_or(&mount.path).clone();
            Ok(())
        };
        let stored = kv_mounts::get(&*self.replica.view(), permit.target())?;
        if let Some(stored) = stored
            && let ClusterSetting::KvMount(mount) = stored.setting
            && let Some(to) = path.filter(|to| to.as_str() != mount.path.as_str())
        {
            let from = mount.path.as_str().to_owned();
            restrictions::check_move(&self.replica.view(), permit.caller(), &from, to.as_str()).await?;
            audit.set_effect(AccessEffect::Remounted {
                from,
                to: to.as_str().to_owned(),
                disabled_at: stored.updated_at,
            });
        }
        self.change(permit.target(), recover, audit).await
    }

    /// Ends the retention period of a disabled mount. Its secrets are then purged in the background.
    pub async fn destroy(
        &self,
        permit: &Permit<call::DestroyMount>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        // No clock can make this date lie ahead again.
        let expire = |mount: &mut KvMount| {
            mount.purge_at.replace(Timestamp::EPOCH).ok_or(Refusal::MountNotFound)?;
            Ok(())
        };
        self.change(permit.target(), expire, audit).await
    }

    /// Fails if the mount has moved, because the request was authorized for its path.
    async fn change_enabled(
        &self,
        mount: &Mount,
        change: impl Fn(&mut KvMount) -> Result<(), AppError> + Sync,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let Some(MountId::Kv(id)) = mount.id() else { return Err(Refusal::MountNotFound.into()) };
        let checked = |stored: &mut KvMount| match stored.is_enabled() && stored.path.as_str() == mount.path()
        {
            true => change(stored),
            false => Err(Refusal::MountNotFound.into()),
        };
        self.change(&id, checked, audit).await
    }

    async fn change(
        &self,
        id: &[u8; 16],
        change: impl Fn(&mut KvMount) -> Result<(), AppError> + Sync,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let make = |found| {
            let Some(ClusterSetting::KvMount(mut mount)) = found else {
                return Err(Refusal::MountNotFound.into());
            };
            change(&mut mount).map(|()| ClusterSetting::KvMount(mount))
        };
        let (parent, name) = kv_mounts::setting_key(id);
        self.settings.put(&parent, SettingKind::KvMount, &name, make, audit).await
    }

    async fn change_built_in(
        &self,
        change: impl Fn(&mut SecretsMount) -> Result<(), AppError> + Sync,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let make = |found| {
            let mut settings = built_in_settings(found);
            change(&mut settings).map(|()| ClusterSetting::SecretsMount(settings))
        };
        let name = kv_mounts::built_in_name();
        self.settings.put(&name, SettingKind::SecretsMount, &AuthName::default(), make, audit).await
    }
}

/// Keeps the KV configuration, because a lower version limit would drop versions of the secrets that stay. Keeps
/// the KV version, because policies depend on it.
fn end_adoption(settings: &mut SecretsMount) {
    let SecretsMount { versions_max, requires_check_and_set, delete_after, served_version, .. } = *settings;
    *settings = SecretsMount {
        versions_max,
        requires_check_and_set,
        delete_after,
        served_version,
        ..SecretsMount::default()
    };
}
