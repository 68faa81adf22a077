//! Stores a password that the caller claims is already set on the rotation target. In case the caller is wrong, earlier
//! passwords are retained until a login verifies the new one.

use minicbor::{Decode, Encode};

use super::UpdateSecret;
use crate::secret::VersionNumber;
use crate::state::{Outcome, RowsMut, StateFault};
use crate::time::Timestamp;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AdoptPassword {
    /// An update with a value that is marked as already applied.
    #[n(0)]
    pub change: UpdateSecret,
    /// The version number used for sealing. Must equal the secret's
    /// [`adopted_number`](crate::secret::Secret::adopted_number).
    #[n(1)]
    pub number: VersionNumber,
}

impl AdoptPassword {
    pub(in crate::state) fn apply(
        &self,
        now: Timestamp,
        rows: &mut dyn RowsMut,
    ) -> Result<Outcome, StateFault> {
        self.change.apply_by(|chain, sealed, author| chain.adopt((sealed, self.number), author), now, rows)
    }
}
