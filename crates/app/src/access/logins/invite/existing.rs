//! Gives an existing user one part of an invitation: a new link, or the requirement of a second factor.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_auth::invitation::Ticket;
use hyperion_vault_core::auth::{AuthMount, ClusterSetting, MethodSetting, SettingKind, User};
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::state::Command;
use hyperion_vault_core::state::table::cluster_settings;

use super::{INVITED, Invitation, Invited, Invitee, InviteeSettings, Inviter, Plan};
use crate::access::identity::{Assignments, IdentityReader};
use crate::access::logins::Logins;
use crate::access::logins::supplied::NO_FINGERPRINT;
use crate::error::AppError;
use crate::ports::View;
use crate::secrets::shares::{Share, Shares};
use crate::state::replica::request;

const NO_SUCH_USER: AppError = AppError::NotFound("no such user");

impl Logins {
    /// Replaces a user's password or link with a new link, and ends their logins. They keep their entity, rights and
    /// second factors. Needs an admin.
    pub async fn issue_password_link(
        &self,
        caller: &Principal,
        invitee: Invitee<'_>,
        audit: &mut AuditContext,
    ) -> Result<Invited, AppError> {
        caller.authorize_admin()?;
        let invitation = Invitation::new(self, caller, invitee)?;
        let Ticket { mount, name, .. } = &invitation.ticket;
        audit.set_name(&format!("{mount}/users/{name}"));
        audit.set_supplied([(format!("/{}", invitation.user_path()), Some(NO_FINGERPRINT))]);
        self.replica.check_state(|view| Ok(invitation.plan_link(view)?)).await?;
        self.settings.end_fallback((mount, SettingKind::User, name), audit).await?;
        let share = self.replica.change_all(|view| invitation.plan_link(view), audit).await?;
        Box::pin(self.end_logins(mount, name, None, audit)).await?;
        Ok(Invited { name: name.to_string(), share })
    }

    /// Adds a user to the group of invited users, so that their next login enrolls a second factor. Needs an admin.
    pub async fn require_factor_of(
        &self,
        caller: &Principal,
        invitee: Invitee<'_>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        caller.authorize_admin()?;
        let invitation = Invitation::new(self, caller, invitee)?;
        audit.set_name(&format!("{}/{}", invitation.ticket.mount, invitation.ticket.name));
        let notices = self.replica.change_all(|view| invitation.plan_requirement(view), audit).await?;
        notices.into_iter().for_each(request::notify);
        Ok(())
    }
}

impl Invitation<'_> {
    fn plan_link(&self, view: &View) -> Result<(Vec<Command>, Share), AppError> {
        let Logins { replica, grants, settings, entropy, .. } = self.logins;
        let Ticket { mount: path, name, digest } = &self.ticket;
        let row = grants.verified(cluster_settings::get(&**view, path, SettingKind::User, name)?)?;
        let replaces = row.as_ref().map(|row| row.mac);
        let old = row.and_then(|row| User::from_setting(row.setting)).ok_or(NO_SUCH_USER)?;
        self.authorize_user(&operator(), Some(&old))?;
        let mount = self.enabled_mount()?;
        let user = ClusterSetting::User(User { password_hash: digest.clone(), fallback: None, ..old });
        let mut commands = vec![settings.put_command(path, name, user, replaces)?];
        // A link is accepted only for a user who has an entity.
        let assignments = self.assignments(view)?;
        let mut entity = assignments.entity_at(&mount, name.as_str())?;
        entity.new.expires = false;
        commands.extend(assignments.command([entity], false)?);
        let shares = Shares::new(replica.clone(), entropy.clone());
        let (link, share) = shares.prepare_link(self.caller, &self.share, mount.accessor)?;
        commands.push(link);
        Ok((commands, share))
    }

    /// Returns the commands and the notices.
    fn plan_requirement(&self, view: &View) -> Result<(Vec<Command>, Vec<String>), AppError> {
        let Ticket { mount: path, name, .. } = &self.ticket;
        cluster_settings::get(&**view, path, SettingKind::User, name)?.ok_or(NO_SUCH_USER)?;
        let assignments = self.assignments(view)?;
        let entity = assignments.entity_at(&self.enabled_mount()?, name.as_str())?;
        let group = assignments.group_named(INVITED)?;
        let mut plan = Plan { pending: None, entity, group, commands: Vec::new(), notices: Vec::new() };
        self.check_for_operator(&operator(), &plan)?;
        self.require_second_factor(view, &operator(), &mut plan)?;
        let Plan { mut entity, group, mut commands, notices, .. } = plan;
        entity.new.groups.insert(group.new.id);
        entity.new.expires = false;
        commands.extend(assignments.command([group, entity], false)?);
        Ok((commands, notices))
    }

    fn enabled_mount(&self) -> Result<AuthMount, AppError> {
        self.logins.settings.mount(&self.ticket.mount)?.ok_or(NO_SUCH_USER)
    }

    fn assignments<'v>(&'v self, view: &'v View) -> Result<Assignments<'v>, AppError> {
        let Logins { replica, grants, entropy, .. } = self.logins;
        let reader = IdentityReader::new(view, grants);
        Ok(Assignments { reader, entropy: &**entropy, now: replica.now(view)? })
    }
}

fn operator() -> Inviter {
    Inviter::Operator(InviteeSettings::default())
}
