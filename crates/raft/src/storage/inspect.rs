//! Reads the state of a node that isn't running.

use std::sync::Arc;

use hyperion_vault_core::state::Rows;

use super::RecoverError;
use crate::disk::Disk;
use crate::state::StateFile;
use crate::stats::StorageStats;

/// A small page cache suffices, because few rows are read.
const CACHE_BYTES: usize = 4 * 1024 * 1024;

/// Calls `read` on the last checkpoint, which excludes entries that are only in the log. Blocks.
///
/// # Errors
/// Any error from `read`, or a converted [`RecoverError`].
pub fn inspect_offline<T, E: From<RecoverError>>(
    disk: &dyn Disk,
    read: impl FnOnce(&dyn Rows) -> Result<T, E>,
) -> Result<T, E> {
    let state = open_state(disk)?;
    let view = state.durable().view().map_err(RecoverError::Fault)?;
    let found = read(&view);
    drop(view);
    state.close().map_err(RecoverError::Fault)?;
    found
}

fn open_state(disk: &dyn Disk) -> Result<StateFile, RecoverError> {
    let (state, identity) = StateFile::open(disk, CACHE_BYTES, &Arc::new(StorageStats::default()))?;
    if identity.is_none() {
        return Err(RecoverError::NoCluster);
    }
    Ok(state.recover()?)
}
