//! Rotation targets: databases whose role passwords are updated when a secret is rotated.

use async_trait::async_trait;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::{DatabaseIdentifier, Target};
use hyperion_vault_crypto::Plaintext;

pub mod postgres;

/// The account that logs in to change a role's password.
pub struct Login {
    pub username: DatabaseIdentifier,
    pub password: Plaintext,
}

/// The result of verifying a password by logging in with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verification {
    /// The password is correct.
    Accepted,
    /// The password is incorrect.
    Refused,
}

/// A failure to reach a target database, or an error returned by it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {detail}", fault.message())]
pub struct DatabaseError {
    pub fault: RotationFault,
    /// Details for the log, such as the host and SQLSTATE. Never includes statement or response text.
    pub detail: String,
}

/// Sets and verifies role passwords in a database.
#[async_trait]
pub trait CredentialTarget: Send + Sync + 'static {
    /// Sets the password of `role`, subject to a timeout.
    ///
    /// The change may still take effect if this fails or is cancelled. Use [`CredentialTarget::verify_password`] to
    /// check.
    async fn apply(
        &self,
        target: &Target,
        login: &Login,
        role: &DatabaseIdentifier,
        new_password: &Plaintext,
    ) -> Result<(), DatabaseError>;

    /// Checks whether `password` is correct for `role`, subject to a timeout. Returns an error if the result is
    /// inconclusive.
    async fn verify_password(
        &self,
        target: &Target,
        role: &DatabaseIdentifier,
        password: &Plaintext,
    ) -> Result<Verification, DatabaseError>;
}
