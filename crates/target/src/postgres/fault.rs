//! Classification of PostgreSQL errors.

use std::error::Error as _;
use std::io::{self, ErrorKind};

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseHost;
use rustls::CertificateError;
use tokio_postgres::Error;
use tokio_postgres::error::{DbError, SqlState};

use super::{STATEMENT_SECONDS_MAX, TARGET_SECONDS_MAX};
use crate::DatabaseError;

/// PgBouncer's messages for a wrong password or unknown role. Older versions use the same SQLSTATE for all errors.
const POOL_REFUSALS: [&str; 3] =
    ["password authentication failed", "SASL authentication failed", "no such user"];

/// An error setting or verifying a password. Messages include at most the server's SQLSTATE, because its error text may
/// contain a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum PostgresError {
    /// The connection failed or was lost, or the server is starting or shutting down. Retryable.
    #[error("{host} can't be reached")]
    Unreachable { host: DatabaseHost },
    /// PgBouncer could not connect to the database. Retryable.
    #[error("the pool at {host} has no connection to the database for this login")]
    Pool { host: DatabaseHost },
    /// The connection limit was reached. Retryable.
    #[error("{host} has no room for another connection")]
    Busy { host: DatabaseHost },
    /// The overall timeout elapsed. Retryable.
    #[error("no answer from the database within {TARGET_SECONDS_MAX} s")]
    TimedOut,
    /// The server hit a statement or lock timeout. Retryable.
    #[error("{host} gave the statement up, after at most {STATEMENT_SECONDS_MAX} s")]
    StatementTimedOut { host: DatabaseHost },
    /// No reachable host accepts writes, for example during a failover.
    #[error("none of the hosts that answer is known to be the primary")]
    NoPrimary,
    /// Two servers accept writes, and the vault cannot tell which one clients use.
    #[error("{first} and {second} both say that they are the primary")]
    SplitBrain { first: DatabaseHost, second: DatabaseHost },
    /// The login username or password is wrong.
    #[error("{host} refuses the login")]
    LoginRefused { host: DatabaseHost },
    /// The server rejected the connection before checking the password.
    #[error("pg_hba.conf at {host} has no place for this login, or one with another sslmode")]
    NoPlace { host: DatabaseHost },
    /// The password is correct, but the role lacks the CONNECT privilege.
    #[error("the login may not connect to the target's database at {host}: grant it CONNECT")]
    MayNotConnect { host: DatabaseHost },
    /// The account authenticated but lacks a required privilege.
    #[error("the account is not permitted to do this at {host}")]
    NotPermitted { host: DatabaseHost },
    #[error("there is no such role at {host}")]
    NoSuchRole { host: DatabaseHost },
    /// The password was left unchanged because a new one could not be verified.
    #[error("the role may not log in at {host}, or its validity has ended")]
    RoleCannotLogIn { host: DatabaseHost },
    #[error("there is no such database at {host}")]
    NoSuchDatabase { host: DatabaseHost },
    #[error("there is no function replica.rotate_credential(text, text) at {host}")]
    NoFunction { host: DatabaseHost },
    #[error("no TLS with {host} as sslmode asks for it: {reason}")]
    Tls { host: DatabaseHost, reason: TlsError },
    #[error("sslmode verify-ca and verify-full need the file of authorities for targets, and none is set")]
    NoAuthorities,
    /// The server uses passwordless authentication, so passwords cannot be verified.
    #[error("{host} asks for no password")]
    PasswordNotAsked { host: DatabaseHost },
    /// Sending a cleartext password would expose it to an unauthenticated server.
    #[error("{host} asks for the password itself, and its certificate is not verified")]
    PasswordUnprotected { host: DatabaseHost },
    /// May indicate a man-in-the-middle attack.
    #[error("{host} did not show by SCRAM that it knows the account's password too")]
    ServerNotProved { host: DatabaseHost },
    /// The certificate seen by the vault is not the server's certificate.
    #[error("somebody between the vault and {host} ends TLS: a proxy, or who shouldn't be there")]
    InBetween { host: DatabaseHost },
    /// The password was not sent.
    #[error("{host} would log the parameters of the statement, and with them the password")]
    WouldBeLogged { host: DatabaseHost },
    /// The password is empty, contains a NUL byte or is not UTF-8.
    #[error("the password can't be one of PostgreSQL's")]
    PasswordUnusable,
    /// Any other server error.
    #[error("{host} answers with SQLSTATE {sqlstate}")]
    Other { host: DatabaseHost, sqlstate: String },
    /// The server violated the wire protocol.
    #[error("{host} does not answer as PostgreSQL does")]
    Protocol { host: DatabaseHost },
}

/// A TLS failure. Messages are fixed strings because certificate contents are untrusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum TlsError {
    #[error("the server offers none")]
    NotOffered,
    #[error("no authority in the file vouches for the server's certificate")]
    UnknownAuthority,
    #[error("the server's certificate is for another name")]
    OtherName,
    #[error("the server's certificate has expired or isn't valid yet")]
    NotNow,
    #[error("the server's certificate can't be used")]
    BadCertificate,
    #[error("there is no version or cipher that both sides have")]
    NothingInCommon,
    #[error("the server ended the handshake")]
    Refused,
    #[error("the server doesn't keep to the protocol of TLS")]
    Handshake,
}

impl TlsError {
    fn of(error: &rustls::Error) -> TlsError {
        let rustls::Error::InvalidCertificate(certificate) = error else {
            return match error {
                rustls::Error::PeerIncompatible(_) => TlsError::NothingInCommon,
                rustls::Error::AlertReceived(_) => TlsError::Refused,
                _ => TlsError::Handshake,
            };
        };
        match certificate {
            // `BadSignature` occurs when the issuer has the same name as a trusted CA but a different key.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => TlsError::UnknownAuthority,
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                TlsError::OtherName
            }
            CertificateError::Expired
            | CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYet
            | CertificateError::NotValidYetContext { .. } => TlsError::NotNow,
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
            PostgresError::TimedOut | PostgresError::StatementTimedOut { .. } => RotationFault::TimedOut,
            PostgresError::NoPrimary => RotationFault::NoPrimary,
            PostgresError::SplitBrain { .. } => RotationFault::SeveralPrimaries,
            PostgresError::LoginRefused { .. } | PostgresError::NoPlace { .. } => RotationFault::LoginRefused,
            PostgresError::NotPermitted { .. } => RotationFault::NotPermitted,
            PostgresError::NoSuchRole { .. } => RotationFault::NoSuchRole,
            PostgresError::NoFunction { .. } => RotationFault::NoSuchFunction,
            PostgresError::Tls { .. }
            | PostgresError::NoAuthorities
            | PostgresError::PasswordUnprotected { .. }
            | PostgresError::ServerNotProved { .. }
            | PostgresError::InBetween { .. } => RotationFault::Tls,
            PostgresError::RoleCannotLogIn { .. }
            | PostgresError::MayNotConnect { .. }
            | PostgresError::NoSuchDatabase { .. }
            | PostgresError::PasswordNotAsked { .. }
            | PostgresError::WouldBeLogged { .. }
            | PostgresError::PasswordUnusable
            | PostgresError::Other { .. }
            | PostgresError::Protocol { .. } => RotationFault::Refused,
        }
    }
}

impl From<PostgresError> for DatabaseError {
    fn from(fault: PostgresError) -> DatabaseError {
        DatabaseError { fault: fault.class(), detail: fault.to_string() }
    }
}

impl PostgresError {
    /// Classifies an error from the client library.
    pub(super) fn of(host: &DatabaseHost, error: &Error) -> PostgresError {
        match error.as_db_error() {
            Some(error) => PostgresError::of_sqlstate(host, error.code()),
            None if error.is_closed() => PostgresError::Unreachable { host: host.clone() },
            None => {
                let io = error.source().and_then(|source| source.downcast_ref::<io::Error>());
                io.map_or_else(
                    || PostgresError::Protocol { host: host.clone() },
                    |io| PostgresError::of_io(host, io),
                )
            }
        }
    }

    /// Reclassifies a startup error received after authentication, when some SQLSTATEs have a different meaning.
    pub(super) fn after_login(self) -> PostgresError {
        match self {
            PostgresError::NotPermitted { host } => PostgresError::MayNotConnect { host },
            PostgresError::NoPlace { host } => PostgresError::RoleCannotLogIn { host },
            fault => fault,
        }
    }

    /// Returns whether password authentication failed. Unknown and expired roles produce the same error.
    pub(super) fn is_wrong_password(error: &Error) -> bool {
        let of_pool = |said: &DbError| {
            *said.code() == SqlState::PROTOCOL_VIOLATION && POOL_REFUSALS.contains(&said.message())
        };
        error.code() == Some(&SqlState::INVALID_PASSWORD) || error.as_db_error().is_some_and(of_pool)
    }

    /// Classifies an I/O error, which may wrap a TLS or protocol error.
    pub(super) fn of_io(host: &DatabaseHost, error: &io::Error) -> PostgresError {
        let host = host.clone();
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
        if let Some(tls) = tls {
            return PostgresError::Tls { host, reason: TlsError::of(tls) };
        }
        match error.kind() {
            ErrorKind::InvalidInput | ErrorKind::InvalidData | ErrorKind::Other => {
                PostgresError::Protocol { host }
            }
            _ => PostgresError::Unreachable { host },
        }
    }

    /// See appendix A of the PostgreSQL manual, "PostgreSQL Error Codes".
    fn of_sqlstate(host: &DatabaseHost, state: &SqlState) -> PostgresError {
        let host = host.clone();
        match *state {
            SqlState::INVALID_PASSWORD => PostgresError::LoginRefused { host },
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION => PostgresError::NoPlace { host },
            SqlState::INSUFFICIENT_PRIVILEGE => PostgresError::NotPermitted { host },
            SqlState::UNDEFINED_OBJECT => PostgresError::NoSuchRole { host },
            SqlState::UNDEFINED_FUNCTION | SqlState::INVALID_SCHEMA_NAME => {
                PostgresError::NoFunction { host }
            }
            SqlState::INVALID_CATALOG_NAME => PostgresError::NoSuchDatabase { host },
            SqlState::READ_ONLY_SQL_TRANSACTION => PostgresError::NoPrimary,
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

/// Returns the SQLSTATE if it is well formed, or `unknown` otherwise. The server could send arbitrary text.
fn sqlstate_text(state: &SqlState) -> String {
    let code = state.code();
    let is_one =
        code.len() == 5 && code.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
    if is_one { code.to_owned() } else { "unknown".to_owned() }
}
