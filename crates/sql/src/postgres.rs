//! Password rotation for PostgreSQL roles.
//!
//! # Password exposure
//!
//! The `postgres` target sends a SCRAM-SHA-256 verifier, so only the verifier can appear in the server log,
//! `pg_stat_activity` or `pg_stat_statements`.
//!
//! The `pg_replica` target passes the password as a function parameter, which settings such as `log_statement = all`
//! and `log_min_duration_statement` would log. In that case the vault sets `log_parameter_max_length = 0` for its
//! transaction, and aborts the change if it lacks permission. A superuser can fix this with `ALTER ROLE <login> SET
//! log_parameter_max_length = 0` or, since version 15, `GRANT SET ON PARAMETER log_parameter_max_length TO <login>`.
//!
//! The vault cannot control how the function uses the password. A nested statement that contains it is exposed in the
//! error context if it fails, and by `auto_explain.log_nested_statements` and `pg_stat_statements.track = all`.
//!
//! The client library does not zeroize its copies of passwords.
//!
//! # Authentication methods
//!
//! SCRAM provides mutual authentication and uses channel binding when available. `md5` is allowed for changing a
//! password. Because it does not authenticate the server, it is allowed for verification only if the database function
//! may have stored an MD5 hash or the server certificate was verified. Cleartext `password` authentication requires a
//! verified certificate. Passwordless methods (`trust`, `peer`, `cert`) are rejected because any password would appear
//! correct.
//!
//! # Password verification
//!
//! Successful authentication confirms the password, even if the server then rejects the session because of a missing
//! LOGIN or CONNECT privilege or a connection limit. Only "password authentication failed" (28P01) indicates a wrong
//! password. The server also returns it for roles that do not exist, have no password or have expired. A missing
//! `pg_hba.conf` entry (28000) is inconclusive.

pub(crate) mod accounts;
mod certificate;
mod change;
mod channel;
mod channel_binding;
mod fault;
mod login_watch;
mod primary;
mod revoke;
mod scram;
mod session;
mod tls;

use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::target::{DatabaseIdentifier, Target, TargetKind};
use hyperion_vault_crypto::Plaintext;
use rustls::pki_types::CertificateDer;
use tokio::time::{Instant, timeout};
use tracing::Instrument;

use self::fault::PostgresError;
use self::login_watch::PasswordExchange;
use self::scram::SALT_BYTES;
use self::session::{Account, Session};
use self::tls::TlsModes;
use super::{
    CONNECT_SECONDS_MAX, CredentialTarget, DatabaseError, Login, STATEMENT_SECONDS_MAX, Verification,
};

pub use self::tls::CaFileError;

/// Overall timeout for setting or verifying a password, including primary discovery.
pub const TARGET_SECONDS_MAX: u64 = 10;

/// Rotation target for PostgreSQL 10 and later (the versions that support SCRAM).
pub struct PostgresTarget {
    entropy: Arc<dyn Entropy>,
    tls: TlsModes,
}

impl PostgresTarget {
    /// Creates the target. `ca_certs` is the PEM file of CA certificates for `sslmode` `verify-ca` and `verify-full`.
    /// It is read only once.
    pub fn new(entropy: Arc<dyn Entropy>, ca_certs: Option<&Path>) -> Result<PostgresTarget, CaFileError> {
        Ok(PostgresTarget { entropy, tls: TlsModes::new(ca_certs)? })
    }

    pub(crate) fn ca_certificates(&self) -> &[CertificateDer<'static>] {
        self.tls.ca_certificates()
    }

    async fn change(
        &self,
        session: &mut Session,
        kind: TargetKind,
        role: &DatabaseIdentifier,
        new_password: &Plaintext,
        deadline: Instant,
    ) -> Result<(), PostgresError> {
        let until = change::check_role(session, role, deadline).await?;
        if kind == TargetKind::PgReplica {
            return change::rotate_credential(session, role, new_password, until).await;
        }
        let mut salt = [0; SALT_BYTES];
        self.entropy.fill(&mut salt);
        change::alter_role(session, role, new_password, &salt, until).await
    }
}

#[async_trait]
impl CredentialTarget for PostgresTarget {
    async fn apply(
        &self,
        target: &Target,
        login: &Login,
        role: &DatabaseIdentifier,
        new_password: &Plaintext,
    ) -> Result<(), DatabaseError> {
        let account = Account {
            role: &login.username,
            password: validate_password(&login.password)?,
            exchange: PasswordExchange::Md5,
        };
        validate_password(new_password)?;
        let deadline = Instant::now() + Duration::from_secs(TARGET_SECONDS_MAX);
        with_timeout(async {
            let results = primary::probe_hosts(target, account, &self.tls).await;
            let mut session = primary::primary(&target.hosts, results).await?;
            let changed = self.change(&mut session, target.kind, role, new_password, deadline).await;
            session.close().await;
            changed
        })
        .await
    }

    async fn verify_password(
        &self,
        target: &Target,
        role: &DatabaseIdentifier,
        password: &Plaintext,
    ) -> Result<Verification, DatabaseError> {
        let exchange = match target.kind {
            TargetKind::PgReplica => PasswordExchange::Md5,
            _ => PasswordExchange::Scram,
        };
        let account = Account { role, password: validate_password(password)?, exchange };
        with_timeout(async {
            let results = primary::probe_hosts(target, account, &self.tls).await;
            primary::verification(&target.hosts, results).await
        })
        .await
    }
}

/// Rejects empty passwords, which PostgreSQL treats as unset, and NUL bytes, which C strings cannot contain.
fn validate_password(password: &Plaintext) -> Result<&[u8], PostgresError> {
    if password.is_empty() || password.expose().contains(&0) {
        Err(PostgresError::PasswordUnusable)
    } else {
        Ok(password.expose())
    }
}

async fn with_timeout<T>(work: impl Future<Output = Result<T, PostgresError>>) -> Result<T, DatabaseError> {
    let result = timeout(Duration::from_secs(TARGET_SECONDS_MAX), work);
    let result = result.instrument(tracing::debug_span!("database")).await;
    result.unwrap_or(Err(PostgresError::TimedOut)).map_err(DatabaseError::from)
}
