//! Discards damaged secrets that no snapshot can repair, so that a single node can list, back up and compact the others again.

use std::sync::Arc;

use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::state::{StateFault, discard_damaged_secrets};

use super::diagnosis::{Depth, Remedy, diagnose};
use super::recover::{STATE_CACHE_BYTES, last_membership};
use crate::disk::{DataDirError, Disk};
use crate::fault::Fault;
use crate::log_store::LogFile;
use crate::state::StateFile;

/// Why [`salvage`] changed nothing.
#[derive(Debug, thiserror::Error)]
pub enum SalvageError {
    #[error("no secret has to be discarded: the node is intact, or repairs itself at the next start")]
    NotNeeded,
    #[error("the damage is not limited to secrets; restore a backup: {0}")]
    OtherDamage(String),
    #[error("this node has peers; start it to rebuild it from them, or run `cluster recover` first")]
    HasPeers,
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Fault(#[from] Fault),
    #[error(transparent)]
    State(#[from] StateFault),
}

/// Atomically removes the secrets that are damaged in a stopped node's state file, if its snapshot is unusable too, and
/// returns their names. The next start replaces the snapshot. Blocks.
///
/// # Errors
/// [`SalvageError`].
pub fn salvage(disk: &dyn Disk) -> Result<Vec<SecretName>, SalvageError> {
    let stats = Arc::default();
    let (mut log, identity) = LogFile::load(disk, &stats)?;
    let diagnosis = diagnose(disk, &log, identity, Depth::Full)?;
    match diagnosis.remedy {
        Remedy::KeepState | Remedy::RebuildState => return Err(SalvageError::NotNeeded),
        Remedy::Unrepairable => return Err(SalvageError::OtherDamage(diagnosis.damage.join("; "))),
        Remedy::ServeDegraded => {}
    }
    let mut state = StateFile::open(disk, STATE_CACHE_BYTES, &stats)?.0.recover()?;
    let applied = state.durable().snapshot_meta();
    // The change bypasses the log, so another member would keep different rows at the same index.
    let members = last_membership(&log, &log.recover()?, applied.last_log_id)?;
    if members.as_ref().unwrap_or(applied.last_membership.membership()).nodes().count() > 1 {
        return Err(SalvageError::HasPeers);
    }
    // Makes the next start verify the snapshot, which still contains the discarded secrets.
    disk.set_suspect(true)
        .map_err(|source| DataDirError::Io { path: disk.directory().to_owned(), source })?;
    let discarded = state
        .edit(|rows| discard_damaged_secrets(rows, &diagnosis.damaged_keys).map_err(SalvageError::from))?;
    log.close()?;
    state.close()?;
    Ok(discarded.into_iter().collect())
}
