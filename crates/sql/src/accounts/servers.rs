//! The implementation of [`Accounts`] for real servers, with limits on time and concurrent connections.

use std::collections::HashMap;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::{DatabaseHost, DatabaseIdentifier};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::Plaintext;
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};
use tracing::Instrument;

use super::{
    Accounts, CALL_SECONDS_MAX, Connection, Dialect, Inspection, LogSetting, OpenSession, Passwords,
    Statements,
};
use crate::authorities::{self, CaFileError, Certificates};
use crate::{DatabaseError, Verification, mysql, postgres};

/// Concurrent calls per server and [`Queue`] on one node. A call has one connection per host, and a PostgreSQL
/// revocation a second one while it visits another database.
const CALLS_MAX: usize = 4;
/// Leaves enough of [`CALL_SECONDS_MAX`] to connect and run a statement.
const QUEUE_SECONDS_MAX: u64 = 7;

/// Revocations have their own queue, so that neither a backlog of them nor a flood of requests blocks the other.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Queue {
    Requests,
    Revocations,
}

/// A change to an account.
#[derive(Clone, Copy)]
pub(crate) enum Change<'a> {
    Create { password: &'a str, expires_at: Timestamp },
    Extend { expires_at: Timestamp },
    SetPassword { password: &'a str },
}

/// How to reach a server during one call.
#[derive(Clone, Copy)]
pub(crate) struct Endpoint<'a> {
    pub(crate) connection: &'a Connection,
    pub(crate) ca_certificates: &'a [CertificateDer<'static>],
    /// No statement may take effect after this.
    pub(crate) deadline: Instant,
}

/// The arguments of one change.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) endpoint: Endpoint<'a>,
    pub(crate) statements: &'a Statements,
    pub(crate) username: &'a DatabaseIdentifier,
}

/// One of the limited number of calls that may run.
struct Turn<'a> {
    connection: &'a Connection,
    ca_certificates: Certificates,
    deadline: Instant,
    _permit: OwnedSemaphorePermit,
}

impl Turn<'_> {
    fn endpoint(&self) -> Endpoint<'_> {
        Endpoint {
            connection: self.connection,
            ca_certificates: &self.ca_certificates,
            deadline: self.deadline,
        }
    }

    /// Runs the work of the connection's dialect until the deadline.
    async fn run<T>(&self, postgres: Work<'_, T>, mysql: Work<'_, T>) -> Result<T, DatabaseError> {
        let work = if self.connection.dialect() == Dialect::Postgres { postgres } else { mysql };
        let result = timeout_at(self.deadline, work).instrument(tracing::debug_span!("database")).await;
        result.unwrap_or_else(|_| Err(DatabaseError::timed_out(CALL_SECONDS_MAX)))
    }
}

type Work<'a, T> = BoxFuture<'a, Result<T, DatabaseError>>;

/// Manages accounts in PostgreSQL, MySQL and MariaDB. Each instance has its own connection limits.
#[derive(Default)]
pub struct DatabaseServers {
    target_authorities: Option<Certificates>,
    queues: Mutex<HashMap<QueueKey, Weak<Semaphore>>>,
}

type QueueKey = (Vec<DatabaseHost>, Queue);

impl DatabaseServers {
    /// Reads the CA certificates of rotation targets whose `sslmode` is `verify-ca` or `verify-full`.
    pub fn with_target_ca_file(self, path: Option<&Path>) -> Result<DatabaseServers, CaFileError> {
        Ok(DatabaseServers { target_authorities: path.map(authorities::read).transpose()?, ..self })
    }

    /// Keeps an entry only while a call uses it.
    fn semaphore(&self, key: QueueKey) -> Arc<Semaphore> {
        let mut queues = self.queues.lock();
        queues.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let semaphore = Arc::new(Semaphore::new(CALLS_MAX));
            queues.retain(|_, other| other.strong_count() > 0);
            queues.insert(key, Arc::downgrade(&semaphore));
            semaphore
        })
    }

    async fn turn<'a>(&self, connection: &'a Connection, queue: Queue) -> Result<Turn<'a>, DatabaseError> {
        let deadline = Instant::now() + Duration::from_secs(CALL_SECONDS_MAX);
        if connection.hosts().is_empty() {
            return Err(DatabaseError::new(
                RotationFault::Internal,
                "the stored target failed authentication; set it again",
            ));
        }
        let semaphore = self.semaphore((connection.hosts().to_vec(), queue));
        let Ok(Ok(permit)) = timeout(Duration::from_secs(QUEUE_SECONDS_MAX), semaphore.acquire_owned()).await
        else {
            return Err(DatabaseError::new(
                RotationFault::TimedOut,
                "too many requests are waiting for this database; try again",
            ));
        };
        let ca_certificates =
            connection.authorities.load(connection.target.ssl_mode, self.target_authorities.as_ref())?;
        Ok(Turn { connection, ca_certificates, deadline, _permit: permit })
    }

    async fn change(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
        change: Change<'_>,
    ) -> Result<Vec<String>, DatabaseError> {
        let turn = self.turn(connection, Queue::Requests).await.map_err(DatabaseError::rolled_back)?;
        let call = Call { endpoint: turn.endpoint(), statements, username };
        turn.run(
            postgres::accounts::change(call, change).boxed(),
            mysql::accounts::change(call, change).boxed(),
        )
        .await
    }
}

fn refuse_own_account(connection: &Connection, username: &DatabaseIdentifier) -> Result<(), DatabaseError> {
    let reason = "the username is that of the connection's own account";
    if connection.logs_in_as(username) {
        Err(DatabaseError::new(RotationFault::Refused, reason))
    } else {
        Ok(())
    }
}

impl Passwords for DatabaseServers {
    fn set_password<'a>(
        &'a self,
        connection: &'a Connection,
        statements: &'a Statements,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Result<(), DatabaseError>> {
        Box::pin(async move {
            let change = Change::SetPassword { password: crate::password_text(password)? };
            self.change(connection, statements, username, change).await.map(drop)
        })
    }

    fn verify_password<'a>(
        &'a self,
        connection: &'a Connection,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Result<Verification, DatabaseError>> {
        Box::pin(async move {
            let password = crate::password_text(password)?;
            let turn = self.turn(connection, Queue::Requests).await?;
            turn.run(
                postgres::accounts::verify_password(turn.endpoint(), username, password).boxed(),
                mysql::verify_password(turn.endpoint(), username, password).boxed(),
            )
            .await
        })
    }

    fn probe_password<'a>(
        &'a self,
        connection: &'a Connection,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Result<Verification, DatabaseError>> {
        Box::pin(async move {
            let password = crate::password_text(password)?;
            let turn = self.turn(connection, Queue::Requests).await?;
            turn.run(
                postgres::accounts::verify_password(turn.endpoint(), username, password).boxed(),
                mysql::probe_password(turn.endpoint(), username, password).boxed(),
            )
            .await
        })
    }

    fn inspect<'a>(
        &'a self,
        connection: &'a Connection,
        username: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Result<Inspection, DatabaseError>> {
        Box::pin(async move {
            let turn = self.turn(connection, Queue::Requests).await?;
            turn.run(
                postgres::inspect(turn.endpoint(), username).boxed(),
                mysql::inspect(turn.endpoint(), username).boxed(),
            )
            .await
        })
    }

    fn check_settled<'a>(
        &'a self,
        connection: &'a Connection,
        username: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Result<(), DatabaseError>> {
        Box::pin(async move {
            let turn = self.turn(connection, Queue::Requests).await?;
            turn.run(
                postgres::check_settled(turn.endpoint(), username).boxed(),
                mysql::accounts::verify_connection(turn.endpoint()).boxed(),
            )
            .await
        })
    }
}

impl Accounts for DatabaseServers {
    fn verify_connection<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<(), DatabaseError>> {
        Box::pin(async move {
            let turn = self.turn(connection, Queue::Requests).await?;
            turn.run(
                postgres::accounts::verify_connection(turn.endpoint()).boxed(),
                mysql::accounts::verify_connection(turn.endpoint()).boxed(),
            )
            .await
        })
    }

    fn log_settings<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<Vec<LogSetting>, DatabaseError>> {
        Box::pin(async move {
            let turn = self.turn(connection, Queue::Requests).await?;
            turn.run(postgres::log_settings(turn.endpoint()).boxed(), async { Ok(Vec::new()) }.boxed()).await
        })
    }

    fn create<'a>(
        &'a self,
        connection: &'a Connection,
        statements: &'a Statements,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
        expires_at: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<String>, DatabaseError>> {
        Box::pin(async move {
            if statements.is_empty() {
                return Err(DatabaseError::new(
                    RotationFault::Refused,
                    "the role has no creation statements",
                ));
            }
            refuse_own_account(connection, username)?;
            let change = Change::Create { password: crate::password_text(password)?, expires_at };
            self.change(connection, statements, username, change).await
        })
    }

    fn extend<'a>(
        &'a self,
        connection: &'a Connection,
        statements: &'a Statements,
        username: &'a DatabaseIdentifier,
        expires_at: Timestamp,
    ) -> BoxFuture<'a, Result<(), DatabaseError>> {
        Box::pin(async move {
            // MySQL accounts have no expiry time.
            if statements.is_empty() && connection.dialect() == Dialect::MySql {
                return Ok(());
            }
            refuse_own_account(connection, username)?;
            self.change(connection, statements, username, Change::Extend { expires_at }).await.map(drop)
        })
    }

    fn open_session<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<Box<dyn OpenSession>, DatabaseError>> {
        Box::pin(async move {
            let turn = self.turn(connection, Queue::Requests).await?;
            turn.run(
                postgres::accounts::open_session(turn.endpoint()).boxed(),
                mysql::accounts::open_session(turn.endpoint()).boxed(),
            )
            .await
        })
    }

    fn revoke<'a>(
        &'a self,
        connection: &'a Connection,
        statements: &'a Statements,
        username: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Result<Vec<String>, DatabaseError>> {
        Box::pin(async move {
            refuse_own_account(connection, username)?;
            let turn = self.turn(connection, Queue::Revocations).await?;
            let call = Call { endpoint: turn.endpoint(), statements, username };
            let warnings = turn.run(postgres::revoke(call).boxed(), mysql::revoke(call).boxed()).await?;
            for warning in &warnings {
                tracing::warn!(username = username.as_str(), "revoked an account, but {warning}");
            }
            Ok(warnings)
        })
    }
}
