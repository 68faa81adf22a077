//! Gives an engine read access to all of its mounts.

use std::ops::{Deref, DerefMut};

use futures::future::BoxFuture;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::state::table::{engine_rows, restore};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{EngineError, FoundRow, Host, Mounts, Revision, Table};

use super::Engines;
use super::host::MountHost;
use super::published::sources;
use crate::error::AppError;

/// Each call sees the latest applied state.
pub(super) struct EngineMounts<'a> {
    pub engines: &'a Engines,
    pub kind: &'static str,
}

impl Mounts for EngineMounts<'_> {
    fn with_row(&self, table: &Table, key: &str) -> Result<Vec<FoundRow>, EngineError> {
        let view = self.engines.replica.view();
        let mut found = Vec::new();
        for mount in &*self.engines.secret_mounts.of_engine(self.kind, &view).map_err(engine_error)? {
            let row = engine_rows::get(&*view, &mount.id, table.id, key).map_err(engine_error)?;
            found.extend(row.map(|row| FoundRow {
                mount: mount.id,
                is_mount_enabled: mount.is_enabled(),
                revision: Revision(row.revision),
            }));
        }
        Ok(found)
    }

    fn disabled_with(&self, table: &Table, prefix: &str) -> Result<Vec<[u8; 16]>, EngineError> {
        let view = self.engines.replica.view();
        let mounts = self.engines.secret_mounts.of_engine(self.kind, &view).map_err(engine_error)?;
        let mut found = Vec::new();
        for mount in mounts.iter().filter(|mount| !mount.is_enabled()) {
            let keys =
                engine_rows::keys(&*view, (&mount.id, table.id), prefix, None, 1).map_err(engine_error)?;
            found.extend(keys.first().map(|_| mount.id));
        }
        Ok(found)
    }

    fn has_row(&self, mount: &[u8; 16], table: &Table, key: &str) -> Result<bool, EngineError> {
        sources::note_read(*mount, table.id, key);
        let row = engine_rows::get(&*self.engines.replica.view(), mount, table.id, key);
        Ok(row.map_err(engine_error)?.is_some())
    }

    fn next_key(&self, mount: &[u8; 16], table: &Table, after: &str) -> Result<Option<String>, EngineError> {
        let keys = engine_rows::keys(&*self.engines.replica.view(), (mount, table.id), "", Some(after), 1);
        Ok(keys.map_err(engine_error)?.pop())
    }

    fn last_restore(&self) -> Result<Option<Timestamp>, EngineError> {
        Ok(restore::get(&*self.engines.replica.view()).map_err(engine_error)?.last.map(|last| last.at))
    }

    fn open<'a>(&'a self, mount: &'a [u8; 16]) -> BoxFuture<'a, Result<Box<dyn Host + 'a>, EngineError>> {
        Box::pin(async move {
            let mount = self.engines.mount(mount).map_err(engine_error)?;
            if mount.kind != self.kind {
                return Err(EngineError::Denied);
            }
            let audit = HostAudit::ReadOnly(Box::new(self.engines.upkeep_audit(&mount)));
            let host =
                MountHost::with_audit(self.engines, &mount, None, audit).await.map_err(engine_error)?;
            Ok(Box::new(host) as Box<dyn Host + 'a>)
        })
    }

    fn open_unless_lost<'a>(
        &'a self,
        mount: &'a [u8; 16],
    ) -> BoxFuture<'a, Result<Option<Box<dyn Host + 'a>>, EngineError>> {
        Box::pin(async move {
            if self.engines.is_key_lost(mount).await.map_err(engine_error)? {
                return Ok(None);
            }
            self.open(mount).await.map(Some)
        })
    }
}

fn engine_error(error: impl Into<AppError>) -> EngineError {
    match error.into() {
        AppError::Internal { detail } => EngineError::Internal(detail),
        other => EngineError::Unavailable(other.to_string()),
    }
}

pub(super) enum HostAudit<'a> {
    /// The context of the request or background task.
    Shared(&'a mut AuditContext),
    /// For a host that [`Mounts::open`] returns. It commits nothing, so no record is written.
    ReadOnly(Box<AuditContext>),
}

impl Deref for HostAudit<'_> {
    type Target = AuditContext;

    fn deref(&self) -> &AuditContext {
        match self {
            HostAudit::Shared(audit) => audit,
            HostAudit::ReadOnly(audit) => audit,
        }
    }
}

impl DerefMut for HostAudit<'_> {
    fn deref_mut(&mut self) -> &mut AuditContext {
        match self {
            HostAudit::Shared(audit) => audit,
            HostAudit::ReadOnly(audit) => audit,
        }
    }
}
