//! Refuses the fields of engines and auth methods that some member does not know yet.
//!
//! The state machine cannot do this, because their rows are opaque to it. An older node would ignore a new restriction,
//! and drop it when it next writes the row.

use hyperion_vault_core::state::table::meta;
use hyperion_vault_engine::Field;
use hyperion_vault_engine::fields::Fields;

use super::Replica;
use crate::error::AppError;

impl Replica {
    pub(crate) async fn require_field_levels(
        &self,
        declared: &[Field],
        sent: &Fields<'_>,
    ) -> Result<(), AppError> {
        for field in declared {
            if self.has_level(field.since)? || !field.is_set_in(sent) {
                continue;
            }
            // Boxed, to keep the future of other requests small.
            Box::pin(self.wait_for_level(field.since)).await?;
            let level = meta::feature_level(&*self.view())?;
            if level < field.since {
                let Field { name, since, .. } = field;
                return Err(AppError::Conflict(format!(
                    "all nodes must run this version first: the cluster is at feature level {level}, but the field \
                     {name} requires {since}"
                )));
            }
        }
        Ok(())
    }
}
