//! Adds or replaces the recovery copies of existing data keys. Wrapped keys and ciphertexts are unchanged.

use minicbor::{Decode, Encode};

use crate::name::SecretName;
use crate::secret::VersionNumber;
use crate::state::table::meta::{self, WrappedIntegrityKey};
use crate::state::table::versions;
use crate::state::{Effect, Outcome, RowsMut, StateFault};
use crate::wrap::RecoveryCopy;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct VersionRecoveryCopy {
    #[n(0)]
    pub name: SecretName,
    #[n(1)]
    pub version: VersionNumber,
    /// The ciphertext's nonce. It identifies the data key across rewraps, and differs in a recreated secret.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub nonce: [u8; 24],
    #[n(3)]
    pub copy: RecoveryCopy,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StoreRecoveryCopies {
    /// At most `COMMAND_ITEMS_MAX`.
    #[n(0)]
    pub versions: Vec<VersionRecoveryCopy>,
    #[n(1)]
    pub integrity_key: Option<RecoveryCopy>,
}

impl StoreRecoveryCopies {
    /// Skips versions that have been replaced or removed since they were read.
    pub(in crate::state) fn apply(&self, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
        for VersionRecoveryCopy { name, version, nonce, copy } in &self.versions {
            let found = versions::get(rows, name, *version)?;
            let Some(before) = found.filter(|found| found.sealed.nonce == *nonce) else { continue };
            let mut after = before.clone();
            after.sealed.recovery = Some(Box::new(copy.clone()));
            versions::rewrap(rows, name, *version, &before, &after)?;
        }
        if let Some(copy) = &self.integrity_key
            && let Some(stored) = meta::integrity_key(rows)?
        {
            meta::put_integrity_key(rows, &WrappedIntegrityKey { recovery: Some(copy.clone()), ..stored })?;
        }
        Ok(Effect::Done.outcome())
    }
}
