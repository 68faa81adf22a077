//! Builds the access events for the changes that an owner makes directly, without an access request. The events go to
//! the project's notification destinations, and those about temporary access also go into the audit record.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::View;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::access_event::{AccessEvent, AccessEventKind};
use hyperion_vault_core::identity::TemporaryGrant;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::policy::ProjectPermit;
use hyperion_vault_core::project::{Project, ProjectId};
use hyperion_vault_core::state::Command;

use super::Owners;
use super::members::level_of;
use crate::projects::actor::direct_event;

/// A queued event, with what the audit record needs to describe it.
pub(super) struct Announcement {
    project: ProjectId,
    event: AccessEvent,
    given: Vec<TemporaryGrant>,
}

impl Announcement {
    pub(super) fn record(&self, audit: &mut AuditContext) {
        audit.set_access(self.project, &self.event, &self.given);
    }
}

/// The access that a change of lasting levels gives and ends, as pairs of an environment and a level.
#[derive(Default)]
pub(super) struct LastingChange {
    given: Vec<(String, String)>,
    /// The temporary grants that ended because their environment was set to `none`.
    ended: Vec<(String, String)>,
}

impl LastingChange {
    pub(super) fn new<'a>(
        project: &Project,
        given: impl Iterator<Item = &'a RoleName>,
        ended: &[TemporaryGrant],
    ) -> LastingChange {
        let pair = |role: &RoleName| {
            level_of(project, role).map(|(environment, level)| (environment, level.to_owned()))
        };
        LastingChange {
            given: given.filter_map(pair).collect(),
            ended: ended.iter().filter_map(|grant| pair(&grant.role)).collect(),
        }
    }
}

impl Owners {
    /// Adds the commands that queue the events for a change of lasting access. The events are not added to the audit
    /// record, whose `rights` field already lists the change.
    pub(super) fn announce_lasting(
        &self,
        view: &View,
        permit: &ProjectPermit,
        project: ProjectId,
        holder: &str,
        change: LastingChange,
        commands: &mut Vec<Command>,
    ) -> Result<(), AppError> {
        for (kind, access) in
            [(AccessEventKind::Ended, change.ended), (AccessEventKind::GivenLasting, change.given)]
        {
            let event = direct_event(permit, kind, holder, access, self.replica.now(view)?);
            self.announce_direct(view, project, event, &[], commands)?;
        }
        Ok(())
    }

    /// Adds the commands that queue the event. Does nothing and returns `None` if the event names no environment.
    pub(super) fn announce_direct(
        &self,
        view: &View,
        project: ProjectId,
        event: AccessEvent,
        given: &[TemporaryGrant],
        commands: &mut Vec<Command>,
    ) -> Result<Option<Announcement>, AppError> {
        if event.access.is_empty() {
            return Ok(None);
        }
        commands.extend(self.settings.announce(view, project, &event, &*self.entropy)?);
        Ok(Some(Announcement { project, event, given: given.to_vec() }))
    }
}
