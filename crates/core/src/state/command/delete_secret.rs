//! Permanently deletes a secret and all its versions. Hidden secrets are addressed by their hidden name.

use minicbor::{Decode, Encode};

use super::secret_rows;
use crate::name::SecretName;
use crate::state::table::secrets;
use crate::state::{Effect, Outcome, Refusal, RowsMut, StateFault};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteSecret {
    #[n(0)]
    pub name: SecretName,
}

impl DeleteSecret {
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        let Some(secret) = secrets::get(rows, &self.name)? else {
            return Ok(Refusal::SecretNotFound.outcome());
        };
        secret_rows::remove(rows, &secret)?;
        Ok(Effect::Secret(Box::new(secret)).outcome())
    }
}
