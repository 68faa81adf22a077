//! Asks an engine what has become of a secret that it disclosed.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{Exposure, Resource};

use super::host::MountHost;
use super::{EngineMount, Engines};
use crate::error::AppError;

impl Engines {
    /// Returns the enabled mount at exactly `path`.
    pub fn mounted_at(&self, path: &str) -> Result<Option<EngineMount>, AppError> {
        let found = self.secret_mounts.engine_containing(path)?.and_then(|record| self.describe(&record));
        Ok(found.filter(|mount| mount.path == path))
    }

    pub async fn exposure(
        &self,
        mount: &EngineMount,
        (resource, name): (&Resource, &str),
        seen_at: Timestamp,
        audit: &mut AuditContext,
    ) -> Result<Exposure, AppError> {
        let host = MountHost::open(self, mount, None, audit).await?;
        host.engine.exposure(&host, resource, name, seen_at).map_err(|error| host.app_error(error))
    }
}
