//! Deletes a cluster setting. `login_source.rs` decides whether the tokens issued through it remain valid, and a worker
//! reclaims the rows of those that don't.

use minicbor::{Decode, Encode};

use crate::access_event::AccessEvent;
use crate::auth::{AuthName, SettingKind};
use crate::state::sealed::AsStored;
use crate::state::table::cluster_settings::{self, StoredSetting};
use crate::state::table::share_makers::{Maker, end_shares};
use crate::state::table::{meta, secret_ids};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

/// From this level, removing a project starts no search for dead tokens. No token's validity depends on that row.
const PROJECTS_UNCOUNTED_SINCE: u32 = 17;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteClusterSetting {
    #[n(0)]
    pub mount: AuthName,
    #[n(1)]
    pub kind: SettingKind,
    #[n(2)]
    pub name: AuthName,
}

impl DeleteClusterSetting {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let Some(found) = cluster_settings::get(rows, &self.mount, self.kind, &self.name)? else {
            return Ok(Refusal::ClusterSettingNotFound.outcome());
        };
        delete(&found, now, rows)?;
        Ok(Effect::Done.outcome())
    }
}

pub(super) fn delete(
    found: &StoredSetting,
    now: Timestamp,
    rows: &mut dyn RowsMut,
) -> Result<(), StateFault> {
    cluster_settings::remove(rows, found)?;
    if found.setting.kind() == SettingKind::AccessEvent {
        return Ok(());
    }
    if found.setting.kind() == SettingKind::Destination {
        let queue = AccessEvent::namespace(&found.name);
        for event in cluster_settings::for_mount(&AsStored(rows), &queue, AccessEvent::STORED_MAX)? {
            cluster_settings::remove(rows, &event)?;
        }
    }
    if found.setting.kind() != SettingKind::Project || meta::feature_level(rows)? < PROJECTS_UNCOUNTED_SINCE {
        meta::note_source_removal(rows)?;
    }
    let kind = found.setting.kind();
    end_shares(rows, &Maker::Source { mount: found.mount.clone(), kind, name: found.name.clone() })?;
    found.app_role_id().map_or(Ok(()), |role| secret_ids::orphan(rows, role, now))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::auth::ClusterSetting;
    use crate::grant::GrantMac;
    use crate::name::SecretName;
    use crate::project::Project;

    #[test]
    fn removed_project_is_counted_only_while_older_nodes_count_it() {
        let now = Timestamp::EPOCH;
        let project = Project {
            id: [1; 16],
            folder: SecretName::parse("shop").unwrap(),
            environments: Vec::new(),
            owners: BTreeSet::new(),
            owners_may_invite: false,
            credentials: Vec::new(),
            renames: None,
            expand: None,
            mask: None,
            deleted: None,
            logins: None,
            layer_history: None,
        };
        let row = StoredSetting {
            mount: Project::namespace(),
            name: Project::row_name(&project.folder).unwrap(),
            setting: ClusterSetting::Project(Box::new(project)),
            created_at: now,
            updated_at: now,
            mac: GrantMac::from_bytes([0; 32]),
        };
        for (feature_level, removals) in [(16, 1), (17, 0)] {
            let mut rows: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
            meta::put_cluster(&mut rows, &meta::Cluster { id: [1; 16], created_at: now, feature_level })
                .unwrap();
            cluster_settings::put(&mut rows, &row).unwrap();
            delete(&row, now, &mut rows).unwrap();
            assert_eq!(meta::source_removals(&rows).unwrap(), removals);
        }
    }
}
