//! The database side of a crash-safe rotation, shared by rotation targets, static roles and root rotation.
//!
//! The caller commits the new password before the first attempt, retries with the same password until an attempt
//! succeeds, and only then makes it the current one. A crash at any point therefore loses no password.

use std::future::Future;

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use hyperion_vault_crypto::Plaintext;

use crate::accounts::{Accounts, Connection, Statements};
use crate::{DatabaseError, Verification};

/// Makes one attempt to set a committed password. Succeeds only if `verify` has logged in with it.
///
/// `is_retry` must be set if an earlier attempt may have begun. That attempt may have changed the password that `apply`
/// logs in with, so the new password is tried first.
pub async fn apply_pending<V>(
    is_retry: bool,
    apply: impl Future<Output = Result<(), DatabaseError>>,
    verify: impl Fn() -> V,
) -> Result<(), DatabaseError>
where
    V: Future<Output = Result<Verification, DatabaseError>>,
{
    let before = if is_retry { verify().await } else { Ok(Verification::Refused) };
    if before == Ok(Verification::Accepted) {
        return Ok(());
    }
    apply.await.map_err(|error| most_specific_error(error, before.err()))?;
    match verify().await? {
        Verification::Accepted => Ok(()),
        Verification::Refused => Err(DatabaseError::new(
            RotationFault::NotProven,
            "login failed immediately after the password change",
        )),
    }
}

/// Runs [`apply_pending`] for an account of the database secrets engine, which may be the connection's own.
pub async fn rotate_account(
    accounts: &dyn Accounts,
    connection: &Connection,
    statements: &Statements,
    username: &DatabaseIdentifier,
    password: &Plaintext,
    is_retry: bool,
) -> Result<(), DatabaseError> {
    let apply = async { accounts.set_password(connection, statements, username, password).await };
    apply_pending(is_retry, apply, || accounts.verify_password(connection, username, password)).await
}

/// If the login was refused, prefers the earlier probe's error: the new password may already be in place.
fn most_specific_error(error: DatabaseError, before: Option<DatabaseError>) -> DatabaseError {
    match before {
        Some(unverified) if error.fault == RotationFault::LoginRefused => unverified,
        _ => error,
    }
}
