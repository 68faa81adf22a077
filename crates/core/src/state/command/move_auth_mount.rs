//! Moves an auth method to another path.
//!
//! A setting's MAC and encryption cover its path, so the proposer supplies each one anew. If they don't fit in one command,
//! all parts but the last are staged, and the last one makes the whole change.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use super::PutClusterSetting;
use super::delete_cluster_setting::delete;
use crate::auth::{AuthName, SettingKind};
use crate::limits::AUTH_MOVE_PARTS_MAX;
use crate::state::table::cluster_settings::{self, StoredSetting};
use crate::state::table::meta;
use crate::state::table::staged_move::{self, StagedPart};
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MoveAuthMount {
    #[n(0)]
    pub from: AuthName,
    #[n(1)]
    pub to: AuthName,
    /// Random, and the same for all parts.
    #[n(2)]
    pub attempt: u64,
    /// Counts from zero. Only one move is staged at a time, so a first part discards those of another attempt.
    #[n(3)]
    pub part: u8,
    #[n(4)]
    pub is_last: bool,
    /// A setting under `to` replaces the one under `from`. The others refer to the method, and are replaced in place.
    #[n(5)]
    pub settings: Vec<PutClusterSetting>,
}

/// A stored setting, and what takes its place.
type Replacement = (StoredSetting, PutClusterSetting);

impl MoveAuthMount {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        if let Some(other) = cluster_settings::overlapping_mount(rows, &self.to)? {
            return Ok(Refusal::MountPathTaken(other.to_string()).outcome());
        }
        let generation = meta::key_ring(rows)?.map(|ring| ring.generation);
        if !self.is_last {
            return self.stage(generation, now, rows);
        }
        let Some(replacements) = self.replacements(generation, rows)? else {
            return Ok(Refusal::ClusterSettingChanged.outcome());
        };
        if self.part > 0 {
            staged_move::clear(rows)?;
        }
        // An interrupted disable leaves settings behind, which must not join this method.
        for leftover in cluster_settings::of_method(rows, &self.to)? {
            delete(&leftover, now, rows)?;
        }
        for (old, PutClusterSetting { mount, name, setting, mac, .. }) in replacements {
            cluster_settings::remove(rows, &old)?;
            let mut new = StoredSetting { mount, name, setting, mac, ..old };
            if new.setting.kind() == SettingKind::Mount {
                // Otherwise the ended tokens of an earlier method at this path, or of this one, would be valid again.
                new.created_at = now;
                new.updated_at = now;
            }
            cluster_settings::put(rows, &new)?;
        }
        meta::note_source_removal(rows)?;
        Ok(Effect::Done.outcome())
    }

    fn stage(
        &self,
        generation: Option<u32>,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let MoveAuthMount { attempt, part, .. } = *self;
        if part >= AUTH_MOVE_PARTS_MAX {
            return Ok(Refusal::TooManyClusterSettings.outcome());
        }
        if part == 0 {
            staged_move::clear(rows)?;
        } else if staged_move::get(rows, 0)?.is_none_or(|first| first.attempt != attempt) {
            return Ok(Refusal::ClusterSettingChanged.outcome());
        }
        let settings = self.settings.clone();
        staged_move::put(rows, &StagedPart { attempt, part, staged_at: now, generation, settings })?;
        Ok(Effect::Done.outcome())
    }

    /// Returns `None` if a part is lost, or if a setting was added, changed or deleted since the proposer read it.
    fn replacements(
        &self,
        generation: Option<u32>,
        rows: &dyn Rows,
    ) -> Result<Option<Vec<Replacement>>, StateFault> {
        let mut settings = self.settings.clone();
        for part in 0..self.part {
            match staged_move::get(rows, part)? {
                Some(staged) if staged.attempt == self.attempt && staged.generation == generation => {
                    settings.extend(staged.settings);
                }
                _ => return Ok(None),
            }
        }
        let own = cluster_settings::of_method(rows, &self.from)?.into_iter();
        let mut own = BTreeMap::from_iter(own.map(|row| ((row.setting.kind(), row.name.clone()), row)));
        let mut replacements = Vec::new();
        for put in settings {
            let old = if put.mount == self.to {
                own.remove(&(put.setting.kind(), put.name.clone()))
            } else {
                cluster_settings::get(rows, &put.mount, put.setting.kind(), &put.name)?
            };
            let Some(old) = old.filter(|old| Some(old.mac) == put.replaces) else { return Ok(None) };
            replacements.push((old, put));
        }
        Ok(own.is_empty().then_some(replacements))
    }
}

#[cfg(test)]
#[path = "move_auth_mount_tests.rs"]
mod tests;
