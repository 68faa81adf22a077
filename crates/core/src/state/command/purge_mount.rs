//! Permanently removes the contents of a mount that can no longer be recovered, or of a cubbyhole whose token has ended.
//! Each command removes one batch. The last one also removes the mount's key and record, unless rows are kept.

use minicbor::{Decode, Encode};

use super::secret_rows;
use crate::limits::{COMMAND_ITEMS_MAX, PURGED_BYTES_MAX};
use crate::mount::MountId;
use crate::state::table::{cluster_settings, engine_rows, histories, kv_mounts, leases, secrets};
use crate::state::{Effect, Outcome, Refusal, Rows, RowsMut, StateFault, bearer};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PurgeMount {
    #[n(0)]
    pub id: MountId,
    /// The engine's tables that stay, because they hold revocations.
    #[n(1)]
    pub kept_tables: Option<Vec<u8>>,
}

impl PurgeMount {
    /// The first feature level at which revocations outlast a purge, and a restore that follows it.
    pub(crate) const KEEPS_SINCE: u32 = 16;

    /// Whether the mount has kept rows, and no others.
    pub fn is_finished(&self, rows: &dyn Rows) -> Result<bool, StateFault> {
        let (MountId::Kv(id), Some(kept)) = (&self.id, &self.kept_tables) else { return Ok(false) };
        Ok(engine_rows::page_except(rows, id, kept, 1)?.is_empty()
            && !engine_rows::page(rows, Some(id), None, 1)?.is_empty())
    }

    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        let (record, is_due) = match &self.id {
            MountId::Kv(id) => {
                let record = kv_mounts::get(rows, id)?;
                let mount = record.as_ref().and_then(|record| record.kv_mount());
                let is_due = mount.is_some_and(|mount| mount.is_expired(now));
                (record, is_due)
            }
            MountId::Cubbyhole(owner) => (None, bearer::find_live(rows, owner, now)?.is_none()),
        };
        if !is_due {
            return Ok(Refusal::MountNotFound.outcome());
        }
        if let MountId::Kv(id) = &self.id {
            if leases::count_in(rows, id)? > 0 {
                return Ok(Refusal::MountLeased.outcome());
            }
            // The key of an engine mount goes after its rows.
            let found = engine_rows::page_except(
                rows,
                id,
                self.kept_tables.as_deref().unwrap_or_default(),
                COMMAND_ITEMS_MAX,
            )?;
            if !found.is_empty() || self.is_finished(rows)? {
                found.iter().try_for_each(|row| engine_rows::remove(rows, row))?;
                return Ok(Effect::Swept(found.len() as u64).outcome());
            }
        }
        let prefix = self.id.name_prefix();
        let mut count = 0;
        let mut bytes = 0_u64;
        for secret in secrets::page_all(rows, &prefix, None, COMMAND_ITEMS_MAX)? {
            if bytes >= PURGED_BYTES_MAX {
                break;
            }
            let history = histories::get(rows, &secret.name)?;
            bytes = bytes.saturating_add(history.map_or(0, |history| history.ciphertext_bytes()));
            secret_rows::remove(rows, &secret)?;
            count += 1;
        }
        if let Some(record) = record
            && secrets::page_all(rows, &prefix, None, 1)?.is_empty()
        {
            cluster_settings::remove(rows, &record)?;
        }
        Ok(Effect::Swept(count).outcome())
    }
}
