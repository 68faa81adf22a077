//! Checks and ends [invitations](hyperion_vault_auth::invitation).

use hyperion_vault_audit::AuditContext;
use hyperion_vault_auth::invitation::{Ticket, ended_digest, is_pending};
use hyperion_vault_core::auth::{AuthName, ClusterSetting, SettingKind, User};
use hyperion_vault_core::identity::{Identity, IdentityKind};
use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};
use hyperion_vault_core::state::table::identities::UniqueKey;

use super::{Logins, MountedAuthMethod, VerifiedUser};
use crate::access::identity::IdentityReader;
use crate::error::AppError;
use crate::secrets::shares::FoundOneTime;
use crate::state::grants::GrantVerifier;

impl Logins {
    /// Returns the user whose current invitation the share holds, unless they are disabled.
    /// [`Logins::change_own_password`] accepts the invitation, and succeeds only once.
    pub fn invited_user(&self, share: &FoundOneTime) -> Result<Option<VerifiedUser>, AppError> {
        let Some(ticket) = Ticket::parse(share.content.expose()) else { return Ok(None) };
        let Some(mounted) = self.method_awaiting(&ticket)? else { return Ok(None) };
        let Ticket { name, digest, .. } = ticket;
        let accessor = mounted.mount().api_accessor();
        let alias = UniqueKey::AliasName { mount_accessor: &accessor, name: name.as_str() };
        let entity =
            IdentityReader::new(&self.replica.view(), &self.grants).find(IdentityKind::Entity, alias)?;
        // The requirement of a second factor ends with the entity.
        let is_admitted = entity.is_some_and(|entity| !entity.identity.is_disabled);
        Ok(is_admitted.then_some(VerifiedUser { mounted, name, hash: digest, login: None }))
    }

    /// Finds the auth method whose user has this ticket. It may have moved since the ticket was written.
    fn method_awaiting(&self, ticket: &Ticket) -> Result<Option<MountedAuthMethod>, AppError> {
        for mounted in self.password_methods()? {
            if (*mounted.name() == ticket.mount || mounted.mount().former_paths().contains(&ticket.mount))
                && let Some(user) = self.settings.find::<User>(mounted.name(), &ticket.name)?
                && user.password_hash == ticket.digest
            {
                return Ok(Some(mounted));
            }
        }
        Ok(None)
    }

    /// Ends a person's invitations, so that enabling them again does not revive a link.
    pub async fn end_invitations(&self, entity: &Identity, audit: &mut AuditContext) -> Result<(), AppError> {
        for mounted in self.password_methods()? {
            let Some(alias) = entity.alias_at(&mounted.mount().api_accessor()) else { continue };
            let Ok(name) = AuthName::parse(&alias.name.as_str().to_lowercase()) else { continue };
            // A damaged row accepts no invitation, and must not stop an offboarding.
            if matches!(self.settings.find::<User>(mounted.name(), &name), Ok(Some(user)) if is_pending(&user))
            {
                audit.continue_change();
                self.end_invitation(mounted.name(), &name, audit).await?;
            }
        }
        Ok(())
    }

    /// Returns whether a user's invitation has yet to be withdrawn, or `None` unless they are waiting for a password.
    pub fn is_invitation_open(&self, mount: &AuthName, name: &AuthName) -> Result<Option<bool>, AppError> {
        let user = self.settings.find::<User>(mount, name)?;
        Ok(user.filter(is_pending).map(|user| user.password_hash != ended_digest()))
    }

    pub async fn end_invitation(
        &self,
        mount: &AuthName,
        name: &AuthName,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let end = |old| match old {
            Some(ClusterSetting::User(user)) if is_pending(&user) => {
                Ok(ClusterSetting::User(User { password_hash: ended_digest(), ..user }))
            }
            _ => Err(AppError::Conflict("the user has just been changed; try again".to_owned())),
        };
        self.settings.put(mount, SettingKind::User, name, end, audit).await?;
        Ok(())
    }
}

/// Ends a backup's invitation unless it is still the user's current one, because a withdrawn link's share may remain.
pub(super) fn keep_withdrawn(
    restored: &mut StoredSetting,
    live: &dyn Rows,
    grants: &GrantVerifier,
) -> Result<(), AppError> {
    let ClusterSetting::User(user) = &restored.setting else { return Ok(()) };
    if !is_pending(user) || !grants.is_authentic(&*restored)? {
        return Ok(());
    }
    // A damaged row must not stop the restore that repairs it.
    if let Ok(Some(current)) = cluster_settings::get(live, &restored.mount, SettingKind::User, &restored.name)
        && matches!(&current.setting, ClusterSetting::User(same) if same.password_hash == user.password_hash)
        && grants.is_authentic(&current)?
    {
        return Ok(());
    }
    restored.setting = ClusterSetting::User(User { password_hash: ended_digest(), ..user.clone() });
    restored.mac = grants.mac(&restored.mac_input()?)?;
    Ok(())
}
