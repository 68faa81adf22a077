//! Finds and revokes the certificates of a requester, and frees those of an owner.
//!
//! This scans the mount, because it is rare, and an index would cost every certificate a second row.

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::engine_row::RowId;
use hyperion_vault_engine::{
    Authority, EngineError, Host, IssuedCertificate, REVOCATION_BATCH_MAX, Requester, Transaction,
};

use super::host::MountHost;
use super::{EngineMount, Engines, NO_SUCH_MOUNT};
use crate::error::AppError;
use crate::state::scan::SMALL_PAGE_ROWS;

const ATTEMPTS_MAX: usize = 10;

impl Engines {
    /// Returns the valid certificates of the selected requesters, with their row keys.
    pub async fn certificates_of(
        &self,
        (mount, authority): (&EngineMount, &dyn Authority),
        is_selected: &(dyn Fn(&Requester) -> bool + Sync),
        audit: &mut AuditContext,
    ) -> Result<Vec<(String, IssuedCertificate)>, AppError> {
        let host = MountHost::open(self, mount, None, audit).await?;
        let table = authority.certificates().table;
        let mut found = Vec::new();
        let mut after = None::<String>;
        loop {
            let page = host.rows.list(&host.view(), table, "", after.as_deref(), SMALL_PAGE_ROWS)?;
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
    pub async fn revoke_certificates(
        &self,
        (mount, authority): (&EngineMount, &dyn Authority),
        keys: &[String],
        audit: &mut AuditContext,
    ) -> Result<u64, AppError> {
        let host = MountHost::open(self, mount, None, audit).await?;
        let mut attempts = 1;
        loop {
            match authority.revoke_certificates(&host, keys).await {
                Err(EngineError::Conflict) if attempts < ATTEMPTS_MAX => attempts += 1,
                result => return result.map_err(|error| host.app_error(error)),
            }
        }
    }

    /// Revokes certificates and deletes their rows. One that stays valid keeps its row, so that it can still be revoked
    /// by its serial number. Returns the number of deleted rows.
    pub async fn discard_certificates(
        &self,
        rows: &[RowId],
        audit: &mut AuditContext,
    ) -> Result<u64, AppError> {
        let mut deleted = 0;
        for of_mount in rows.chunk_by(|one, next| one.mount == next.mount) {
            let Some(first) = of_mount.first() else { continue };
            let mount = self.mount(&first.mount)?;
            let authority =
                self.of_kind(mount.kind).and_then(|engine| engine.authority()).ok_or(NO_SUCH_MOUNT)?;
            let host = MountHost::open(self, &mount, None, audit).await?;
            for batch in of_mount.chunks(REVOCATION_BATCH_MAX) {
                let mut attempts = 1;
                deleted += loop {
                    match discard(&host, authority, batch).await {
                        Err(EngineError::Conflict) if attempts < ATTEMPTS_MAX => attempts += 1,
                        result => break result.map_err(|error| host.app_error(error))?,
                    }
                };
            }
        }
        Ok(deleted)
    }
}

async fn discard(host: &dyn Host, authority: &dyn Authority, rows: &[RowId]) -> Result<u64, EngineError> {
    let mut valid = Vec::new();
    for RowId { key, .. } in rows {
        valid.extend(authority.valid_certificate(host, key)?.map(|_| key.clone()));
    }
    authority.revoke_certificates(host, &valid).await?;
    let table = authority.certificates().table;
    let mut deletions = Transaction::default();
    for RowId { key, .. } in rows {
        if let Some(row) = host.get(table, key)?
            && authority.valid_certificate(host, key)?.is_none()
        {
            deletions = deletions.delete(table, key, row.revision);
        }
    }
    let count = deletions.steps.len() as u64;
    if count > 0 {
        host.commit(deletions).await?;
    }
    Ok(count)
}
