//! Gives a new user nothing of an earlier user of that name.
//!
//! Deleting a user leaves the entity, as in Vault, because Terraform replaces users and expects their groups to stay. So the
//! name is taken from the entity only when a caller says that it means a new person: with an invitation, or with a write
//! that expects no user to exist. The earlier person keeps their entity and can still be offboarded, as `ada~1f0c93ab`.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthMount, AuthName, ClusterSetting, SettingKind};
use hyperion_vault_core::identity::IdentityKind;
use hyperion_vault_core::policy::{ApiCall, Permit, Principal};
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::table::cluster_settings;
use hyperion_vault_core::state::table::identities::UniqueKey;

use super::{Assignments, Identities, IdentityReader, Revised, displaced_name};
use crate::cluster_settings::ClusterSettings;
use crate::error::AppError;
use crate::limits::rate_limits::meter;
use crate::ports::View;
use crate::reused_names::check_personal_paths;
use crate::state::replica::request;
use crate::state::revision;

/// The change that frees a username.
pub(crate) struct FreedName {
    pub command: Command,
    /// Tells the caller what the earlier person is called from now on.
    pub notice: String,
}

impl Assignments<'_> {
    /// Returns `None` if no entity has the name. The caller must have checked that no user has it.
    pub(crate) fn free_username(
        &self,
        caller: &Principal,
        (path, mount): (&AuthName, &AuthMount),
        name: &AuthName,
    ) -> Result<Option<FreedName>, AppError> {
        let accessor = mount.api_accessor();
        let key = UniqueKey::AliasName { mount_accessor: &accessor, name: name.as_str() };
        let Some(mut former) = self.reader.find(IdentityKind::Entity, key)?.map(Revised::from) else {
            return Ok(None);
        };
        if former.new.is_disabled && caller.authorize_admin().is_err() {
            return Err(AppError::denied(
                "permission denied: the name belongs to a disabled person, so only an admin can give it to a new user",
            ));
        }
        let mut aliases = former.new.aliases.iter_mut();
        let Some(alias) = aliases.find(|alias| alias.mount_accessor.as_str() == accessor) else {
            return Ok(None);
        };
        alias.name = displaced_name(alias)?;
        alias.updated_at = self.now;
        let notice = format!(
            "an earlier person had the name {name}, and their groups and grants do not pass to the new user; the \
             earlier one is now called {path}/{}",
            alias.name
        );
        Ok(self.command([former], false)?.map(|command| FreedName { command, notice }))
    }
}

impl Identities {
    /// Stores the user that `make` returns as a new person, in one log entry.
    ///
    /// # Errors
    /// [`AppError::Conflict`] if the user exists, or the name leads to secrets.
    pub(crate) async fn create_user(
        &self,
        settings: &ClusterSettings,
        permit: &Permit<impl ApiCall + Sync>,
        (path, name): (&AuthName, &AuthName),
        audit: &mut AuditContext,
        make: impl Fn(Option<ClusterSetting>) -> Result<ClusterSetting, AppError> + Sync,
    ) -> Result<(), AppError> {
        let caller = permit.caller();
        let mount = settings.mount(path)?.ok_or(AppError::NotFound("no such auth method"))?;
        let free_name = |view: &View| {
            let existing = cluster_settings::get(&**view, path, SettingKind::User, name)?;
            revision::check_record(Some(revision::ABSENT), existing.as_ref().map(|row| &row.mac))?;
            permit.check_write(false)?;
            check_personal_paths(view, caller, (path, &mount), name)?;
            let reader = IdentityReader::new(view, &self.grants);
            let assignments = Assignments { reader, entropy: &*self.entropy, now: self.replica.now(view)? };
            assignments.free_username(caller, (path, &mount), name)
        };
        if self.replica.check_state(|view| Ok(free_name(view)?)).await?.is_none() {
            return settings.change_row(permit, (path, SettingKind::User, name), audit, make).await;
        }
        meter::charge_path(|| permit.path())?;
        let plan = |view: &View| {
            let (command, notice) = free_name(view)?.map(|freed| (freed.command, freed.notice)).unzip();
            let user = make(None)?;
            settings.check_replaceable((path, name), None, &user, caller)?;
            let put = settings.put_command(path, name, user, None)?;
            Ok((command.into_iter().chain([put]).collect(), notice))
        };
        self.replica.change_all(plan, audit).await?.into_iter().for_each(request::notify);
        Ok(())
    }
}
