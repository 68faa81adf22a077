//! Verifies the files of a stopped node without changing them.

use std::sync::Arc;

use super::RecoverError;
use super::diagnosis::{Depth, Remedy, diagnose};
use crate::disk::{DataDir, DataDirError, Disk};
use crate::log_store::LogFile;

/// The result of [`check`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CheckReport {
    /// One line per finding; empty if the files are intact.
    pub damage: Vec<String>,
    /// Whether the node's own files still hold all acknowledged data.
    pub is_complete: bool,
    /// Whether the log ends with an incomplete write, as is normal after a crash.
    pub has_torn_tail: bool,
    /// The last entry in the log.
    pub last_log_index: Option<u64>,
    /// Rows read from the state file.
    pub rows: u64,
}

/// Verifies the log, every page and row of the state file, and the snapshots. Blocks.
///
/// # Errors
/// [`RecoverError`] if the files are inaccessible, hold no node, or need a later version. Damage is not an error.
pub fn check(files: &DataDir) -> Result<CheckReport, RecoverError> {
    match examine(&files.read_only()) {
        Ok(report) => report.ok_or(RecoverError::NoCluster),
        Err(error @ (DataDirError::Io { .. } | DataDirError::InUse { .. } | DataDirError::Newer { .. })) => {
            Err(error.into())
        }
        Err(damage) => Ok(CheckReport { damage: vec![damage.to_string()], ..CheckReport::default() }),
    }
}

fn examine(disk: &dyn Disk) -> Result<Option<CheckReport>, DataDirError> {
    let (log, identity) = LogFile::load(disk, &Arc::default())?;
    let diagnosis = diagnose(disk, &log, identity, Depth::Full)?;
    let report = CheckReport {
        damage: diagnosis.damage,
        is_complete: matches!(diagnosis.remedy, Remedy::KeepState | Remedy::RebuildState),
        has_torn_tail: log.damage().torn_tail.is_some(),
        last_log_index: log.recover()?.last.map(|last| last.index),
        rows: diagnosis.rows_verified,
    };
    Ok(identity.map(|_| report))
}
