//! The rotation procedure of rotation targets, static roles and connections' own accounts.
//!
//! The caller commits the new password before the first attempt, retries with the same password until an attempt
//! succeeds, and only then makes it the current one. A crash at any point therefore loses no password. After
//! [`RotationFault::PasswordRefused`], the caller commits another password in its place.
//!
//! PostgreSQL logs the text of a statement that fails. A connection that [sends plaintext](Connection::sends_plaintext)
//! therefore sends each password only once. The caller replaces it if it [`is_spent`], or when the
//! attempt can no longer take effect and [`is_in_effect`] says that it has not.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::{DatabaseIdentifier, TargetKind};
use hyperion_vault_crypto::Plaintext;

use crate::accounts::{Connection, Dialect, Passwords, Statements};
use crate::{DatabaseError, Verification};

/// How the vault knows that the database has the new password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// The database confirmed the change, or the password passed a test.
    Undisputed,
    /// The database confirmed the change, yet rejects the vault's login, as a pooler with its own user list does. Later
    /// rejections of this password therefore mean nothing.
    LoginRejected,
}

/// Makes one attempt to set a committed password.
///
/// `is_retry` must be set if an earlier attempt may have begun. That attempt may have changed the password that the
/// connection logs in with, and a server may refuse a repeated password, so the new one is tested first.
pub async fn rotate_account(
    passwords: &dyn Passwords,
    connection: &Connection,
    statements: &Statements,
    username: &DatabaseIdentifier,
    password: &Plaintext,
    is_retry: bool,
) -> Result<Evidence, DatabaseError> {
    let is_own = connection.logs_in_as(username);
    let probe = || passwords.probe_password(connection, username, password);
    let before = if is_retry { probe().await } else { Ok(Verification::Refused) };
    if before == Ok(Verification::Accepted) {
        return Ok(Evidence::Undisputed);
    }
    if is_retry && connection.sends_plaintext() {
        before?;
        passwords.check_settled(connection, username).await?;
        return Err(unsettled());
    }
    if let Err(error) = passwords.set_password(connection, statements, username, password).await {
        if error.fault == RotationFault::PasswordRefused
            && (is_retry || !is_one_change(connection, statements))
        {
            // A policy against reuse also refuses the password that an earlier attempt or statement has set.
            let fault = match probe().await.map_err(|doubt| doubt.fault) {
                Ok(Verification::Refused) => error.fault,
                // No retry could test it either, and the connection can set the next password whatever the account has.
                Err(RotationFault::LoginRefused) if !is_own => error.fault,
                _ => RotationFault::Refused,
            };
            return Err(DatabaseError { fault, ..error });
        }
        // Callers take a refused login to mean that the new password is not in place.
        let doubt = before.err().filter(|doubt| is_own || doubt.fault.is_unavailability());
        return Err(doubt.filter(|_| error.fault == RotationFault::LoginRefused).unwrap_or(error));
    }
    // The vault can always test its own account. Other people's SQL can succeed without changing anything.
    let is_built_in = statements.is_empty() && connection.target.kind != TargetKind::PgReplica;
    match passwords.verify_password(connection, username, password).await {
        Ok(Verification::Accepted) => Ok(Evidence::Undisputed),
        // A refused login would make the caller send the password again with a fallback.
        Err(error)
            if error.fault == RotationFault::LoginRefused && is_own && connection.sends_plaintext() =>
        {
            Err(DatabaseError { fault: RotationFault::NotProven, ..error })
        }
        Err(error) if is_own => Err(error),
        Err(_) if statements.is_empty() || statements.mentions_password() => Ok(Evidence::Undisputed),
        Ok(Verification::Refused) if is_built_in && !is_own => Ok(Evidence::LoginRejected),
        _ => Err(DatabaseError::new(
            RotationFault::NotProven,
            "login failed immediately after the password change",
        )),
    }
}

/// Whether an attempt that failed with `error` has left a password that is not in effect and must not be sent again.
#[must_use]
pub fn is_spent(connection: &Connection, username: &DatabaseIdentifier, error: &DatabaseError) -> bool {
    // An account that refuses its own login may have the pending password already, for example after a restore.
    let is_locked_out = connection.logs_in_as(username) && error.fault == RotationFault::LoginRefused;
    connection.sends_plaintext() && error.is_rolled_back && !is_locked_out
}

/// The error of a retry that must neither send its password again nor replace it yet.
#[must_use]
pub fn unsettled() -> DatabaseError {
    DatabaseError::new(RotationFault::TimedOut, "an earlier attempt got no answer, and may still take effect")
}

/// Finds out whether an attempt with an unknown outcome has set `password`.
///
/// A rejected login alone does not show that it has not: the account may have expired, the commit may still be waiting,
/// or a pooler may have its own list of passwords.
pub async fn is_in_effect(
    passwords: &dyn Passwords,
    connection: &Connection,
    username: &DatabaseIdentifier,
    password: &Plaintext,
) -> Result<bool, DatabaseError> {
    // This comes first, so that a commit cannot finish unnoticed between the two.
    let settled = passwords.check_settled(connection, username).await;
    match passwords.probe_password(connection, username, password).await {
        Ok(Verification::Accepted) => Ok(true),
        Err(error) if connection.logs_in_as(username) => Err(error),
        // If the server works and still allows no test, no retry could test this password either. The connection can set
        // the next one whatever the account has.
        Ok(Verification::Refused) | Err(_) => settled.map(|()| false),
    }
}

fn is_one_change(connection: &Connection, statements: &Statements) -> bool {
    connection.dialect() == Dialect::Postgres || statements.is_single_change()
}

/// Whether a first attempt that failed with `error` certainly left the password as it was.
pub async fn is_unchanged(
    passwords: &dyn Passwords,
    connection: &Connection,
    statements: &Statements,
    username: &DatabaseIdentifier,
    password: &Plaintext,
    error: &DatabaseError,
) -> bool {
    if error.fault.is_unavailability() || error.fault == RotationFault::NotProven {
        return false;
    }
    // In MySQL, a rejected statement may have followed one that changed the password.
    let is_atomic = connection.dialect() == Dialect::Postgres
        || (statements.is_empty() && error.fault == RotationFault::NotPermitted);
    let is_own = connection.logs_in_as(username);
    let is_refused = error.fault == RotationFault::PasswordRefused && is_one_change(connection, statements);
    if is_refused || (is_atomic && !is_own) {
        return true;
    }
    match passwords.probe_password(connection, username, password).await {
        Ok(verification) => verification == Verification::Refused,
        // An administrator that can't compare hashes can't list hosts either, and so changes only one account.
        Err(doubt) => doubt.fault == RotationFault::LoginRefused && !is_own && statements.is_single_change(),
    }
}
