//! MySQL 5.7 and later, and MariaDB 10.4 and later.
//!
//! # Password exposure
//!
//! MariaDB logs statements as it receives them, so it is sent a `mysql_native_password` hash. If a password validation
//! plugin makes it refuse hashes, it receives the password. MySQL removes passwords from the statements that it logs
//! unless it runs with `--log-raw`. It receives the password, so that each account keeps its authentication plugin.
//!
//! A login does not authenticate the server, and `caching_sha2_password` may reveal the password to it. Only
//! `verify-full` protects against an active attacker. The client library does not zeroize its copies of passwords.

pub(crate) mod accounts;
mod definers;
mod fault;
mod password;
mod revoke;
mod server;
mod session;

use std::future::Future;
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::{DatabaseIdentifier, SslMode, Target};
use hyperion_vault_crypto::Plaintext;
use rustls::pki_types::CertificateDer;
use tokio::time::{Instant, timeout_at};
use tracing::Instrument;

pub(crate) use self::server::Server;
use crate::postgres::TARGET_SECONDS_MAX;
use crate::{CredentialTarget, DatabaseError, Login, Verification, password_text};

/// Rotation target for MySQL and MariaDB.
pub(crate) struct MySqlTarget {
    ca_certificates: Vec<CertificateDer<'static>>,
}

impl MySqlTarget {
    pub(crate) fn new(ca_certificates: Vec<CertificateDer<'static>>) -> MySqlTarget {
        MySqlTarget { ca_certificates }
    }

    fn server<'a>(&'a self, target: &'a Target) -> Result<Server<'a>, DatabaseError> {
        if target.ssl_mode == SslMode::VerifyFull && self.ca_certificates.is_empty() {
            let reason =
                "sslmode verify-full requires a CA file for rotation targets, but none is configured";
            return Err(DatabaseError::new(RotationFault::Tls, reason));
        }
        let deadline = Instant::now() + Duration::from_secs(TARGET_SECONDS_MAX);
        Ok(Server { target, ca_certificates: &self.ca_certificates, tls_server_name: None, deadline })
    }
}

#[async_trait]
impl CredentialTarget for MySqlTarget {
    async fn apply(
        &self,
        target: &Target,
        login: &Login,
        role: &DatabaseIdentifier,
        new_password: &Plaintext,
    ) -> Result<(), DatabaseError> {
        let (server, new_password) = (self.server(target)?, password_text(new_password)?);
        with_timeout(server.deadline, async {
            let mut session = server.primary(login).await?;
            let changed = password::set(&mut session, login, role, new_password).await;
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
        let server = self.server(target)?;
        with_timeout(server.deadline, server.verify(role, password_text(password)?)).await
    }
}

async fn with_timeout<T>(
    deadline: Instant,
    work: impl Future<Output = Result<T, DatabaseError>>,
) -> Result<T, DatabaseError> {
    let result = timeout_at(deadline, work).instrument(tracing::debug_span!("database")).await;
    result.unwrap_or_else(|_| Err(DatabaseError::timed_out(TARGET_SECONDS_MAX)))
}
