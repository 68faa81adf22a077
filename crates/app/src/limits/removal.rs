//! Removes items that count towards a quota, in smaller batches if the disk is nearly full.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::state::command::UsageCommand;
use hyperion_vault_core::state::held::Item;
use hyperion_vault_core::state::{Command, Effect};

use crate::error::AppError;
use crate::progress;
use crate::state::replica::Replica;

/// The size of a batch of removals on a disk that has no room for a whole one.
pub const SMALL_BATCH_ITEMS: u8 = 16;

/// Revokes or deletes the items, and returns how many of them existed.
pub async fn remove(
    replica: &Replica,
    mut items: &[Item],
    audit: &mut AuditContext,
) -> Result<u64, AppError> {
    let mut size = items.len();
    let mut removed = 0;
    while !items.is_empty() {
        let (batch, rest) = items.split_at(size.min(items.len()));
        audit.continue_change();
        let command = Command::Usage(UsageCommand::Free(batch.to_vec()));
        match replica.change(command, audit).await.map_err(AppError::from) {
            Ok(Effect::Swept(count)) => {
                progress::advance("removing records", batch.len());
                items = rest;
                removed += count;
            }
            Ok(_) => return Err(AppError::internal("unexpected result from usage command")),
            Err(error) if error.is_disk_full() && size > 1 => size /= 2,
            Err(error) => return Err(error),
        }
    }
    Ok(removed)
}
