//! An engine whose database calls can be interrupted, and the servers that it manages.

use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_crypto::Plaintext;
use hyperion_vault_database::Database;
use hyperion_vault_engine::memory::MemoryHost;
use hyperion_vault_engine::{EngineError, Response, Verb};
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_fixtures::postgres_server;
use hyperion_vault_sql::accounts::{
    Accounts, Connection, DatabaseServers, Inspection, LogSetting, OpenSession, Passwords, Statements,
};
use hyperion_vault_sql::{DatabaseError, Verification};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::{Barrier, Notify};

/// 2096-10-02T07:06:40Z. The database checks expirations against the real time, so they must be in the future.
const START: Timestamp = Timestamp::from_unix_ms(4_000_000_000_000);
pub(crate) const ADMIN_PASSWORD: &str = "initial p@ss/word";
pub(crate) const CREATE: &str =
    r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'"#;

/// What happens to the next change.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Fault {
    CrashBefore,
    CrashAfter,
    LostResponse,
}

pub(crate) struct Fixture {
    pub(crate) host: MemoryHost,
    pub(crate) engine: Database,
    servers: Arc<FaultyServers>,
}

impl Fixture {
    pub(crate) fn new() -> Fixture {
        let entropy = Arc::new(TestEntropy);
        let real = DatabaseServers::default();
        let servers = Arc::new(FaultyServers {
            real,
            fault: Mutex::new(None),
            crashed: Notify::new(),
            login_gates: Mutex::default(),
        });
        Fixture { host: MemoryHost::new(entropy, START), engine: Database::new(servers.clone()), servers }
    }

    /// Starts PostgreSQL with the account `app`, and the connection `db` with an account that is not a superuser.
    pub(crate) async fn with_postgres() -> (Fixture, postgres_server::Server) {
        let (fixture, server) = (Fixture::new(), postgres_server::Server::start());
        server.sql(&format!(
            "CREATE ROLE vault LOGIN CREATEROLE PASSWORD '{ADMIN_PASSWORD}'; CREATE ROLE app LOGIN"
        ));
        fixture.write("config/db", postgres_config(&server.host())).await;
        (fixture, server)
    }

    pub(crate) async fn call(&self, verb: Verb, path: &str, body: Value) -> Result<Response, EngineError> {
        self.host.call(&self.engine, verb, path, &body.to_string()).await
    }

    pub(crate) async fn expect(&self, verb: Verb, path: &str, body: Value) -> Response {
        self.call(verb, path, body).await.unwrap_or_else(|error| panic!("{verb:?} {path}: {error}"))
    }

    pub(crate) async fn write(&self, path: &str, body: Value) {
        self.expect(Verb::Write, path, body).await;
    }

    pub(crate) async fn delete(&self, path: &str) {
        self.expect(Verb::Delete, path, Value::Null).await;
    }

    /// Returns the data, with any warnings added as `warnings`.
    pub(crate) async fn read(&self, path: &str) -> Value {
        let response = self.expect(Verb::Read, path, Value::Null).await;
        let mut data: Value = serde_json::from_slice(&response.data.unwrap()).unwrap();
        if !response.warnings.is_empty() {
            data["warnings"] = response.warnings.join("; ").into();
        }
        data
    }

    /// Reads a username and a password.
    pub(crate) async fn credentials(&self, path: &str) -> (String, String) {
        let data = self.read(path).await;
        let text = |field: &str| data[field].as_str().unwrap().to_owned();
        (text("username"), text("password"))
    }

    pub(crate) async fn expect_error(&self, verb: Verb, path: &str, body: Value, message: &str) {
        let description = format!("{verb:?} {path} {body}");
        let error =
            self.call(verb, path, body).await.err().unwrap_or_else(|| panic!("{description} succeeded"));
        assert!(error.to_string().contains(message), "{description}: {error}");
    }

    /// Makes a request that `fault` interrupts. A crash drops the request at that point.
    pub(crate) async fn interrupt(&self, fault: Fault, verb: Verb, path: &str, body: Value) {
        *self.servers.fault.lock() = Some(fault);
        tokio::select! {
            result = self.call(verb, path, body) => assert!(result.is_err()),
            () = self.servers.crashed.notified() => {}
        }
        assert_eq!(*self.servers.fault.lock(), None, "{path} changed nothing");
    }

    /// Reads `path`, and runs `interference` once the read has made `logins` test logins and is about to make another.
    pub(crate) async fn read_during(
        &self,
        path: &str,
        logins: usize,
        interference: impl Future<Output = ()>,
    ) -> Value {
        let gate = Arc::new(Barrier::new(2));
        *self.servers.login_gates.lock() = [vec![Some(Arc::clone(&gate))], vec![None; logins]].concat();
        let interfere = async {
            gate.wait().await;
            interference.await;
            gate.wait().await;
        };
        tokio::join!(self.read(path), interfere).0
    }

    pub(crate) async fn advance(&self, seconds: u64) {
        self.host.advance(&self.engine, Seconds::new(seconds)).await.unwrap();
    }

    pub(crate) async fn revoke_all(&self) {
        for lease in self.host.leases() {
            self.host.revoke(&self.engine, &lease).await.unwrap();
        }
    }
}

pub(crate) fn postgres_url(host: &str) -> String {
    format!("postgresql://{{{{username}}}}:{{{{password}}}}@{host}/postgres?sslmode=disable")
}

pub(crate) fn postgres_config(host: &str) -> Value {
    json!({
        "plugin_name": "postgresql-database-plugin",
        "connection_url": postgres_url(host),
        "username": "vault",
        "password": ADMIN_PASSWORD,
        "allowed_roles": "*",
    })
}

pub(crate) fn static_role(username: &str) -> Value {
    json!({"db_name": "db", "username": username, "rotation_period": "1h"})
}

/// Returns `base` with the fields of `changes`.
pub(crate) fn with(mut base: Value, changes: &Value) -> Value {
    base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    base
}

struct FaultyServers {
    real: DatabaseServers,
    fault: Mutex<Option<Fault>>,
    crashed: Notify,
    /// Each test login pops one entry, and waits twice at its barrier.
    login_gates: Mutex<Vec<Option<Arc<Barrier>>>>,
}

type Changed<T = ()> = Result<T, DatabaseError>;

impl FaultyServers {
    async fn change<T>(&self, change: impl Future<Output = Changed<T>>) -> Changed<T> {
        let fault = *self.fault.lock();
        let Some(fault) = fault else { return change.await };
        if fault != Fault::CrashBefore {
            // If the login is refused, the fault applies to the next try.
            change.await?;
        }
        *self.fault.lock() = None;
        if fault == Fault::LostResponse {
            return Err(DatabaseError::new(RotationFault::TimedOut, "no response"));
        }
        self.crashed.notify_one();
        std::future::pending().await
    }
}

impl Passwords for FaultyServers {
    fn set_password<'a>(
        &'a self,
        server: &'a Connection,
        sql: &'a Statements,
        name: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Changed> {
        Box::pin(async move { self.change(self.real.set_password(server, sql, name, password)).await })
    }

    fn verify_password<'a>(
        &'a self,
        server: &'a Connection,
        name: &'a DatabaseIdentifier,
        password: &'a Plaintext,
    ) -> BoxFuture<'a, Result<Verification, DatabaseError>> {
        Box::pin(async move {
            let gate = self.login_gates.lock().pop().flatten();
            if let Some(gate) = gate {
                gate.wait().await;
                gate.wait().await;
            }
            self.real.verify_password(server, name, password).await
        })
    }

    fn inspect<'a>(
        &'a self,
        server: &'a Connection,
        name: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Changed<Inspection>> {
        self.real.inspect(server, name)
    }

    fn check_settled<'a>(
        &'a self,
        server: &'a Connection,
        name: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Changed> {
        self.real.check_settled(server, name)
    }
}

impl Accounts for FaultyServers {
    fn verify_connection<'a>(&'a self, server: &'a Connection) -> BoxFuture<'a, Changed> {
        self.real.verify_connection(server)
    }

    fn log_settings<'a>(
        &'a self,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<Vec<LogSetting>, DatabaseError>> {
        self.real.log_settings(connection)
    }

    fn create<'a>(
        &'a self,
        server: &'a Connection,
        sql: &'a Statements,
        name: &'a DatabaseIdentifier,
        password: &'a Plaintext,
        expires_at: Timestamp,
    ) -> BoxFuture<'a, Changed<Vec<String>>> {
        Box::pin(async move { self.change(self.real.create(server, sql, name, password, expires_at)).await })
    }

    fn extend<'a>(
        &'a self,
        server: &'a Connection,
        sql: &'a Statements,
        name: &'a DatabaseIdentifier,
        to: Timestamp,
    ) -> BoxFuture<'a, Changed> {
        self.real.extend(server, sql, name, to)
    }

    fn open_session<'a>(&'a self, server: &'a Connection) -> BoxFuture<'a, Changed<Box<dyn OpenSession>>> {
        self.real.open_session(server)
    }

    fn revoke<'a>(
        &'a self,
        server: &'a Connection,
        sql: &'a Statements,
        name: &'a DatabaseIdentifier,
    ) -> BoxFuture<'a, Changed<Vec<String>>> {
        self.real.revoke(server, sql, name)
    }
}
