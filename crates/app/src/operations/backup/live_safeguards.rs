//! The login safeguards that a restore must not roll back: second factors and imported CRLs.

use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::content::ContentRecord;

use super::imported_crls::LiveCrls;
use crate::access::logins::mfa::LiveFactors;
use crate::error::AppError;
use crate::state::grants::GrantVerifier;

/// Sees the records of a backup in their order.
#[derive(Default)]
pub(super) struct LiveSafeguards {
    factors: LiveFactors,
    crls: LiveCrls,
}

impl LiveSafeguards {
    /// Brings an adopted record up to date with `live`.
    pub(super) fn keep(
        &mut self,
        record: &mut ContentRecord,
        live: &dyn Rows,
        grants: &GrantVerifier,
    ) -> Result<(), AppError> {
        self.factors.keep(record, live, grants)?;
        self.crls.keep(record, live, grants)
    }

    /// Returns the enrolled entities and the CRLs that the backup lacks.
    pub(super) fn added_since(
        &self,
        live: &dyn Rows,
        grants: &GrantVerifier,
    ) -> Result<Vec<ContentRecord>, AppError> {
        let mut records = self.factors.newer_entities(live, grants)?;
        records.extend(self.crls.added_since(live, grants)?);
        Ok(records)
    }
}
