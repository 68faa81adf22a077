//! Finds and revokes the certificates of a requester.
//!
//! This scans the mount, because it is rare, and an index would cost every certificate a second row.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_engine::{Authority, EngineError, IssuedCertificate, Requester};

use super::host::MountHost;
use super::{EngineMount, Engines};
use crate::error::AppError;

/// The rows that a scan decrypts before it lets other tasks run.
const PAGE_ROWS: usize = 128;
const ATTEMPTS_MAX: usize = 10;

impl Engines {
    /// Returns the valid certificates of the selected requesters, with their row keys.
    pub(crate) async fn certificates_of(
        &self,
        (mount, authority): (&EngineMount, &dyn Authority),
        is_selected: &(dyn Fn(&Requester) -> bool + Sync),
        audit: &mut AuditContext,
    ) -> Result<Vec<(String, IssuedCertificate)>, AppError> {
        let host = MountHost::open(self, mount, None, audit).await?;
        let (table, mut found, mut after) = (authority.certificates().table, Vec::new(), None::<String>);
        loop {
            let page = host.rows.list(&host.view(), table, "", after.as_deref(), PAGE_ROWS)?;
            let Some(last) = page.last() else { return Ok(found) };
            after = Some(last.clone());
            for key in page {
                let valid =
                    authority.valid_certificate(&host, &key).map_err(|error| host.app_error(error))?;
                found.extend(valid.filter(|valid| is_selected(&valid.requester)).map(|valid| (key, valid)));
            }
            tokio::task::yield_now().await;
        }
    }

    /// Revokes one batch, and returns how many of its certificates were still valid.
    pub(crate) async fn revoke_certificates(
        &self,
        (mount, authority): (&EngineMount, &dyn Authority),
        keys: &[String],
        audit: &mut AuditContext,
    ) -> Result<u64, AppError> {
        let (host, mut attempts) = (MountHost::open(self, mount, None, audit).await?, 1);
        loop {
            match authority.revoke_certificates(&host, keys).await {
                Err(EngineError::Conflict) if attempts < ATTEMPTS_MAX => attempts += 1,
                result => return result.map_err(|error| host.app_error(error)),
            }
        }
    }
}
