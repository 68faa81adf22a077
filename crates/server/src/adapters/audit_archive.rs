//! Locates a node's audit archive in a backup destination.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use hyperion_vault_app_operations::backup::{BackupDirectory, BackupStore, StoreError};

use super::s3::{S3Backups, S3Location};
use crate::config::Settings;

/// Returns the stores to which this node archives its log.
pub(crate) fn stores(settings: &Settings) -> Result<Vec<Arc<dyn BackupStore>>, StoreError> {
    if !settings.audit.is_archived {
        return Ok(Vec::new());
    }
    let node_id = settings.node.id;
    let directory =
        settings.backup.directory.iter().map(|root| Ok(in_directory(BackupDirectory::new, root, node_id)));
    directory.chain(settings.backup.s3.iter().map(|root| in_s3(root, node_id))).collect()
}

/// Opens the archive of `node_id` for reading. `destination` is a directory or an S3 URL, as in the backup settings.
pub fn open(destination: &str, node_id: u64) -> Result<Arc<dyn BackupStore>, StoreError> {
    match S3Location::parse(destination) {
        Some(root) => in_s3(&root, node_id),
        None if destination.contains("://") => Err(StoreError(format!(
            "{destination} is neither a directory nor of the form s3://bucket/prefix"
        ))),
        None => Ok(in_directory(BackupDirectory::existing, Path::new(destination), node_id)),
    }
}

fn in_directory(open: fn(PathBuf) -> BackupDirectory, root: &Path, node_id: u64) -> Arc<dyn BackupStore> {
    Arc::new(open(root.join(folder(node_id))).for_other_files())
}

fn in_s3(root: &S3Location, node_id: u64) -> Result<Arc<dyn BackupStore>, StoreError> {
    Ok(Arc::new(S3Backups::from_env(root.join(&folder(node_id)))?))
}

fn folder(node_id: u64) -> String {
    format!("audit/node-{node_id}")
}
