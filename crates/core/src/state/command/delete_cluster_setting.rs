//! Deletes a cluster setting. `login_source.rs` decides whether the tokens issued through it remain valid, and a worker
//! reclaims the rows of those that don't.

use minicbor::{Decode, Encode};

use crate::auth::{AuthName, SettingKind};
use crate::state::table::cluster_settings::{self, StoredSetting};
use crate::state::table::{meta, secret_ids};
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};
use crate::time::Timestamp;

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
    meta::note_source_removal(rows)?;
    found.app_role_id().map_or(Ok(()), |role| secret_ids::orphan(rows, role, now))
}
