//! Binds idempotency keys to a token and a request.

use hyperion_vault_cluster::InternalCall;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::state::table::receipts::{self, IdempotencyKey};
use hyperion_vault_crypto::IntegrityKey;
use zeroize::Zeroizing;

use super::Authenticator;
use crate::error::AppError;

/// Separates these MACs from all others under the integrity key.
const LABEL: &[u8] = b"hyperion-vault idempotency\0";

impl Authenticator {
    /// Derives the stored form of a client's key.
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
    ) -> Result<IdempotencyKey, AppError> {
        let derive = |integrity_key: &IntegrityKey| {
            let id = mac_of_parts(integrity_key, caller.fingerprint.as_bytes(), &[key]);
            IdempotencyKey { id, request: mac_of_parts(integrity_key, &id, request) }
        };
        let view = self.replica.view();
        let keys = self.grants.keys_for(InternalCall, &*view)?;
        let now = self.replica.now(&view)?;
        // The first attempt may have been made before the integrity key was replaced.
        for earlier in keys.earlier.iter().filter(|_| now < keys.since.plus(receipts::KEPT_FOR)) {
            let stored = derive(earlier);
            if receipts::get(&*view, &stored, now)?.is_some() {
                return Ok(stored);
            }
        }
        Ok(derive(&keys.current))
    }
}

fn mac_of_parts(key: &IntegrityKey, owner: &[u8; 32], parts: &[&[u8]]) -> [u8; 32] {
    let lengths: Vec<_> = parts.iter().map(|part| (part.len() as u64).to_be_bytes()).collect();
    let mut framed = vec![LABEL, owner.as_slice()];
    framed.extend(lengths.iter().zip(parts).flat_map(|(length, part)| [length.as_slice(), *part]));
    *key.mac(&Zeroizing::new(framed.concat())).as_bytes()
}
