//! One node's archived audit segments in one destination.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_audit::{ArchiveName, ClosedSegment};

use crate::backup::{BackupStore, SpooledBackup, StoreError};

/// A directory on a network share has no timeouts of its own.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3_600);

pub struct AuditArchive {
    /// The node's own folder in the destination.
    pub store: Arc<dyn BackupStore>,
    /// Holds one compressed segment during its transfer.
    pub spool_dir: PathBuf,
}

impl AuditArchive {
    /// Lists the segments of all clusters and trails, each in the order of writing.
    pub async fn list(&self) -> Result<Vec<ArchiveName>, StoreError> {
        let names = within(REQUEST_TIMEOUT, self.store.names()).await?;
        let mut names: Vec<_> = names.iter().filter_map(|name| ArchiveName::parse(name)).collect();
        names.sort();
        Ok(names)
    }

    pub async fn open(&self, name: &ArchiveName) -> Result<SpooledBackup, StoreError> {
        within(TRANSFER_TIMEOUT, self.store.get(&name.to_string(), &self.spool_dir)).await
    }

    /// Compresses and stores a segment. Returns `None` if it has no records.
    pub(crate) async fn add(
        &self,
        segment: ClosedSegment,
        cluster: String,
        trail: u64,
    ) -> Result<Option<ArchiveName>, StoreError> {
        let spool_dir = self.spool_dir.clone();
        let compressed = blocking(move || {
            let Some(name) = segment.name(&cluster, trail)? else { return Ok(None) };
            Ok(Some((name, SpooledBackup::write(&spool_dir, |out| segment.compress(out))?)))
        });
        let Some((name, file)) = compressed.await? else { return Ok(None) };
        within(TRANSFER_TIMEOUT, self.store.put(&name.to_string(), file)).await?;
        Ok(Some(name))
    }

    pub(crate) async fn remove(&self, name: &ArchiveName) -> Result<(), StoreError> {
        let removed = within(REQUEST_TIMEOUT, self.store.remove(&name.to_string())).await;
        removed.map_err(|error| StoreError(format!("cannot delete an expired segment: {error}")))
    }
}

pub(crate) async fn closed_segments(active: PathBuf) -> Result<Vec<ClosedSegment>, StoreError> {
    blocking(move || ClosedSegment::list(&active)).await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, StoreError> {
    let done = tokio::task::spawn_blocking(work).await.map_err(StoreError::of)?;
    done.map_err(|error| StoreError(format!("on the node's own disk: {error}")))
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    let done = tokio::time::timeout(limit, work).await;
    done.map_err(|_| StoreError(format!("no answer within {} s", limit.as_secs())))?
}
