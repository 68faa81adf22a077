//! The port through which rotation targets and the database secrets engine manage accounts.

mod connection;
mod lexer;
mod logins;
mod mysql_dsn;
mod postgres_dsn;
mod privileges;
mod render;
mod servers;
mod statements;

use futures::future::BoxFuture;
use hyperion_vault_core::target::DatabaseIdentifier;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::Plaintext;

pub use self::connection::{Connection, ConnectionError, ConnectionText, Dialect, redact_url};
pub use self::logins::Logins;
pub(crate) use self::render::{Rendered, Values, expiration, identifier, literal};
pub use self::servers::DatabaseServers;
pub(crate) use self::servers::{Call, Change, Endpoint};
pub use self::statements::{StatementError, Statements};
use crate::{DatabaseError, Verification};

/// The longest time that a call takes, including the wait for a free connection. The server enforces it too, so a
/// statement that was delayed in the network has no effect afterwards.
pub const CALL_SECONDS_MAX: u64 = 15;

/// What the connection's user can find out about an account.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inspection {
    /// `None` if the connection's user may not list accounts.
    pub exists: Option<bool>,
    /// The MySQL client hosts for which the default rotation changes the password.
    pub client_hosts: Vec<String>,
    /// The privileges that the connection's user lacks for the default rotation.
    pub missing_privileges: Vec<&'static str>,
}

/// A setting with which a server logs the text of statements that succeed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSetting {
    /// Such as `log_statement=ddl`.
    pub assignment: String,
    /// The statement with which a superuser turns it off for the connection's account alone.
    pub remedy: String,
}

/// An idle session, which ends on drop.
pub trait OpenSession: Send {
    /// Whether the server still answers a query.
    fn is_open(&mut self) -> BoxFuture<'_, bool>;
}

/// Changes the passwords of existing accounts. In MySQL, a `username` of the form `'app'@'10.%'` selects one client host.
///
/// A change may have taken effect even if its call fails or is cancelled, but not later than [`CALL_SECONDS_MAX`] after
/// the call began, unless its commit is waiting: see [`Passwords::check_settled`]. The `detail` of an error contains no
/// password and may be shown to the client.
pub trait Passwords: Send + Sync + 'static {
    /// Runs the rotation statements, or the default ones if there are none. Use [`crate::rotation::rotate_account`]
    /// instead of calling this directly.
    fn set_password<'a>(
        &'a self,
        connection: &'a Connection,
        statements: &'a Statements,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Result<(), DatabaseError>>;

    /// Finds out whether `username` has this password, usually by logging in. Returns an error if that is inconclusive.
    fn verify_password<'a>(
        &'a self,
        connection: &'a Connection,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Result<Verification, DatabaseError>>;

    /// Like [`Passwords::verify_password`], for a password that the account probably does not have. Avoids a failed
    /// login where it can, because a server may lock the account after a few.
    fn probe_password<'a>(
        &'a self,
        connection: &'a Connection,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Result<Verification, DatabaseError>> {
        self.verify_password(connection, username, password)
    }

    fn inspect<'a>(
        &'a self,
        connection: &'a Connection,
        username: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Result<Inspection, DatabaseError>>;

    /// Logs in to the primary, and fails if a password of `username` may be in effect although a login with it is
    /// rejected: the commit of an earlier call has not finished, or a pooler may have checked the connection's own
    /// password instead of the database. The default is for servers that have neither.
    fn check_settled<'a>(
        &'a self,
        connection: &'a Connection,
        username: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Result<(), DatabaseError>> {
        Box::pin(async move { self.inspect(connection, username).await.map(drop) })
    }
}

/// Also creates and removes accounts.
pub trait Accounts: Passwords {
    /// Logs in with the connection's own account and finds the primary.
    fn verify_connection<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<(), DatabaseError>>;

    /// Returns the settings with which the primary would log a plaintext password that this connection sends. Only
    /// PostgreSQL is asked.
    fn log_settings<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<Vec<LogSetting>, DatabaseError>>;

    /// Runs the creation statements. After an error, call [`Accounts::revoke`]: MySQL cannot roll them back.
    /// Returns a warning for each grant that PostgreSQL accepted without carrying it out.
    fn create<'a>(
        &'a self,
        connection: &'a Connection,
        statements: &'a Statements,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
        expires_at: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<String>, DatabaseError>>;

    /// Runs the renewal statements. Without any, sets `VALID UNTIL` in PostgreSQL and does nothing in MySQL.
    fn extend<'a>(
        &'a self,
        connection: &'a Connection,
        statements: &'a Statements,
        username: &'a DatabaseIdentifier,
        expires_at: Timestamp,
    ) -> BoxFuture<'a, Result<(), DatabaseError>>;

    /// Logs in with the connection's own account and stays connected, as an application would.
    fn open_session<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<Box<dyn OpenSession>, DatabaseError>>;

    /// Locks the account, ends its sessions and runs the revocation statements. Unless those succeed and themselves disable
    /// the login, it then transfers the account's objects and drops it. Succeeds only if the account can no longer log
    /// in, including when it never existed. Returns a warning for each step that failed without preventing that.
    fn revoke<'a>(
        &'a self,
        connection: &'a Connection,
        statements: &'a Statements,
        username: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Result<Vec<String>, DatabaseError>>;
}
