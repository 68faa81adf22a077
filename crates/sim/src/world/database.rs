//! A database server behind the database engine's port. It checks logins, and can be down, slow or lose its replies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::Plaintext;
use hyperion_vault_sql::accounts::{
    Accounts, CALL_SECONDS_MAX, Connection, Inspection, LogSetting, OpenSession, Passwords, Statements,
};
use hyperion_vault_sql::{DatabaseError, Verification};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::process::Process;

/// The accounts that exist before a run. Both start with [`INITIAL_PASSWORD`].
pub(crate) const ROOT_ACCOUNT: &str = "vault";
pub(crate) const STATIC_ACCOUNT: &str = "batch";
pub(crate) const INITIAL_PASSWORD: &str = "initial";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DatabaseFault {
    Outage,
    /// Statements take effect, but the caller gets an error.
    LostReplies,
    /// Statements wait, as for a lock. Their caller may lose its connection meanwhile.
    Delay,
}

/// The password of each account.
type Catalog = BTreeMap<String, Vec<u8>>;

pub(crate) struct DatabaseServer {
    /// Runs the statements, so that they outlive the node that sent them.
    process: Arc<Process>,
    accounts: Arc<Mutex<Catalog>>,
    running: Arc<AtomicUsize>,
    fault: Mutex<Option<(DatabaseFault, Instant)>>,
}

impl DatabaseServer {
    pub(crate) fn new(process: &Arc<Process>) -> Arc<DatabaseServer> {
        let accounts = [ROOT_ACCOUNT, STATIC_ACCOUNT].map(|name| (name.to_owned(), INITIAL_PASSWORD.into()));
        Arc::new(DatabaseServer {
            process: Arc::clone(process),
            accounts: Arc::new(Mutex::new(accounts.into())),
            running: Arc::default(),
            fault: Mutex::default(),
        })
    }

    pub(crate) fn inject(&self, fault: DatabaseFault, duration: Duration) {
        *self.fault.lock() = Some((fault, Instant::now() + duration));
    }

    pub(crate) fn accepts(&self, account: &str, password: &str) -> bool {
        self.accounts.lock().get(account).is_some_and(|stored| stored == password.as_bytes())
    }

    /// Returns the accounts that were created during the run and still exist.
    pub(crate) fn dynamic_accounts(&self) -> Vec<String> {
        let is_dynamic = |name: &&String| ![ROOT_ACCOUNT, STATIC_ACCOUNT].contains(&name.as_str());
        self.accounts.lock().keys().filter(is_dynamic).cloned().collect()
    }

    /// Whether every statement has taken effect or failed.
    pub(crate) fn is_idle(&self) -> bool {
        self.running.load(Ordering::Relaxed) == 0
    }

    /// Takes the time of a login, and returns the fault that affects the session.
    async fn connect(&self) -> Result<Option<DatabaseFault>, DatabaseError> {
        sleep(self.process.world.random.millis(1..10)).await;
        match self.fault.lock().filter(|(_, until)| Instant::now() < *until) {
            Some((DatabaseFault::Outage, _)) => Err(error(RotationFault::Unreachable)),
            active => Ok(active.map(|(fault, _)| fault)),
        }
    }

    /// Logs in and runs `statement`, which returns whether it found its account.
    async fn execute(
        &self,
        kind: &'static str,
        connection: &Connection,
        statement: impl FnOnce(&mut Catalog) -> bool + Send + 'static,
    ) -> Result<(), DatabaseError> {
        let fault = self.connect().await?;
        let login = connection.login();
        let random = &self.process.world.random;
        if !self.has_password(&login.username, &login.password) {
            return Err(error(RotationFault::LoginRefused));
        }
        let is_delayed = fault == Some(DatabaseFault::Delay);
        let delay_ms_max =
            if is_delayed { random.pick(&[1_000, (CALL_SECONDS_MAX - 1) * 1_000]) } else { 30 };
        let delay = random.millis(1..delay_ms_max);
        let reset_after = if is_delayed && random.percent(30) { delay / 4 } else { Duration::MAX };
        let accounts = Arc::clone(&self.accounts);
        let running = Arc::clone(&self.running);
        let world = Arc::clone(&self.process.world);
        running.fetch_add(1, Ordering::Relaxed);
        let result = self.process.run(async move {
            sleep(delay).await;
            let is_found = statement(&mut accounts.lock());
            world.trace.event(&format!("database: {kind}"), format_args!("after {delay:?}"));
            running.fetch_sub(1, Ordering::Relaxed);
            sleep(world.random.millis(1..30)).await;
            is_found
        });
        match timeout(reset_after, result).await {
            _ if fault == Some(DatabaseFault::LostReplies) => Err(error(RotationFault::TimedOut)),
            Ok(Some(true)) => Ok(()),
            Ok(Some(false)) => Err(error(RotationFault::NoSuchRole)),
            Ok(None) | Err(_) => Err(error(RotationFault::Unreachable)),
        }
    }

    fn has_password(&self, account: &DatabaseIdentifier, password: &Plaintext) -> bool {
        self.accounts.lock().get(account.as_str()).is_some_and(|stored| stored == password.expose())
    }
}

impl Passwords for DatabaseServer {
    fn set_password<'a>(
        &'a self,
        connection: &'a Connection,
        _: &'a Statements,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Result<(), DatabaseError>> {
        Box::pin(async move {
            let name = username.as_str().to_owned();
            let password = password.expose().to_vec();
            let change =
                move |accounts: &mut Catalog| accounts.get_mut(&name).map(|old| *old = password).is_some();
            self.execute("password set", connection, change).await
        })
    }

    fn verify_password<'a>(
        &'a self,
        _: &'a Connection,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Result<Verification, DatabaseError>> {
        Box::pin(async move {
            self.connect().await?;
            Ok(if self.has_password(username, password) {
                Verification::Accepted
            } else {
                Verification::Refused
            })
        })
    }

    fn inspect<'a>(
        &'a self,
        connection: &'a Connection,
        username: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Result<Inspection, DatabaseError>> {
        Box::pin(async move {
            self.verify_connection(connection).await?;
            Ok(Inspection {
                exists: Some(self.accounts.lock().contains_key(username.as_str())),
                ..Inspection::default()
            })
        })
    }
}

impl Accounts for DatabaseServer {
    fn verify_connection<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<(), DatabaseError>> {
        Box::pin(async move { self.execute("connection verified", connection, |_| true).await })
    }

    fn log_settings<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<Vec<LogSetting>, DatabaseError>> {
        Box::pin(
            async move { self.execute("log settings read", connection, |_| true).await.map(|()| Vec::new()) },
        )
    }

    fn create<'a>(
        &'a self,
        connection: &'a Connection,
        _: &'a Statements,
        username: &'a DatabaseIdentifier,
        password: &'a Plaintext,
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<String>, DatabaseError>> {
        Box::pin(async move {
            let name = username.as_str().to_owned();
            let password = password.expose().to_vec();
            self.execute("account created", connection, |accounts| accounts.insert(name, password).is_none())
                .await
                .map(|()| Vec::new())
        })
    }

    fn extend<'a>(
        &'a self,
        connection: &'a Connection,
        _: &'a Statements,
        username: &'a DatabaseIdentifier,
        _: Timestamp,
    ) -> BoxFuture<'a, Result<(), DatabaseError>> {
        Box::pin(async move {
            let name = username.as_str().to_owned();
            self.execute("account extended", connection, move |accounts| accounts.contains_key(&name)).await
        })
    }

    fn open_session<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<Box<dyn OpenSession>, DatabaseError>> {
        Box::pin(async move {
            self.verify_connection(connection).await?;
            let session = Session {
                accounts: Arc::clone(&self.accounts),
                username: connection.login().username.clone(),
            };
            Ok(Box::new(session) as Box<dyn OpenSession>)
        })
    }

    fn revoke<'a>(
        &'a self,
        connection: &'a Connection,
        _: &'a Statements,
        username: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Result<Vec<String>, DatabaseError>> {
        Box::pin(async move {
            let name = username.as_str().to_owned();
            let drop_if_exists = move |accounts: &mut Catalog| {
                accounts.remove(&name);
                true
            };
            self.execute("account revoked", connection, drop_if_exists).await.map(|()| Vec::new())
        })
    }
}

fn error(fault: RotationFault) -> DatabaseError {
    DatabaseError::new(fault, "simulated")
}

/// Ends when its account is revoked.
struct Session {
    accounts: Arc<Mutex<Catalog>>,
    username: DatabaseIdentifier,
}

impl OpenSession for Session {
    fn is_open(&mut self) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.accounts.lock().contains_key(self.username.as_str()) })
    }
}
