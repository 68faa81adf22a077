//! The port for connections that change an outside system, such as a database, and what the host learns about them.

use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_core::time::Timestamp;

use crate::error::EngineError;
use crate::host::Host;
use crate::storage::Table;

/// Holds the client of an outside system, so that an engine can reach it only with the host's consent.
///
/// A copy of a vault has the original's credentials, and would lock the original out if it used them.
pub struct Outside<T: ?Sized>(Arc<T>);

impl<T: ?Sized> Outside<T> {
    #[must_use]
    pub fn new(client: Arc<T>) -> Outside<T> {
        Outside(client)
    }

    /// Fails while the vault is paused as a copy. Call this before committing the intent of a change.
    pub fn open(&self, host: &dyn Host) -> Result<&T, EngineError> {
        host.check_outside().map(|()| &*self.0)
    }
}

/// What a call shows about this node's connection to an outside service. A caller's own mistake shows nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallOutcome {
    Worked,
    /// The call succeeded without using all of the connection, so only a probe can end a failure.
    WorkedInPart,
    /// The service can't be reached, or does not answer.
    Unavailable(String),
    /// The service refuses the vault's own credential. Probes are rare, because it may count failed logins.
    LoginRefused(String),
    /// The call failed, and a probe decides whether the connection is the cause.
    Failed(String),
}

/// The result of trying a stored credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Works,
    Rejected,
    /// The service does not let the vault find out, so another attempt would not help.
    Untestable,
    /// The service gave no answer, for this reason.
    Unanswered(String),
}

/// Whether a service writes the new passwords that a connection sends to its log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PasswordLogging {
    /// The connection's own settings rule it out, so the service was not asked.
    Impossible,
    Off,
    On {
        cause: String,
        /// As sentences.
        advice: String,
        /// The `KEY=VALUE` that ends it when it is written to the connection.
        assignment: &'static str,
    },
    /// The service was asked, but did not tell.
    Unknown {
        cause: String,
        is_login_refused: bool,
    },
}

/// A table in which each row has a credential that the engine can rotate at the outside service.
pub struct CredentialTable {
    pub table: &'static Table,
    /// `None` if the table's rotation route works without the old credential.
    pub replacement: Option<Replacement>,
}

/// How an operator replaces a credential that is lost.
pub struct Replacement {
    /// As sentences.
    pub advice: &'static str,
    /// The fields to write to the item, in the syntax of `hyperion-vault write`.
    pub fields: &'static str,
}

/// Lets the host watch an engine's connections, and try its credentials after a restore.
///
/// Each table needs a route that reads an item and ends with its key. No method may change anything, or call
/// [`Host::record_call`].
pub trait OutsideService: Send + Sync {
    fn connections(&self) -> &'static Table;

    /// The roles for which the engine creates accounts or sessions.
    fn roles(&self) -> &'static Table;

    fn credentials(&self) -> &'static [CredentialTable];

    /// Returns the connection through which a credential is tried and rotated.
    fn connection_of(&self, host: &dyn Host, table: &Table, key: &str) -> Result<String, EngineError>;

    /// Finds out whether this node can reach the service and log in.
    fn probe<'a>(
        &'a self,
        host: &'a dyn Host,
        connection: &'a str,
    ) -> BoxFuture<'a, Result<CallOutcome, EngineError>>;

    /// Asked only of engines that [use accounts](crate::Engine::uses_accounts).
    fn password_logging<'a>(
        &'a self,
        _: &'a dyn Host,
        _connection: &'a str,
    ) -> BoxFuture<'a, Result<PasswordLogging, EngineError>> {
        Box::pin(async { Ok(PasswordLogging::Impossible) })
    }

    /// A credential that the engine has rotated after `since` may count as working without a call.
    fn try_credential<'a>(
        &'a self,
        host: &'a dyn Host,
        table: &'a Table,
        key: &'a str,
        since: Timestamp,
    ) -> BoxFuture<'a, Result<Verdict, EngineError>>;
}
