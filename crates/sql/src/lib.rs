//! Database adapters: password rotation for secrets with a target, and accounts for the database secrets engine.

use std::net::SocketAddr;

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::{DatabaseHost, DatabaseIdentifier};
use hyperion_vault_crypto::Plaintext;

pub mod accounts;
mod authorities;
mod mysql;
mod postgres;
pub mod rotation;

pub use authorities::CaFileError;

/// Per-host timeout for connecting, authenticating and querying the host's status. Hosts are probed concurrently.
const CONNECT_SECONDS_MAX: u64 = 3;
/// Server-side statement timeout.
const STATEMENT_SECONDS_MAX: u64 = 5;

/// Call this before the connect timeout starts. Returns `None` if the host has no known address.
async fn resolve(host: &DatabaseHost) -> Option<Vec<SocketAddr>> {
    let found = hyperion_vault_dns::resolve_current(host.host(), host.port()).await;
    found.inspect_err(|error| tracing::debug!(%host, %error, "cannot resolve a database host")).ok()
}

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
    /// Whether the call was a change that certainly had no effect, and cannot have one later.
    pub is_rolled_back: bool,
    /// Whether a statement with a plaintext password conflicted with another client or waited for it. The server may
    /// have logged that password, so only the caller can repeat the change, with another.
    pub is_contended: bool,
}

impl DatabaseError {
    #[must_use]
    pub fn new(fault: RotationFault, detail: impl Into<String>) -> DatabaseError {
        DatabaseError { fault, detail: detail.into(), is_rolled_back: false, is_contended: false }
    }

    fn rolled_back(self) -> DatabaseError {
        DatabaseError { is_rolled_back: true, ..self }
    }

    /// Whether no primary has answered, so that the error says nothing about an account.
    #[must_use]
    pub fn is_unanswered(&self) -> bool {
        self.fault.is_unavailability()
            || matches!(self.fault, RotationFault::Tls | RotationFault::SeveralPrimaries)
    }

    fn timed_out(seconds: u64) -> DatabaseError {
        DatabaseError::new(
            RotationFault::TimedOut,
            format!("no response from the database within {seconds} s"),
        )
    }

    /// Adds advice if the cause is a missing privilege.
    fn needing(self, privilege: &str) -> DatabaseError {
        match self.fault {
            RotationFault::NotPermitted => {
                DatabaseError { detail: format!("{}; it needs {privilege}", self.detail), ..self }
            }
            _ => self,
        }
    }

    fn with_context(self, context: &str) -> DatabaseError {
        DatabaseError { detail: format!("{context}: {}", self.detail), ..self }
    }

    /// Attributes the error to the custom statement with this index.
    fn in_statement(self, index: usize) -> DatabaseError {
        self.with_context(&format!("statement {}", index + 1))
    }
}

/// Returns a password as text that a statement can contain.
fn password_text(password: &Plaintext) -> Result<&str, DatabaseError> {
    let text = std::str::from_utf8(password.expose()).ok();
    text.filter(|text| !text.is_empty() && !text.contains('\0')).ok_or_else(|| {
        DatabaseError::new(RotationFault::Refused, "a password must be non-empty UTF-8 without NUL bytes")
    })
}
