//! Sets the members of an internal group, and removes those of an external one. Each member's record lists its groups, so a
//! large change takes several commands.

use std::collections::BTreeSet;

use hyperion_vault_core::auth::SettingKind;
use hyperion_vault_core::identity::{Identity, IdentityConflict, IdentityId, IdentityKind};
use hyperion_vault_core::limits::{COMMAND_ITEMS_MAX, IDENTITY_LIST_MAX};
use hyperion_vault_core::state::table::identities;

use super::draft::Draft;
use super::{IdentityInput, IdentityReader, RightsReader, invalid};
use crate::error::AppError;

/// A command ends after the member that brings it to this size.
const BATCH_BYTES_MAX: usize = 256 * 1024;

/// The complete sets of members that a group is to have.
pub(super) struct Members {
    group: IdentityId,
    sets: Vec<(IdentityKind, BTreeSet<IdentityId>)>,
}

impl Members {
    pub(super) const BATCHES_MAX: usize = 4_096;

    /// Validates the requested members. A new group gets exactly these, because records may still list a deleted group
    /// with the same imported ID.
    pub(super) fn requested(
        reader: &IdentityReader<'_>,
        group: &Identity,
        is_new: bool,
        input: &IdentityInput,
    ) -> Result<Members, AppError> {
        let mut sets = Vec::new();
        let requests =
            [(IdentityKind::Group, &input.member_groups), (IdentityKind::Entity, &input.member_entities)];
        for (kind, requested) in requests.into_iter().filter(|_| group.kind == IdentityKind::Group) {
            let ids = requested.as_deref().unwrap_or_default();
            // Logins determine the members of an external group, but a migration brings those of earlier logins.
            let is_settable =
                !group.is_external || (kind == IdentityKind::Entity && input.import_id.is_some());
            if !is_settable && !ids.is_empty() {
                return Err(invalid("members can't be set manually for external groups"));
            }
            if is_new || (requested.is_some() && is_settable) {
                sets.push((kind, existing(reader, kind, ids)?));
            }
        }
        if sets.iter().any(|(kind, ids)| *kind == IdentityKind::Group && ids.contains(&group.id)) {
            return Err(invalid(IdentityConflict::Cycle.to_string()));
        }
        Ok(Members { group: group.id, sets })
    }

    /// Drafts the next removals and additions. Returns whether that completes the change.
    pub(super) fn draft_batch(&self, draft: &mut Draft<'_>) -> Result<bool, AppError> {
        for (kind, wanted) in &self.sets {
            let current = identities::members(draft.reader.rows, self.group, *kind, IDENTITY_LIST_MAX + 1)?;
            let current = BTreeSet::from_iter(current);
            for id in current.difference(wanted).chain(wanted.difference(&current)) {
                if draft.bytes >= BATCH_BYTES_MAX {
                    return Ok(false);
                }
                let Some(old) = draft.reader.get(*kind, *id)? else { continue };
                let mut new = old.identity.clone();
                if wanted.contains(id) {
                    new.groups.insert(self.group);
                    new.expires = false;
                } else {
                    new.groups.remove(&self.group);
                }
                draft.put(Some(&old), new)?;
            }
        }
        Ok(true)
    }
}

/// Removes entities from an external group. Returns a notice that says which logins undo that.
pub(super) fn remove_reported(
    draft: &mut Draft<'_>,
    group: &Identity,
    ids: &[String],
) -> Result<Option<String>, AppError> {
    if ids.is_empty() {
        return Ok(None);
    }
    if !group.is_external {
        return Err(invalid(
            "remove_member_entity_ids is for external groups; set member_entity_ids instead",
        ));
    }
    if ids.len() > COMMAND_ITEMS_MAX {
        return Err(invalid(format!("remove at most {COMMAND_ITEMS_MAX} members at a time")));
    }
    for id in existing(&draft.reader, IdentityKind::Entity, ids)? {
        let Some(old) = draft.reader.get(IdentityKind::Entity, id)? else { continue };
        let mut new = old.identity.clone();
        new.leave_group(group.id);
        if new == old.identity {
            return Err(invalid(format!("the group {} has no member {id}", group.name)));
        }
        draft.put(Some(&old), new)?;
    }
    let rights = RightsReader::new(draft.reader)?;
    let source = rights.mounts().iter().find(|(_, mount)| group.alias_at(&mount.api_accessor()).is_some());
    Ok(source.map(|(path, mount)| {
        let is_directory = rights.declaration(mount).route_for(SettingKind::UserMapping).is_some();
        let linked = if is_directory { ", or with a linked login," } else { "" };
        format!(
            "their next login at {path}{linked} restores the membership if the provider still has them in the group; \
             remove them there too"
        )
    }))
}

fn existing(
    reader: &IdentityReader<'_>,
    kind: IdentityKind,
    ids: &[String],
) -> Result<BTreeSet<IdentityId>, AppError> {
    if ids.len() > IDENTITY_LIST_MAX {
        return Err(invalid(format!("a group must have at most {IDENTITY_LIST_MAX} members of each kind")));
    }
    let check = |text: &String| match IdentityId::parse(text) {
        Some(id) if identities::contains(reader.rows, kind, id)? => Ok(id),
        Some(id) => Err(invalid(format!("invalid member {} ID \"{id}\"", kind.as_str()))),
        None => Err(invalid(format!("invalid member {} ID: expected a UUID", kind.as_str()))),
    };
    ids.iter().map(check).collect()
}
