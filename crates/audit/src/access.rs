//! The parts of a record from which the evidence of access requests and temporary grants is derived.

use std::collections::BTreeSet;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::access_event::AccessEvent;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::identity::{IdentityId, TemporaryGrant};
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_core::policy::GrantInForce;
use hyperion_vault_core::project::ProjectId;
use hyperion_vault_core::state::rights::Kind;
use hyperion_vault_core::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{AccessEffect, Action, Event, Outcome, Record, RightsItem};

/// Limits the positions in one record, so that the largest batch still fits into a line.
const POSITIONS_MAX: usize = 4_096;

/// A step of an access request, or temporary access that an owner gave or ended. See [`AccessEvent`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccessStep {
    /// As text, because a later release may have more. Empty if the step of an earlier record was not taken.
    pub step: String,
    pub project_id: String,
    pub project: String,
    /// Pairs of an environment and a level.
    pub levels: Vec<(String, String)>,
    pub holder: String,
    pub reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration_secs: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The temporary grants that the step gave.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gave: Vec<GivenGrant>,
    /// Set in a further record after the cluster has committed the step. The first one precedes the proposal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub applied: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GivenGrant {
    pub id: String,
    pub environment: String,
    /// With `until`, this identifies the grant among the `rights` of the record that ends it.
    pub role: String,
    /// In RFC 3339.
    pub until: String,
}

/// What a request read or changed in the environment and the layers of one of the caller's temporary grants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantUse {
    /// [`GrantUse::FURTHER`] if the record has no room for the remaining grants.
    pub id: String,
    /// Positions in the record's `secrets`. Empty if the record has only a `name`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<usize>,
}

/// The time that spans the temporary grants which a change removes from the state, to make room or with their holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DroppedGrants {
    #[serde(with = "crate::rfc3339")]
    pub from: Timestamp,
    #[serde(with = "crate::rfc3339")]
    pub until: Timestamp,
}

/// What a request does with a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum UseKind {
    /// Returns its value, or puts that where the caller may be able to read it later.
    Read,
    Write,
    Deletion,
}

impl UseKind {
    /// Returns whether `action` reads the secret at this position of its record, or else how it changes it.
    fn of(action: Action, position: usize, is_change: bool) -> Option<UseKind> {
        match (action, position) {
            (Action::SecretRead | Action::SecretBatchRead, _) | (Action::SecretCopy, 0) => {
                (!is_change).then_some(UseKind::Read)
            }
            (Action::SecretMove, 0) => Some(if is_change { UseKind::Deletion } else { UseKind::Read }),
            (
                Action::SecretCopy
                | Action::SecretMove
                | Action::SecretCreate
                | Action::SecretUpdate
                | Action::SecretPatch
                | Action::SecretRollBack
                | Action::SecretRotate
                | Action::SecretPrepare
                | Action::SecretImport
                | Action::SecretUndelete
                | Action::SecretUndeleteVersions
                | Action::SecretSetMetadata,
                _,
            ) => is_change.then_some(UseKind::Write),
            (
                Action::SecretDelete
                | Action::SecretDeleteVersions
                | Action::SecretDestroyVersions
                | Action::SecretPurge,
                _,
            ) => is_change.then_some(UseKind::Deletion),
            _ => None,
        }
    }
}

impl AccessStep {
    pub(super) fn new(project: ProjectId, event: &AccessEvent, given: &[TemporaryGrant]) -> AccessStep {
        let gave = given.iter().map(|grant| GivenGrant {
            id: grant.id.to_string(),
            environment: grant
                .paths
                .first()
                .and_then(|(_, path)| path.rsplit('/').next())
                .unwrap_or_default()
                .to_owned(),
            role: grant.role.to_string(),
            until: rfc3339(grant.ends_at),
        });
        AccessStep {
            step: event.kind.as_str().to_owned(),
            project_id: AccessStep::project_id(project),
            project: event.project.clone(),
            levels: event.access.clone(),
            holder: event.holder.clone(),
            reason: event.reason.clone(),
            duration_secs: event.duration.map(|duration| duration.get()),
            request: event.request.clone(),
            gave: gave.collect(),
            applied: false,
        }
    }

    /// Returns a project's ID as records have it.
    #[must_use]
    pub fn project_id(project: ProjectId) -> String {
        IdentityId::from_bytes(project).to_string()
    }
}

impl GrantUse {
    /// Stands for grants that a record does not list.
    pub const FURTHER: &str = "more";

    /// A change names its grants whatever its outcome, so that a correction is found with the record that it corrects.
    pub(super) fn all_of(event: &Event, is_change: bool) -> Vec<GrantUse> {
        let is_undisclosed = event.outcome != Outcome::Ok || event.effect == Some(AccessEffect::Undisclosed);
        if event.grants.is_empty() || (!is_change && is_undisclosed) {
            return Vec::new();
        }
        let is_read = matches!(event.action, Action::SecretRead | Action::SecretBatchRead);
        let listed = event.secrets.iter().enumerate().filter(|(_, it)| !is_read || it.version.is_some());
        let only = event
            .name
            .as_deref()
            .filter(|_| event.secrets.is_empty() && event.action != Action::SecretBatchRead);
        let use_of = |grant: &GrantInForce| {
            let covers = |position: usize, name: &str| {
                UseKind::of(event.action, position, is_change).is_some()
                    && grant.covers(&full_path(event.mount.as_deref(), name), is_change)
            };
            let secrets =
                Vec::from_iter(listed.clone().filter(|(at, it)| covers(*at, &it.name)).map(|(at, _)| at));
            (!secrets.is_empty() || only.is_some_and(|name| covers(0, name)))
                .then(|| GrantUse { id: grant.id.to_string(), secrets })
        };
        let mut positions = 0;
        let mut uses = Vec::new();
        for used in event.grants.iter().filter_map(use_of) {
            positions += used.secrets.len() + used.id.len();
            if positions > POSITIONS_MAX {
                uses.push(GrantUse { id: GrantUse::FURTHER.to_owned(), secrets: Vec::new() });
                break;
            }
            uses.push(used);
        }
        uses
    }
}

impl Record {
    /// Returns its `grants` and `changed_under`, each with what was done and the full path of the secret.
    pub fn grant_uses(&self) -> impl Iterator<Item = (&GrantUse, BTreeSet<(UseKind, String)>)> {
        let reads = self.grants.iter().map(|used| (used, false));
        reads.chain(self.changed_under.iter().map(|used| (used, true))).map(|(used, is_change)| {
            let listed = used.secrets.iter().filter_map(|at| Some((*at, &self.secrets.get(*at)?.name)));
            let only = self.name.iter().filter(|_| used.secrets.is_empty()).map(|name| (0, name));
            let done = listed.chain(only).filter_map(|(at, name)| {
                Some((UseKind::of(self.action, at, is_change)?, full_path(self.mount.as_deref(), name)))
            });
            (used, done.collect())
        })
    }

    /// Whether it may be a change under a grant, but is from 0.8.0, which did not record that.
    #[must_use]
    pub fn may_hide_change(&self) -> bool {
        !self.tracks_grants && self.entity.is_some() && changes_secrets(self.action)
    }

    /// Whether it may have removed stored grants without `dropped_grants`, as a restore or a record of 0.8.0 does.
    #[must_use]
    pub fn may_hide_dropped_grants(&self) -> bool {
        let gives = self.access.as_ref().is_some_and(|access| !access.gave.is_empty());
        self.action == Action::BackupRestore
            || (!self.tracks_grants && (gives || removes_holders(self.action)))
    }

    /// Sets `tracks_grants` where it matters.
    pub(super) fn marked(self) -> Record {
        let tracks_grants = self.may_hide_change() || self.may_hide_dropped_grants();
        Record { tracks_grants: tracks_grants && self.action != Action::BackupRestore, ..self }
    }

    /// Whether it is a step of a request, or gives or ends a temporary grant.
    #[must_use]
    pub fn changes_temporary_access(&self) -> bool {
        let is_grant = |right: &RightsItem| right.is(Kind::Role) && right.until.is_some();
        let mut changes =
            self.rights.iter().filter(|it| it.holder.is(Kind::Entity) || it.holder.is(Kind::Group));
        self.access.is_some()
            || changes.any(|change| change.added.iter().chain(&change.removed).any(is_grant))
    }

    /// Whether it changes temporary access or uses it, or may do so.
    pub(super) fn is_evidence(&self) -> bool {
        self.changes_temporary_access()
            || self.grant_uses().next().is_some()
            || self.dropped_grants.is_some()
            || self.may_hide_change()
            || self.may_hide_dropped_grants()
    }
}

/// Whether a record of this action can be evidence without any field about grants.
pub(super) fn may_hide_evidence(action: Action) -> bool {
    changes_secrets(action) || removes_holders(action)
}

fn changes_secrets(action: Action) -> bool {
    // The second secret of a copy is its destination.
    UseKind::of(action, 1, true).is_some()
}

fn removes_holders(action: Action) -> bool {
    matches!(action, Action::IdentityDelete | Action::IdentityMerge | Action::BackupRestore)
}

fn full_path(mount: Option<&str>, name: &str) -> String {
    match FullPath::is_full(name) {
        true => name.to_owned(),
        false => FullPath::of(mount.unwrap_or(BUILT_IN_MOUNT), name).to_string(),
    }
}
