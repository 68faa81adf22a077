//! The pause that keeps a copy of a vault from changing the outside systems of its original.

use hyperion_vault_core::state::Rows;
use hyperion_vault_core::state::table::engine_state;

use crate::error::AppError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pause {
    /// `VAULT_ROTATION_ENABLED` is false.
    Configured,
    /// The state comes from another cluster's backup.
    Restored,
}

impl Pause {
    /// Returns why outside systems must not be changed. `is_enabled` is the node's `VAULT_ROTATION_ENABLED`.
    pub fn find(rows: &dyn Rows, is_enabled: bool) -> Result<Option<Pause>, AppError> {
        if !is_enabled {
            return Ok(Some(Pause::Configured));
        }
        Ok(engine_state::paused_since(rows)?.map(|_| Pause::Restored))
    }

    /// Fails with [`AppError::Conflict`] during a pause.
    pub fn check(rows: &dyn Rows, is_enabled: bool) -> Result<(), AppError> {
        Pause::find(rows, is_enabled)?
            .map_or(Ok(()), |pause| Err(pause.refusal("changes to outside systems")))
    }

    /// `subject` names what is paused, in the plural.
    pub(crate) fn refusal(self, subject: &str) -> AppError {
        AppError::Conflict(match self {
            Pause::Configured => format!("{subject} are paused because VAULT_ROTATION_ENABLED is false"),
            Pause::Restored => format!(
                "{subject} are paused after a restore; an administrator can resume them at sys/leases/resume"
            ),
        })
    }
}
