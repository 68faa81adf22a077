//! Binds idempotency keys to a token and a request.

use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::state::table::receipts::IdempotencyKey;
use zeroize::Zeroizing;

use super::Authenticator;
use crate::error::AppError;

/// Separates these MACs from all others under the integrity key.
const LABEL: &[u8] = b"hyperion-vault idempotency\0";

impl Authenticator {
    /// Derives the stored form of a client's key. Returns `None` until every member supports keys.
    ///
    /// `request` contains the secret value, so a plain hash would allow guessing it from the disk.
    ///
    /// # Errors
    /// [`AppError`] if the state or the integrity key is unavailable.
    pub fn idempotency_key(
        &self,
        caller: &Principal,
        key: &[u8],
        request: &[&[u8]],
    ) -> Result<Option<IdempotencyKey>, AppError> {
        if !self.replica.supports_conditions()? {
            return Ok(None);
        }
        let id = self.mac_of_parts(caller.fingerprint.as_bytes(), &[key])?;
        Ok(Some(IdempotencyKey { id, request: self.mac_of_parts(&id, request)? }))
    }

    fn mac_of_parts(&self, owner: &[u8; 32], parts: &[&[u8]]) -> Result<[u8; 32], AppError> {
        let lengths: Vec<_> = parts.iter().map(|part| (part.len() as u64).to_be_bytes()).collect();
        let mut framed = vec![LABEL, owner.as_slice()];
        framed.extend(lengths.iter().zip(parts).flat_map(|(length, part)| [length.as_slice(), *part]));
        Ok(*self.grants.mac(&Zeroizing::new(framed.concat()))?.as_bytes())
    }
}
