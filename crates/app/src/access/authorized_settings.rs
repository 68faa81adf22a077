//! The use cases that all roles, users, groups and auth method configurations share.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthName, ClusterSetting, MethodSetting, SettingKind, SettingName};
use hyperion_vault_core::permissions::Assignee;
use hyperion_vault_core::policy::{ApiCall, Permit, Principal, call};
use hyperion_vault_core::state::table::cluster_settings;

use crate::access::roles::assignment::{RoleReader, check_constraints};
use crate::access::roles::policy_roles::may_name_roles;
use crate::cluster_settings::ClusterSettings;
use crate::error::AppError;
use crate::limits::rate_limits::meter;
use crate::state::replica::request;
use crate::state::revision;

/// The mount, kind and name of a setting.
type RowKey<'a> = (&'a AuthName, SettingKind, &'a AuthName);

fn key_of<S: MethodSetting>(name: &SettingName<S>) -> RowKey<'_> {
    (name.mount(), S::KIND, name.name())
}

impl ClusterSettings {
    /// Returns the sorted names.
    pub fn list<S: MethodSetting>(
        &self,
        permit: &Permit<call::ListSettings<S>>,
    ) -> Result<Vec<String>, AppError> {
        self.names(permit.target().mount(), S::KIND)
    }

    /// # Errors
    /// [`AppError::Internal`] if the row was altered.
    pub fn read<S: MethodSetting>(
        &self,
        permit: &Permit<call::ReadSetting<S>>,
    ) -> Result<Option<S>, AppError> {
        Ok(self.read_row(key_of(permit.target()))?.and_then(S::from_setting))
    }

    /// Reads a setting as it was written, and notes its revision for a conditional write.
    pub(crate) fn read_row(
        &self,
        (mount, kind, name): RowKey<'_>,
    ) -> Result<Option<ClusterSetting>, AppError> {
        let found = self.grants.verified(cluster_settings::get(&*self.replica.view(), mount, kind, name)?)?;
        request::set_seen_revision(revision::of_record(found.as_ref().map(|found| &found.mac)));
        Ok(found.map(|found| found.setting.into_written()))
    }

    /// Authorizes a write against the current state, so that a denied caller gets no validation errors and causes no password
    /// hashing. The write checks again against the row that it replaces.
    ///
    /// # Errors
    /// [`AppError::Denied`].
    pub fn permit_write<S: MethodSetting>(
        &self,
        caller: &Principal,
        name: SettingName<S>,
    ) -> Result<Permit<call::WriteSetting<S>>, AppError> {
        let permit = caller.permit(call::WriteSetting(name))?;
        permit.check_write(self.named(permit.target())?.is_some())?;
        self.check_manageable(permit.target(), caller)?;
        Ok(permit)
    }

    /// Replaces the setting with the result of `change`, which receives `None` for a new one.
    ///
    /// # Errors
    /// [`AppError::Denied`], or the error of `change`.
    pub async fn write<S: MethodSetting>(
        &self,
        permit: &Permit<call::WriteSetting<S>>,
        audit: &mut AuditContext,
        change: impl Fn(Option<S>) -> Result<S, AppError> + Sync,
    ) -> Result<(), AppError> {
        let change = |old: Option<ClusterSetting>| {
            self.edit_as_written(permit, old, |old| Ok(change(old.and_then(S::from_setting))?.into_setting()))
        };
        self.change_row(permit, key_of(permit.target()), audit, change).await
    }

    /// Lets `change` edit a setting as it was written, and returns the result in its stored form.
    pub(crate) fn edit_as_written(
        &self,
        permit: &Permit<impl ApiCall>,
        old: Option<ClusterSetting>,
        change: impl FnOnce(Option<ClusterSetting>) -> Result<ClusterSetting, AppError>,
    ) -> Result<ClusterSetting, AppError> {
        let written = change(old.clone().map(Assignee::into_written))?;
        let reader = RoleReader { rows: &*self.replica.view(), grants: &self.grants };
        reader.with_policy_roles(old.as_ref(), written, |_| may_name_roles(permit.caller(), &permit.path()))
    }

    /// Deleting a setting that doesn't exist succeeds.
    pub async fn delete<S: MethodSetting>(
        &self,
        permit: &Permit<call::DeleteSetting<S>>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        meter::charge_path(|| permit.path())?;
        self.check_manageable(permit.target(), permit.caller())?;
        self.remove(permit.target().mount(), S::KIND, permit.target().name(), audit).await
    }

    pub(crate) fn named<S: MethodSetting>(&self, name: &SettingName<S>) -> Result<Option<S>, AppError> {
        self.find(name.mount(), name.name())
    }

    /// Like [`ClusterSettings::write`], for a route that an auth method declares.
    pub(crate) async fn change_row(
        &self,
        permit: &Permit<impl ApiCall + Sync>,
        (mount, kind, name): RowKey<'_>,
        audit: &mut AuditContext,
        change: impl Fn(Option<ClusterSetting>) -> Result<ClusterSetting, AppError> + Sync,
    ) -> Result<(), AppError> {
        meter::charge_path(|| permit.path())?;
        let make = |old: Option<ClusterSetting>| {
            permit.check_write(old.is_some())?;
            let new = change(old.clone())?;
            if matches!(new, ClusterSetting::TokenRole(_))
                && new.roles() != old.as_ref().map(ClusterSetting::roles).unwrap_or_default()
            {
                check_constraints(permit)?;
            }
            self.check_replaceable((mount, name), old.as_ref(), &new, permit.caller())?;
            Ok(new)
        };
        self.put(mount, kind, name, make, audit).await
    }
}
