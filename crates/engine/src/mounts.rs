//! Lets an engine read its other mounts, because a chain of certificate authorities can span several.

use futures::future::BoxFuture;
use hyperion_vault_core::time::Timestamp;

use crate::{EngineError, Host, REVOCATION_BATCH_MAX, Revision, Row, Table, Transaction};

/// All mounts of one engine, including the disabled ones and what a purge has kept. Only opening one needs the KMS.
///
/// The caller of a request has no rights in other mounts, so a response may contain only what they publish. Their admins
/// may be strangers, so an engine must know why it can believe a row.
pub trait Mounts: Send + Sync {
    /// Returns the mounts that have a row. The row is not authenticated, and no [kept](crate::Publication::Kept)
    /// response depends on it.
    fn with_row(&self, table: &Table, key: &str) -> Result<Vec<FoundRow>, EngineError>;

    /// Returns the disabled and purged mounts that have a row whose key starts with `prefix`. It is not authenticated.
    fn disabled_with(&self, table: &Table, prefix: &str) -> Result<Vec<[u8; 16]>, EngineError>;

    /// Whether one mount has a row, which is not authenticated. Writing it outdates a kept response.
    fn has_row(&self, mount: &[u8; 16], table: &Table, key: &str) -> Result<bool, EngineError>;

    /// Returns the key that follows `after` in a table of one mount. Its row is not authenticated.
    fn next_key(&self, mount: &[u8; 16], table: &Table, after: &str) -> Result<Option<String>, EngineError>;

    /// See [`Host::restored_at`].
    fn last_restore(&self) -> Result<Option<Timestamp>, EngineError>;

    /// Returns a host for reading a mount. It has no caller.
    fn open<'a>(&'a self, mount: &'a [u8; 16]) -> BoxFuture<'a, Result<Box<dyn Host + 'a>, EngineError>>;

    /// Like [`Mounts::open`], but returns `None` if the KMS answers and cannot unwrap the mount's key.
    fn open_unless_lost<'a>(
        &'a self,
        mount: &'a [u8; 16],
    ) -> BoxFuture<'a, Result<Option<Box<dyn Host + 'a>>, EngineError>> {
        Box::pin(async move { self.open(mount).await.map(Some) })
    }
}

#[derive(Debug, Clone, Copy)]
pub struct FoundRow {
    pub mount: [u8; 16],
    pub is_mount_enabled: bool,
    pub revision: Revision,
}

/// Copies the revocations under `prefix` that the mount `source` has and that of `host` lacks.
///
/// It skips a source whose key is lost, because importing the CA again is the way to recover from that.
pub async fn copy_revocations(
    host: &dyn Host,
    source: &[u8; 16],
    table: &'static Table,
    prefix: &str,
    expiry: fn(&Row) -> Result<Timestamp, EngineError>,
) -> Result<(), EngineError> {
    let Some(source) = host.mounts()?.open_unless_lost(source).await? else { return Ok(()) };
    let mut page = source.list(table, prefix, None, REVOCATION_BATCH_MAX)?;
    while let Some(last) = page.last() {
        let mut copies = Transaction::default();
        for key in &page {
            if host.get(table, key)?.is_none()
                && let Some(row) = source.get(table, key)?
                && expiry(&row)? > host.settled_time()
            {
                copies = copies.put(table, key, None, &row.decode::<serde_json::Value>()?, row.deadline)?;
            }
        }
        if !copies.steps.is_empty() {
            host.commit(copies).await?;
        }
        page = source.list(table, prefix, Some(last), REVOCATION_BATCH_MAX)?;
    }
    Ok(())
}
