//! Password hashing on blocking threads, with bounded concurrency.

use std::sync::Arc;
use std::time::Duration;

use argon2::password_hash::phc::PasswordHash;
use argon2::{Argon2, PasswordHasher, PasswordVerifier};
use hyperion_vault_core::auth::GuardedBytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::error::AppError;

/// Each hash uses 19 MiB of memory and tens of milliseconds of CPU time.
const HASHES_AT_ONCE_MAX: usize = 2;
/// Maximum wait for a hashing slot.
const TURN_WITHIN: Duration = Duration::from_secs(5);
pub(super) const PASSWORD_BYTES_MAX: usize = 1_024;
/// The salt length recommended by RFC 9106, section 3.1.
pub(super) const SALT_BYTES: usize = 16;
/// Verified in place of an unknown user's hash, so that timing does not reveal whether the user exists. The all-zero
/// digest has no known preimage.
const HASH_OF_NOBODY: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// Hashes passwords with Argon2id using 19 MiB, two passes and one lane: the `argon2` defaults and the minimum in
/// OWASP's Password Storage Cheat Sheet. Each hash stores its parameters, so it stays valid if they change.
pub(super) struct Passwords {
    turns: Arc<Semaphore>,
}

impl Default for Passwords {
    fn default() -> Passwords {
        Passwords { turns: Arc::new(Semaphore::new(HASHES_AT_ONCE_MAX)) }
    }
}

impl Passwords {
    pub(super) async fn hash(
        &self,
        password: Zeroizing<String>,
        salt: [u8; SALT_BYTES],
    ) -> Result<GuardedBytes, AppError> {
        let hashed = self.in_turn(move || {
            let hash = Argon2::default().hash_password_with_salt(password.as_bytes(), &salt);
            hash.map(|hash| GuardedBytes::new(hash.to_string().into_bytes()))
        });
        hashed.await?.map_err(AppError::internal)
    }

    /// Returns whether the password matches. Takes the same time if `hash` is `None`.
    pub(super) async fn verify(
        &self,
        password: Zeroizing<String>,
        hash: Option<GuardedBytes>,
    ) -> Result<bool, AppError> {
        let verified = self.in_turn(move || {
            let stored = hash.as_ref().map_or(HASH_OF_NOBODY.as_bytes(), GuardedBytes::as_bytes);
            let stored = std::str::from_utf8(stored).map_err(|_| "not valid UTF-8")?;
            let stored = PasswordHash::new(stored).map_err(|_| "not a valid PHC string")?;
            let is_right = Argon2::default().verify_password(password.as_bytes(), &stored).is_ok();
            Ok::<_, &str>(is_right && hash.is_some())
        });
        verified.await?.map_err(|what| AppError::internal(format!("a user's password hash is {what}")))
    }

    /// Runs `work` on a blocking thread once a slot is free. If the caller is cancelled, the work keeps its slot until
    /// it finishes.
    async fn in_turn<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, AppError> {
        let busy =
            |detail| AppError::unavailable("too many concurrent password operations; try again", detail);
        let turn = timeout(TURN_WITHIN, Arc::clone(&self.turns).acquire_owned()).await;
        let turn: OwnedSemaphorePermit = turn
            .map_err(|_| busy("timed out waiting for a hashing slot"))?
            .map_err(|_| busy("the hashing semaphore is closed"))?;
        let work = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            work()
        });
        work.await.map_err(AppError::internal)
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

    #[test]
    fn dummy_hash_has_real_parameters() {
        let hash = PasswordHash::new(HASH_OF_NOBODY).unwrap();
        let real = Argon2::default().hash_password_with_salt(b"any", &[7; SALT_BYTES]).unwrap();
        assert_eq!(
            (hash.algorithm, hash.version, &hash.params),
            (real.algorithm, real.version, &real.params)
        );
        assert_eq!(hash.hash.unwrap().len(), real.hash.unwrap().len());
    }
}
