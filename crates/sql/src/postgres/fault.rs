//! Classification of PostgreSQL errors.

use std::error::Error as _;
use std::io::{self, ErrorKind};

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseHost;
use rustls::CertificateError;
use tokio_postgres::Error;
use tokio_postgres::error::{DbError, SqlState};

use crate::{DatabaseError, STATEMENT_SECONDS_MAX};

/// PgBouncer's messages for a wrong password or unknown role. Older versions use the same SQLSTATE for all errors.
const POOLER_AUTH_ERRORS: [&str; 3] =
    ["password authentication failed", "SASL authentication failed", "no such user"];

/// An error setting or verifying a password. Messages include at most the server's SQLSTATE, because its error text may
/// contain a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum PostgresError {
    /// The connection failed or was lost, or the server is starting or shutting down. Retryable.
    #[error("{host} can't be reached")]
    Unreachable { host: DatabaseHost },
    /// PgBouncer could not connect to the database. Retryable.
    #[error("the connection pooler at {host} cannot connect to the database as this user")]
    Pool { host: DatabaseHost },
    /// The connection limit was reached. Retryable.
    #[error("{host} has too many connections")]
    Busy { host: DatabaseHost },
    /// The server hit a statement or lock timeout. Retryable.
    #[error(
        "{host} cancelled the statement or timed out on a lock (statement timeout: {STATEMENT_SECONDS_MAX} s)"
    )]
    StatementTimedOut { host: DatabaseHost },
    /// No reachable host accepts writes, for example during a failover.
    #[error("no reachable host could be confirmed as the primary")]
    NoPrimary,
    /// The server refused a write, for example because of `default_transaction_read_only`.
    #[error("{host} is read-only")]
    ReadOnly { host: DatabaseHost },
    /// Two servers accept writes, and the vault cannot tell which one clients use.
    #[error("{first} and {second} both claim to be the primary")]
    SplitBrain { first: DatabaseHost, second: DatabaseHost },
    /// The login username or password is wrong.
    #[error("password authentication failed at {host}")]
    LoginRefused { host: DatabaseHost },
    /// The server rejected the connection before checking the password.
    #[error("pg_hba.conf at {host} does not allow this user with this sslmode")]
    NoHbaEntry { host: DatabaseHost },
    /// The password is correct, but the role lacks the CONNECT privilege.
    #[error("the user cannot connect to the target database at {host}: grant it CONNECT")]
    ConnectDenied { host: DatabaseHost },
    /// The account authenticated but lacks a required privilege.
    #[error("the user has insufficient privileges at {host}")]
    NotPermitted { host: DatabaseHost },
    #[error("the role does not exist at {host}")]
    NoSuchRole { host: DatabaseHost },
    /// The password was left unchanged because a new one could not be verified.
    #[error("the role lacks LOGIN or has expired at {host}")]
    RoleCannotLogIn { host: DatabaseHost },
    #[error("the database does not exist at {host}")]
    NoSuchDatabase { host: DatabaseHost },
    #[error("function replica.rotate_credential(text, text) does not exist at {host}")]
    NoFunction { host: DatabaseHost },
    #[error("TLS connection to {host} failed: {reason}")]
    Tls { host: DatabaseHost, reason: TlsError },
    #[error("this node has no system CA certificates; set tls_ca")]
    NoAuthorities,
    #[error("the TLS library supports neither TLS 1.2 nor 1.3")]
    TlsUnsupported,
    #[error("channel_binding=require is set, but {host} did not authenticate with SCRAM bound to TLS")]
    NoChannelBinding { host: DatabaseHost },
    /// The server uses passwordless authentication, so passwords cannot be verified.
    #[error("{host} does not require a password, so passwords cannot be verified")]
    PasswordNotRequested { host: DatabaseHost },
    /// Sending a cleartext password would expose it to an unauthenticated server.
    #[error("{host} requested a cleartext password, but its certificate is not verified")]
    PasswordUnprotected { host: DatabaseHost },
    /// May indicate a man-in-the-middle attack.
    #[error("{host} failed SCRAM server authentication")]
    ServerAuthFailed { host: DatabaseHost },
    /// The certificate seen by the vault is not the server's certificate.
    #[error("SCRAM channel binding with {host} failed: a proxy or an attacker may be terminating TLS")]
    ChannelBindingFailed { host: DatabaseHost },
    /// The password was not sent.
    #[error("{host} logs statement parameters, which would expose the password")]
    WouldBeLogged { host: DatabaseHost },
    #[error(
        "{host} refused the new password (SQLSTATE {sqlstate}); check its password policy, and if it refuses hashes, \
         write password_authentication=password to the connection or use a target of type postgres_plaintext"
    )]
    PasswordRefused { host: DatabaseHost, sqlstate: String },
    /// Another transaction changed the same catalog row. Retryable.
    #[error("the statement conflicts with concurrent changes at {host}")]
    Conflict { host: DatabaseHost },
    /// The server rejected a statement of the database secrets engine.
    #[error("{host} returned SQLSTATE {sqlstate}: {}", describe(sqlstate))]
    Rejected { host: DatabaseHost, sqlstate: String },
    /// Any other server error.
    #[error("{host} returned SQLSTATE {sqlstate}")]
    Other { host: DatabaseHost, sqlstate: String },
    /// The server violated the wire protocol.
    #[error("{host} sent an invalid PostgreSQL protocol response")]
    Protocol { host: DatabaseHost },
}

/// A TLS failure. Messages are fixed strings because certificate contents are untrusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum TlsError {
    #[error("the server does not support TLS")]
    NotOffered,
    #[error("the server's certificate is not signed by a trusted CA")]
    UnknownCa,
    #[error("the server's certificate does not match the host name")]
    NameMismatch,
    #[error("the server's certificate has expired or isn't valid yet")]
    OutsideValidity,
    #[error("the server's certificate is invalid")]
    BadCertificate,
    #[error("no common TLS version or cipher suite")]
    Incompatible,
    #[error("the server aborted the handshake")]
    Refused,
    #[error("TLS protocol error")]
    Handshake,
}

impl TlsError {
    fn classify(error: &rustls::Error) -> TlsError {
        let rustls::Error::InvalidCertificate(certificate) = error else {
            return match error {
                rustls::Error::PeerIncompatible(_) => TlsError::Incompatible,
                rustls::Error::AlertReceived(_) => TlsError::Refused,
                _ => TlsError::Handshake,
            };
        };
        match certificate {
            // `BadSignature` occurs when the issuer has the same name as a trusted CA but a different key.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => TlsError::UnknownCa,
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                TlsError::NameMismatch
            }
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => TlsError::OutsideValidity,
            _ => TlsError::BadCertificate,
        }
    }
}

impl PostgresError {
    fn class(&self) -> RotationFault {
        match self {
            PostgresError::Unreachable { .. } | PostgresError::Busy { .. } | PostgresError::Pool { .. } => {
                RotationFault::Unreachable
            }
            PostgresError::StatementTimedOut { .. } => RotationFault::TimedOut,
            PostgresError::NoPrimary | PostgresError::ReadOnly { .. } => RotationFault::NoPrimary,
            PostgresError::SplitBrain { .. } => RotationFault::SeveralPrimaries,
            PostgresError::LoginRefused { .. } | PostgresError::NoHbaEntry { .. } => {
                RotationFault::LoginRefused
            }
            // Faults are replicated, so a separate one for CONNECT would need a new feature level.
            PostgresError::NotPermitted { .. } | PostgresError::ConnectDenied { .. } => {
                RotationFault::NotPermitted
            }
            PostgresError::NoSuchRole { .. } => RotationFault::NoSuchRole,
            PostgresError::PasswordRefused { .. } => RotationFault::PasswordRefused,
            PostgresError::NoFunction { .. } => RotationFault::NoSuchFunction,
            PostgresError::Tls { .. }
            | PostgresError::NoAuthorities
            | PostgresError::TlsUnsupported
            | PostgresError::NoChannelBinding { .. }
            | PostgresError::PasswordUnprotected { .. }
            | PostgresError::ServerAuthFailed { .. }
            | PostgresError::ChannelBindingFailed { .. } => RotationFault::Tls,
            PostgresError::RoleCannotLogIn { .. }
            | PostgresError::NoSuchDatabase { .. }
            | PostgresError::PasswordNotRequested { .. }
            | PostgresError::WouldBeLogged { .. }
            | PostgresError::Conflict { .. }
            | PostgresError::Rejected { .. }
            | PostgresError::Other { .. }
            | PostgresError::Protocol { .. } => RotationFault::Refused,
        }
    }
}

impl From<PostgresError> for DatabaseError {
    fn from(fault: PostgresError) -> DatabaseError {
        DatabaseError::new(fault.class(), fault.to_string())
    }
}

impl PostgresError {
    /// Classifies an error from the client library.
    pub(super) fn classify(host: &DatabaseHost, error: &Error) -> PostgresError {
        match error.as_db_error() {
            Some(error) => PostgresError::from_sqlstate(host, error.code()),
            None if error.is_closed() => PostgresError::Unreachable { host: host.clone() },
            None => {
                let io = error.source().and_then(|source| source.downcast_ref::<io::Error>());
                io.map_or_else(
                    || PostgresError::Protocol { host: host.clone() },
                    |io| PostgresError::from_io(host, io),
                )
            }
        }
    }

    /// Classifies the error of a commit. Unless the server reported it, the transaction may have taken effect.
    pub(super) fn classify_commit(host: &DatabaseHost, error: &Error) -> PostgresError {
        match error.as_db_error() {
            // The function of a `pg_replica` target passes on only the SQLSTATE.
            Some(error) if refuses_password(error) || *error.code() == SqlState::INVALID_PARAMETER_VALUE => {
                PostgresError::PasswordRefused { host: host.clone(), sqlstate: sqlstate_text(error.code()) }
            }
            Some(_) => PostgresError::classify(host, error),
            None => PostgresError::Unreachable { host: host.clone() },
        }
    }

    /// Classifies the error of an arbitrary statement, in which a missing object need not be the role or our function.
    pub(super) fn classify_statement(host: &DatabaseHost, error: &Error) -> PostgresError {
        let classified = PostgresError::classify(host, error);
        let Some(state) = error.code() else { return classified };
        if error.as_db_error().is_some_and(refuses_password) {
            return PostgresError::PasswordRefused { host: host.clone(), sqlstate: sqlstate_text(state) };
        }
        // "tuple concurrently updated" has no SQLSTATE of its own, and its text is never translated.
        let is_concurrent =
            error.as_db_error().is_some_and(|error| error.message().starts_with("tuple concurrently"));
        if is_concurrent
            || [SqlState::T_R_DEADLOCK_DETECTED, SqlState::T_R_SERIALIZATION_FAILURE].contains(state)
        {
            return PostgresError::Conflict { host: host.clone() };
        }
        match classified {
            PostgresError::NoSuchRole { host }
            | PostgresError::NoFunction { host }
            | PostgresError::NoSuchDatabase { host }
            | PostgresError::Other { host, .. } => {
                PostgresError::Rejected { host, sqlstate: sqlstate_text(state) }
            }
            other => other,
        }
    }

    /// Reclassifies a startup error received after authentication, when some SQLSTATEs have a different meaning.
    pub(super) fn after_login(self) -> PostgresError {
        match self {
            PostgresError::NotPermitted { host } => PostgresError::ConnectDenied { host },
            PostgresError::NoHbaEntry { host } => PostgresError::RoleCannotLogIn { host },
            fault => fault,
        }
    }

    /// Returns whether password authentication failed. Unknown and expired roles produce the same error.
    pub(super) fn is_wrong_password(error: &Error) -> bool {
        let is_pooler_rejection = |db_error: &DbError| {
            *db_error.code() == SqlState::PROTOCOL_VIOLATION
                && POOLER_AUTH_ERRORS.contains(&db_error.message())
        };
        error.code() == Some(&SqlState::INVALID_PASSWORD)
            || error.as_db_error().is_some_and(is_pooler_rejection)
    }

    /// Classifies an I/O error, which may wrap a TLS or protocol error.
    pub(super) fn from_io(host: &DatabaseHost, error: &io::Error) -> PostgresError {
        let host = host.clone();
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
        if let Some(tls) = tls {
            return PostgresError::Tls { host, reason: TlsError::classify(tls) };
        }
        match error.kind() {
            ErrorKind::InvalidInput | ErrorKind::InvalidData | ErrorKind::Other => {
                PostgresError::Protocol { host }
            }
            _ => PostgresError::Unreachable { host },
        }
    }

    /// See appendix A of the PostgreSQL manual, "PostgreSQL Error Codes".
    fn from_sqlstate(host: &DatabaseHost, state: &SqlState) -> PostgresError {
        let host = host.clone();
        match *state {
            SqlState::INVALID_PASSWORD => PostgresError::LoginRefused { host },
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION => PostgresError::NoHbaEntry { host },
            SqlState::INSUFFICIENT_PRIVILEGE => PostgresError::NotPermitted { host },
            SqlState::UNDEFINED_OBJECT => PostgresError::NoSuchRole { host },
            SqlState::UNDEFINED_FUNCTION | SqlState::INVALID_SCHEMA_NAME => {
                PostgresError::NoFunction { host }
            }
            SqlState::INVALID_CATALOG_NAME => PostgresError::NoSuchDatabase { host },
            SqlState::READ_ONLY_SQL_TRANSACTION => PostgresError::ReadOnly { host },
            SqlState::TOO_MANY_CONNECTIONS => PostgresError::Busy { host },
            SqlState::PROTOCOL_VIOLATION => PostgresError::Pool { host },
            SqlState::QUERY_CANCELED | SqlState::LOCK_NOT_AVAILABLE => {
                PostgresError::StatementTimedOut { host }
            }
            SqlState::ADMIN_SHUTDOWN | SqlState::CRASH_SHUTDOWN | SqlState::CANNOT_CONNECT_NOW => {
                PostgresError::Unreachable { host }
            }
            _ => PostgresError::Other { host, sqlstate: sqlstate_text(state) },
        }
    }
}

/// Password checks have no SQLSTATE of their own: `passwordcheck` uses 22023, `credcheck` 28000, a hook in PL/pgSQL
/// P0001, and Neon XX000.
fn refuses_password(error: &DbError) -> bool {
    matches!(error.code().code(), "22023" | "28000" | "28P01" | "P0001" | "XX000")
        && ["password", "Password"].iter().any(|word| error.message().contains(word))
}

/// Explains the SQLSTATEs that account statements commonly cause.
fn describe(sqlstate: &str) -> &'static str {
    match sqlstate {
        "42601" => "syntax error",
        "42704" => "a role or other object does not exist",
        "42710" => "the role or another object already exists",
        "42P01" => "a table does not exist",
        "42883" => "a function does not exist",
        "3F000" => "a schema does not exist",
        "3D000" => "a database does not exist",
        "25001" => "the statement cannot run in a transaction",
        "2BP01" => "the role still has privileges or objects that the connection's user cannot remove",
        _ => "see the database's log",
    }
}

/// Returns the SQLSTATE if it is well formed, or `unknown` otherwise. The server could send arbitrary text.
fn sqlstate_text(state: &SqlState) -> String {
    let code = state.code();
    let is_valid =
        code.len() == 5 && code.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
    if is_valid { code.to_owned() } else { "unknown".to_owned() }
}
