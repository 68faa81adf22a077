//! Notices a restore or recovery, and lists the credentials that it has put in doubt.

use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::command::CredentialStep;
use hyperion_vault_core::state::table::credential_checks::{self, Coverage, CredentialId};
use hyperion_vault_core::state::table::secrets;

use super::RestoredCredentials;
use crate::error::AppError;
use crate::secrets::schedule::each_scheduled;
use crate::state::scan::Scan;

const COMMAND_IDS_MAX: usize = 128;

pub(super) enum Listing {
    /// There is nothing to list.
    Done,
    /// The vault was never restored. Its lineage is recorded, so that a recovery shows.
    First(Coverage),
    Due(Coverage),
}

impl RestoredCredentials {
    pub(super) fn listing(&self) -> Result<Listing, AppError> {
        let view = self.replica.view();
        let Some(lineage) = self.replica.lineage() else { return Ok(Listing::Done) };
        let present = Coverage { lineage, restore: credential_checks::last_restore(&*view)? };
        Ok(match credential_checks::coverage(&*view)? {
            Some(covered) if covered == present => Listing::Done,
            None if present.restore.is_none() => Listing::First(present),
            _ => Listing::Due(present),
        })
    }

    pub(super) async fn list_if_due(&self) -> Result<(), AppError> {
        let (Coverage { lineage, restore }, mut ids) = match self.listing()? {
            Listing::Done => return Ok(()),
            Listing::First(present) => (present, Vec::new()),
            Listing::Due(present) => (present, [self.in_engines().await?, self.in_secrets().await?].concat()),
        };
        while ids.len() > COMMAND_IDS_MAX {
            let ids = ids.split_off(ids.len() - COMMAND_IDS_MAX);
            self.record(restore, CredentialStep::List { lineage, ids, is_last: false }).await?;
        }
        self.record(restore, CredentialStep::List { lineage, ids, is_last: true }).await
    }

    async fn in_engines(&self) -> Result<Vec<CredentialId>, AppError> {
        let rows = self.engines.managed_credentials().await?.into_iter();
        Ok(rows.map(|(mount, table, key)| CredentialId::Engine(mount, table, key)).collect())
    }

    /// Finds the credentials that are in use, without a scan of all secrets.
    pub(super) async fn in_use(&self) -> Result<Vec<CredentialId>, AppError> {
        let mut ids = self.in_engines().await?;
        each_scheduled(&self.replica.view(), |secret| ids.extend(CredentialId::of(secret))).await?;
        Ok(ids)
    }

    /// Includes soft-deleted secrets and disabled mounts, which are tried if they come back.
    async fn in_secrets(&self) -> Result<Vec<CredentialId>, AppError> {
        let view = self.replica.view();
        let mut ids = Vec::new();
        let mut scan = Scan::new(|last: Option<&Secret>, limit| {
            secrets::page_all(&*view, "", last.map(|last| &last.name), limit)
        });
        while let Some(secret) = scan.next_yielding().await? {
            ids.extend(CredentialId::of(&secret));
        }
        Ok(ids)
    }
}
