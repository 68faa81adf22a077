//! What is done to the files of a node that isn't running: it becomes a cluster of one, after the majority was lost for good;
//! or it is left an order for a new admin token, after the last one was lost.

pub(crate) mod admin_order;

pub use admin_order::path as admin_order_path;

use std::path::Path;

use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::state::StateFault;
use hyperion_vault_core::state::command::RecoverAdmin;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_kms::{KeyProvider, KmsError};
use hyperion_vault_raft::{DataDir, DataDirError, Disk, RecoverError, check, inspect_offline, recover};
use zeroize::Zeroizing;

pub use hyperion_vault_raft::{CheckReport, Recovery};

use crate::grants::open_integrity_key;
use crate::tokens::new_token;

/// Why nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// Recovering makes nothing out of nothing, not even the directory.
    #[error("there is no vault at {0}")]
    Missing(String),
    #[error(transparent)]
    Files(#[from] DataDirError),
    #[error(transparent)]
    Recover(#[from] RecoverError),
    #[error("the state can't be read: {0}")]
    State(#[from] StateFault),
    #[error("the vault has no integrity key yet; start the node, wait until it is ready, and stop it")]
    NotPrepared,
    #[error(
        "the cluster's integrity key can't be opened, with the settings of VAULT_KMS_MODE and those beside it: {0}"
    )]
    KeyNotOpened(#[from] KmsError),
    #[error("the order can't be written beside the state: {0}")]
    OrderNotWritten(#[from] std::io::Error),
}

/// Makes the node with this state file, which isn't running, the only member of its cluster, and the cluster one
/// that the other members of before can't speak to. Blocks.
///
/// # Errors
/// [`RecoveryError`].
pub fn recover_node(state_file: &Path, entropy: &dyn Entropy) -> Result<Recovery, RecoveryError> {
    if !state_file.is_file() {
        return Err(RecoveryError::Missing(state_file.display().to_string()));
    }
    let mut lineage = [0; 16];
    entropy.fill(&mut lineage);
    Ok(recover(&DataDir::beside(state_file)?, lineage)?)
}

/// Verifies the files of the stopped node with this state file, without changing them. If they are damaged, the next
/// start verifies them all and repairs what it can. Blocks.
///
/// # Errors
/// [`RecoveryError`] if the files can't be examined. Damage is part of the report.
pub fn check_node(state_file: &Path) -> Result<CheckReport, RecoveryError> {
    if !DataDir::exists_beside(state_file)? {
        return Err(RecoveryError::Missing(state_file.display().to_string()));
    }
    let files = DataDir::beside(state_file)?;
    let report = check(&files)?;
    if !report.damage.is_empty() {
        // A normal start doesn't read all of a large state file or of the snapshot.
        files
            .set_suspect(true)
            .map_err(|source| DataDirError::Io { path: files.directory().to_owned(), source })?;
    }
    Ok(report)
}

/// Makes a new admin token for the cluster of the node with this state file, which isn't running. It counts once the node was
/// started and the cluster has agreed. It takes the files, and `keys` that open the integrity key.
///
/// # Errors
/// [`RecoveryError`].
pub async fn order_admin(
    state_file: &Path,
    keys: &dyn KeyProvider,
    entropy: &dyn Entropy,
) -> Result<Zeroizing<String>, RecoveryError> {
    if !state_file.is_file() {
        return Err(RecoveryError::Missing(state_file.display().to_string()));
    }
    // Held to the end, so that no start comes in between.
    let files = DataDir::beside(state_file)?;
    let (cluster, wrapped) = inspect_offline(&files, |rows| {
        Ok::<_, RecoveryError>((meta::cluster(rows)?, meta::integrity_key(rows)?))
    })?;
    let (Some(cluster), Some(wrapped)) = (cluster, wrapped) else { return Err(RecoveryError::NotPrepared) };
    let key = open_integrity_key(keys, wrapped, &cluster.id).await?;
    let token = new_token(entropy);
    let mut order = RecoverAdmin { fingerprint: TokenFingerprint::of(token.as_bytes()), mac: None };
    order.mac = order.granted().map(|granted| key.mac(&granted));
    admin_order::write(&admin_order::path(state_file), &order)?;
    Ok(token)
}
