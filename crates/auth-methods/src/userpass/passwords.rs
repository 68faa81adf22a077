//! Password hashing on blocking threads, with bounded concurrency.

use std::sync::Arc;
use std::time::Duration;

use argon2::password_hash::phc::PasswordHash;
use argon2::{Argon2, PasswordHasher, PasswordVerifier};
use hyperion_vault_auth::AuthError;
use hyperion_vault_core::auth::GuardedBytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use zeroize::Zeroizing;

/// Each hash uses 19 MiB of memory and tens of milliseconds of CPU time.
const CONCURRENT_HASHES_MAX: usize = 2;
/// Maximum wait for a hashing slot.
const SLOT_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const PASSWORD_BYTES_MAX: usize = 1_024;
/// The salt length recommended by RFC 9106, section 3.1.
pub(super) const SALT_BYTES: usize = 16;
/// Verified in place of an unknown user's hash, so that timing does not reveal whether the user exists. The all-zero
/// digest has no known preimage.
const DUMMY_HASH: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// Returns a hash that no password matches, and that takes the usual time to verify. It needs a salt of its own, because
/// a restore takes equal hashes for the same password.
pub(super) fn unmatchable_hash(salt: [u8; SALT_BYTES]) -> GuardedBytes {
    // Hex digits are valid Base64.
    let salt = format!("${}$", hex::encode(salt));
    GuardedBytes::new(DUMMY_HASH.replace("$AAAAAAAAAAAAAAAAAAAAAA$", &salt).into_bytes())
}

/// Hashes passwords with Argon2id using 19 MiB, two passes and one lane: the `argon2` defaults and the minimum in
/// OWASP's Password Storage Cheat Sheet. Each hash stores its parameters, so it stays valid if they change.
pub(super) struct Passwords {
    slots: Arc<Semaphore>,
}

impl Default for Passwords {
    fn default() -> Passwords {
        Passwords { slots: Arc::new(Semaphore::new(CONCURRENT_HASHES_MAX)) }
    }
}

impl Passwords {
    pub(super) async fn hash(
        &self,
        password: Zeroizing<String>,
        salt: [u8; SALT_BYTES],
    ) -> Result<GuardedBytes, AuthError> {
        let hashed = self.run_blocking(move || {
            let hash = Argon2::default().hash_password_with_salt(password.as_bytes(), &salt);
            hash.map(|hash| GuardedBytes::new(hash.to_string().into_bytes()))
        });
        hashed.await?.map_err(AuthError::internal)
    }

    /// Returns whether the password matches. Takes the same time if `hash` is `None`.
    pub(super) async fn verify(
        &self,
        password: Zeroizing<String>,
        hash: Option<GuardedBytes>,
    ) -> Result<bool, AuthError> {
        let verified = self.run_blocking(move || {
            let stored = hash.as_ref().map_or(DUMMY_HASH.as_bytes(), GuardedBytes::as_bytes);
            let stored = std::str::from_utf8(stored).map_err(|_| "not valid UTF-8")?;
            let stored = PasswordHash::new(stored).map_err(|_| "not a valid PHC string")?;
            let is_match = Argon2::default().verify_password(password.as_bytes(), &stored).is_ok();
            Ok::<_, &str>(is_match && hash.is_some())
        });
        verified.await?.map_err(|reason| AuthError::internal(format!("a user's password hash is {reason}")))
    }

    /// Runs `work` on a blocking thread once a slot is free. If the caller is cancelled, the work keeps its slot until
    /// it finishes.
    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, AuthError> {
        let busy =
            |detail| AuthError::unavailable("too many concurrent password operations; try again", detail);
        let slot = timeout(SLOT_TIMEOUT, Arc::clone(&self.slots).acquire_owned()).await;
        let slot: OwnedSemaphorePermit = slot
            .map_err(|_| busy("timed out waiting for a hashing slot"))?
            .map_err(|_| busy("the hashing semaphore is closed"))?;
        let work = tokio::task::spawn_blocking(move || {
            let _slot = slot;
            work()
        });
        work.await.map_err(AuthError::internal)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn verifies_password_hash() {
        let passwords = Passwords::default();
        let text = |text: &str| Zeroizing::new(text.to_owned());
        let hash = passwords.hash(text("right"), [7; SALT_BYTES]).await.unwrap();
        assert!(hash.as_bytes().starts_with(b"$argon2id$v=19$m=19456,t=2,p=1$"));
        assert!(passwords.verify(text("right"), Some(hash.clone())).await.unwrap());
        assert!(!passwords.verify(text("wrong"), Some(hash)).await.unwrap());
        assert!(!passwords.verify(text("right"), None).await.unwrap());
    }

    #[tokio::test]
    async fn no_password_matches_a_placeholder() {
        let hash = unmatchable_hash([7; SALT_BYTES]);
        assert!(hash != unmatchable_hash([8; SALT_BYTES]));
        assert!(!Passwords::default().verify(Zeroizing::default(), Some(hash)).await.unwrap());
    }

    #[test]
    fn dummy_hash_has_real_parameters() {
        let hash = PasswordHash::new(DUMMY_HASH).unwrap();
        let real = Argon2::default().hash_password_with_salt(b"any", &[7; SALT_BYTES]).unwrap();
        assert_eq!(
            (hash.algorithm, hash.version, &hash.params),
            (real.algorithm, real.version, &real.params)
        );
        assert_eq!(hash.hash.unwrap().len(), real.hash.unwrap().len());
    }
}
