//! A scan of all signed rows that can continue on a later view.

use hyperion_vault_core::auth::AppRoleSecretId;
use hyperion_vault_core::identity::StoredIdentity;
use hyperion_vault_core::policy::Role;
use hyperion_vault_core::service_token::ServiceToken;
use hyperion_vault_core::state::table::cluster_settings::StoredSetting;
use hyperion_vault_core::state::table::policies::StoredPolicy;
use hyperion_vault_core::state::table::rotation_due::RotationDue;
use hyperion_vault_core::state::table::secrets;
use hyperion_vault_core::state::{Rows, StateFault};
use hyperion_vault_core::token::Token;

use super::{AlteredRow, KeySet, SignedRow};
use crate::state::scan::{PAGE_ROWS, TableRow};

/// Verifies the next page of a table, adds its altered rows to the list, and returns its length.
type Table = Box<dyn FnMut(&KeySet, &dyn Rows, &mut Vec<AlteredRow>) -> Result<usize, StateFault> + Send>;

pub struct Pass {
    /// Those that have not been read to their end.
    tables: Vec<Table>,
    pub altered: Vec<AlteredRow>,
    pub verified_rows: usize,
}

impl Pass {
    /// Begins with the rows of engines that are known to be altered.
    #[must_use]
    pub fn new(altered: Vec<AlteredRow>) -> Pass {
        let tables = vec![
            signed::<Role>(),
            signed::<Token>(),
            signed::<StoredPolicy>(),
            signed::<ServiceToken>(),
            signed::<StoredSetting>(),
            signed::<StoredIdentity>(),
            signed::<AppRoleSecretId>(),
            table(altered_target),
        ];
        Pass { tables, altered, verified_rows: 0 }
    }

    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.tables.is_empty()
    }

    pub(super) fn advance(
        &mut self,
        keys: &KeySet,
        rows: &dyn Rows,
        rows_min: usize,
    ) -> Result<(), StateFault> {
        let goal = self.verified_rows.saturating_add(rows_min);
        while self.verified_rows < goal
            && let Some(table) = self.tables.last_mut()
        {
            let count = table(keys, rows, &mut self.altered)?;
            self.verified_rows += count;
            if count < PAGE_ROWS {
                self.tables.pop();
            }
        }
        Ok(())
    }
}

fn table<R: TableRow + Send + 'static>(check: fn(&R, &KeySet, &dyn Rows) -> Option<AlteredRow>) -> Table {
    let mut last = None;
    Box::new(move |keys, rows, altered| {
        let mut page = R::page(rows, last.as_ref(), PAGE_ROWS)?;
        altered.extend(page.iter().filter_map(|row| check(row, keys, rows)));
        let count = page.len();
        last = page.pop();
        Ok(count)
    })
}

fn signed<R: SignedRow + Send + 'static>() -> Table {
    table::<R>(|row, keys, _| (!row.is_authentic(keys)).then(|| row.label()))
}

/// Covers the secrets that are scheduled for rotation. Damaged rows are left to the storage's own checks.
fn altered_target(due: &RotationDue, _: &KeySet, rows: &dyn Rows) -> Option<AlteredRow> {
    let secret = secrets::get(rows, &due.name).ok()??;
    secret.target?.is_unreadable().then(|| AlteredRow::Target(secret.name.to_string()))
}
