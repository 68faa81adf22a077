//! Disables an auth method and deletes its settings in batches. The first command blocks logins. Repeat it until no
//! settings remain.

use minicbor::{Decode, Encode};

use super::delete_cluster_setting::delete;
use crate::auth::AuthName;
use crate::limits::SWEPT_ACCESS_MAX;
use crate::state::table::{cluster_settings, meta};
use crate::state::{Effect, MOUNTS_SINCE, Outcome, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteAuthMount {
    #[n(0)]
    pub mount: AuthName,
}

impl DeleteAuthMount {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        // The mount's own row sorts first, so it is in the first batch.
        let mut found = cluster_settings::for_mount(rows, &self.mount, SWEPT_ACCESS_MAX)?;
        if meta::feature_level(rows)? >= MOUNTS_SINCE {
            found.retain(|found| found.setting.kind().belongs_to_method_at(&found.mount));
        }
        found.iter().try_for_each(|setting| delete(setting, now, rows))?;
        Ok(Effect::Swept(found.len() as u64).outcome())
    }
}
