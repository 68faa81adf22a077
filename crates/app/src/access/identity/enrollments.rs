//! Keeps changes of identities from weakening login MFA. Above all, a password must not enroll a new second factor after
//! its alias is separated from the old one.

use hyperion_vault_core::auth::{AuthName, ClusterSetting, SettingKind};
use hyperion_vault_core::identity::{Alias, Identity, IdentityKind};
use hyperion_vault_core::state::table::cluster_settings;

use super::ResolveError;
use super::draft::Draft;
use crate::access::logins::mfa::{Config, Factors};
use crate::error::AppError;

impl Draft<'_> {
    /// Marks the entities to which the draft moves an enrolled alias. One that it drops gets a new entity without rights.
    pub(super) fn keep_enrollments(&mut self) -> Result<(), AppError> {
        if self.enrolled.is_empty() {
            return Ok(());
        }
        let config = Config::load(self.reader.view, self.reader.grants)?;
        self.is_delegated = false;
        for former in std::mem::take(&mut self.enrolled) {
            let factors = Factors::of(&former)?;
            for alias in former.aliases.iter().filter(|_| factors.was_enrolled(&config)) {
                let mut drafted = self.change.new.iter_mut();
                if let Some(successor) = drafted.find(|new| has_login(&new.identity, alias)) {
                    factors.require_reset_of(&mut successor.identity)?;
                    successor.mac = self.reader.grants.mac(&successor.identity.mac_input()?)?;
                } else if self.can_log_in(alias)? {
                    let mut successor = self.unnamed(IdentityKind::Entity, self.new_id())?;
                    let blank =
                        Alias::new(self.new_id(), alias.mount_accessor.clone(), alias.name.clone(), self.now);
                    successor.aliases.push(Alias {
                        account: alias.account.clone(),
                        user_mapping: alias.user_mapping.clone(),
                        ..blank
                    });
                    successor.is_disabled = former.is_disabled;
                    factors.require_reset_of(&mut successor)?;
                    self.put(None, successor)?;
                }
            }
        }
        Ok(())
    }

    /// Refuses to delete a group that an enforcement names, one of its subgroups, or a named entity that can still log in.
    pub(super) fn keep_enforcements(&self, deleted: &Identity) -> Result<(), AppError> {
        let mut has_logins = deleted.kind == IdentityKind::Group;
        for alias in &deleted.aliases {
            has_logins = has_logins || self.can_log_in(alias)?;
        }
        if !has_logins {
            return Ok(());
        }
        let config = Config::load(self.reader.view, self.reader.grants)?;
        config.check_not_named(deleted)?;
        if deleted.kind != IdentityKind::Group {
            return Ok(());
        }
        match self.reader.groups_of(deleted) {
            Ok(parents) => parents.iter().try_for_each(|parent| config.check_not_within(deleted, parent)),
            Err(ResolveError::Failed(error)) => Err(error),
            // The members cannot log in, and the deletion may be the repair.
            Err(ResolveError::Missing | ResolveError::Unusable(_)) => Ok(()),
        }
    }

    /// Whether the alias's auth method still exists, and its user if the method stores users.
    fn can_log_in(&self, alias: &Alias) -> Result<bool, AppError> {
        let mut last = None;
        while let Some(row) = cluster_settings::first_of_next_mount(self.reader.rows, last.as_ref())? {
            if let ClusterSetting::Mount(mount) = &row.setting
                && mount.api_accessor() == alias.mount_accessor.as_str()
            {
                let Some((SettingKind::User, _)) = mount.method.role_kind() else { return Ok(true) };
                let name = AuthName::parse(&alias.name.as_str().to_lowercase()).unwrap_or_default();
                return Ok(
                    cluster_settings::get(self.reader.rows, &row.mount, SettingKind::User, &name)?.is_some()
                );
            }
            last = Some(row.mount);
        }
        Ok(false)
    }
}

/// Whether an entity only keeps a dropped alias from enrolling. To Vault's clients, that alias no longer exists.
pub(super) fn is_placeholder(entity: &Identity) -> Result<bool, AppError> {
    let is_blank = matches!(entity.aliases.as_slice(), [alias] if alias.metadata.iter().len() == 0)
        && entity.name.as_str() == format!("entity_{:.8}", entity.id.to_string())
        && entity.policies.iter().next().is_none()
        && entity.metadata.iter().len() == 0
        && entity.roles().is_empty()
        && entity.temporary.is_none()
        && entity.groups.is_empty()
        && entity.merged.is_empty()
        && !entity.is_disabled;
    Ok(is_blank && Factors::of(entity)?.is_only_marker())
}

/// Whether the logins that selected `former` will select `entity`.
fn has_login(entity: &Identity, former: &Alias) -> bool {
    let alias =
        entity.alias_at(former.mount_accessor.as_str()).filter(|_| entity.kind == IdentityKind::Entity);
    alias.is_some_and(|alias| match former.account_id() {
        Some(id) if alias.account.is_some() => alias.id == former.id || alias.account_id() == Some(id),
        _ => alias.name.as_str().eq_ignore_ascii_case(former.name.as_str()),
    })
}
