//! The implementation of [`Accounts`] for real servers, with limits on time and concurrent connections.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::{DatabaseHost, DatabaseIdentifier};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::Plaintext;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};
use tracing::Instrument;

use super::{Accounts, CALL_SECONDS_MAX, Connection, Dialect, Statements};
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
    Revoke,
}

/// The arguments of one change.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub(crate) connection: &'a Connection,
    pub(crate) statements: &'a Statements,
    pub(crate) username: &'a DatabaseIdentifier,
    /// No statement may take effect after this.
    pub(crate) deadline: Instant,
}

/// Manages accounts in PostgreSQL, MySQL and MariaDB. A node needs exactly one, because it holds the connection limits.
pub struct DatabaseServers {
    entropy: Arc<dyn Entropy>,
    queues: Mutex<HashMap<QueueKey, Weak<Semaphore>>>,
}

type QueueKey = (Vec<DatabaseHost>, Queue);

impl DatabaseServers {
    #[must_use]
    pub fn new(entropy: Arc<dyn Entropy>) -> DatabaseServers {
        DatabaseServers { entropy, queues: Mutex::default() }
    }

    /// Keeps an entry only while a call uses it.
    fn semaphore(&self, key: QueueKey) -> Arc<Semaphore> {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        queues.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let semaphore = Arc::new(Semaphore::new(CALLS_MAX));
            queues.retain(|_, other| other.strong_count() > 0);
            queues.insert(key, Arc::downgrade(&semaphore));
            semaphore
        })
    }

    /// Waits for a turn, then runs `work`, which receives the deadline of the whole call.
    async fn limited<T, F>(
        &self,
        connection: &Connection,
        queue: Queue,
        work: impl FnOnce(Instant) -> F,
    ) -> Result<T, DatabaseError>
    where
        F: Future<Output = Result<T, DatabaseError>>,
    {
        let deadline = Instant::now() + Duration::from_secs(CALL_SECONDS_MAX);
        let semaphore = self.semaphore((connection.hosts().to_vec(), queue));
        let Ok(Ok(_permit)) = timeout(Duration::from_secs(QUEUE_SECONDS_MAX), semaphore.acquire()).await
        else {
            return Err(DatabaseError::new(
                RotationFault::TimedOut,
                "too many requests are waiting for this database; try again",
            ));
        };
        let result = timeout_at(deadline, work(deadline)).instrument(tracing::debug_span!("database")).await;
        result.unwrap_or_else(|_| Err(DatabaseError::timed_out(CALL_SECONDS_MAX)))
    }

    async fn change(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
        change: Change<'_>,
    ) -> Result<(), DatabaseError> {
        let queue = if matches!(change, Change::Revoke) { Queue::Revocations } else { Queue::Requests };
        if *username == connection.login().username && !matches!(change, Change::SetPassword { .. }) {
            let reason = "the username is that of the connection's own account";
            return Err(DatabaseError::new(RotationFault::Refused, reason));
        }
        let work = |deadline| -> BoxFuture<'_, Result<(), DatabaseError>> {
            let call = Call { connection, statements, username, deadline };
            match connection.dialect() {
                Dialect::Postgres => Box::pin(postgres::accounts::change(call, change, &*self.entropy)),
                Dialect::MySql => Box::pin(mysql::accounts::change(call, change)),
            }
        };
        self.limited(connection, queue, work).await
    }
}

#[async_trait]
impl Accounts for DatabaseServers {
    async fn verify_connection(&self, connection: &Connection) -> Result<(), DatabaseError> {
        let work = |deadline| async move {
            match connection.dialect() {
                Dialect::Postgres => postgres::accounts::verify_connection(connection).await,
                Dialect::MySql => mysql::accounts::verify_connection(connection, deadline).await,
            }
        };
        self.limited(connection, Queue::Requests, work).await
    }

    async fn create(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
        password: &Plaintext,
        expires_at: Timestamp,
    ) -> Result<(), DatabaseError> {
        if statements.is_empty() {
            return Err(DatabaseError::new(RotationFault::Refused, "the role has no creation statements"));
        }
        let change = Change::Create { password: crate::password_text(password)?, expires_at };
        self.change(connection, statements, username, change).await
    }

    async fn extend(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
        expires_at: Timestamp,
    ) -> Result<(), DatabaseError> {
        // MySQL accounts have no expiry time.
        if statements.is_empty() && connection.dialect() == Dialect::MySql {
            return Ok(());
        }
        self.change(connection, statements, username, Change::Extend { expires_at }).await
    }

    async fn set_password(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
        password: &Plaintext,
    ) -> Result<(), DatabaseError> {
        let change = Change::SetPassword { password: crate::password_text(password)? };
        self.change(connection, statements, username, change).await
    }

    async fn verify_password(
        &self,
        connection: &Connection,
        username: &DatabaseIdentifier,
        password: &Plaintext,
    ) -> Result<Verification, DatabaseError> {
        let password = crate::password_text(password)?;
        let work = |deadline| async move {
            match connection.dialect() {
                Dialect::Postgres => {
                    postgres::accounts::verify_password(connection, username, password).await
                }
                Dialect::MySql => mysql::Server::of(connection, deadline).verify(username, password).await,
            }
        };
        self.limited(connection, Queue::Requests, work).await
    }

    async fn revoke(
        &self,
        connection: &Connection,
        statements: &Statements,
        username: &DatabaseIdentifier,
    ) -> Result<(), DatabaseError> {
        self.change(connection, statements, username, Change::Revoke).await
    }
}
