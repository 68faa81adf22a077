//! Constructs the backup service and its stores.

use std::sync::Arc;

use hyperion_vault_app::backup::{
    BackupDependencies, BackupDirectory, BackupStore, Backups, S3Backups, StoreError,
};
use hyperion_vault_app::grants::GrantVerifier;
use hyperion_vault_app::replica::Replica;
use hyperion_vault_core::ports::Entropy;

use super::keys::Keys;
use crate::config::{Backup, Storage};

pub(super) fn backups(
    storage: &Storage,
    replica: &Arc<Replica>,
    grants: &Arc<GrantVerifier>,
    keys: &Arc<Keys>,
    entropy: &Arc<dyn Entropy>,
) -> Backups {
    Backups::new(BackupDependencies {
        replica: Arc::clone(replica),
        grants: Arc::clone(grants),
        keys: Arc::clone(keys) as Arc<_>,
        entropy: Arc::clone(entropy),
        spool_dir: storage.dir().to_owned(),
    })
}

/// Returns the configured backup stores.
pub(super) fn stores(settings: &Backup) -> Result<Vec<Arc<dyn BackupStore>>, StoreError> {
    let mut stores: Vec<Arc<dyn BackupStore>> = Vec::new();
    if let Some(directory) = &settings.directory {
        stores.push(Arc::new(BackupDirectory::new(directory.clone())));
    }
    if let Some(location) = &settings.s3 {
        stores.push(Arc::new(S3Backups::from_env(location.clone())?));
    }
    Ok(stores)
}
