//! The port through which the database secrets engine manages accounts.

mod connection;
mod lexer;
mod mysql_dsn;
mod postgres_dsn;
mod render;
mod servers;
mod statements;

use async_trait::async_trait;
use hyperion_vault_core::target::DatabaseIdentifier;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::Plaintext;

pub use self::connection::{Connection, ConnectionError, ConnectionText, Dialect, redact_url};
pub(crate) use self::render::{Rendered, Values, expiration, identifier, literal};
pub use self::servers::DatabaseServers;
pub(crate) use self::servers::{Call, Change};
pub use self::statements::{StatementError, Statements};
use crate::{DatabaseError, Verification};

/// The longest time that a call takes, including the wait for a free connection. The server enforces it too, so a
/// statement that was delayed in the network has no effect afterwards.
pub const CALL_SECONDS_MAX: u64 = 15;

/// Creates, changes and removes accounts in a database server.
///
/// A change may have taken effect even if its call fails or is cancelled, but not later than [`CALL_SECONDS_MAX`] after
/// the call began. The `detail` of an error contains no password and may be shown to the client.
#[async_trait]
pub trait Accounts: Send + Sync + 'static {
    /// Logs in with the connection's own account and finds the primary.
    async fn verify_connection(&self, connection: &Connection) -> Result<(), DatabaseError>;

    /// Runs the creation statements. After an error, call [`Accounts::revoke`]: MySQL cannot roll them back.
    async fn create(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
        password: &Plaintext,
        expires_at: Timestamp,
    ) -> Result<(), DatabaseError>;

    /// Runs the renewal statements. Without any, sets `VALID UNTIL` in PostgreSQL and does nothing in MySQL.
    async fn extend(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
        expires_at: Timestamp,
    ) -> Result<(), DatabaseError>;

    /// Runs the rotation statements, or the default ones if there are none. Use [`crate::rotation::rotate_account`]
    /// instead of calling this directly.
    async fn set_password(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
        password: &Plaintext,
    ) -> Result<(), DatabaseError>;

    /// Logs in to the connection's server as `username`. Returns an error if the result is inconclusive.
    async fn verify_password(
        &self,
        connection: &Connection,
        username: &DatabaseIdentifier,
        password: &Plaintext,
    ) -> Result<Verification, DatabaseError>;

    /// Disables the account's login, ends its connections, runs the revocation statements if there are any, transfers
    /// its objects to the connection's account, and drops it. Succeeds only if the account no longer exists, including
    /// when it never did.
    async fn revoke(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
    ) -> Result<(), DatabaseError>;
}
