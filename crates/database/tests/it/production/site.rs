//! A mount with one connection, and what the scenarios need from either kind of server.

use hyperion_vault_engine::{EngineError, Lease, Verb};
use hyperion_vault_fixtures::postgres_server::OpenSession;
use serde_json::{Value, json};

use crate::fixture::{ADMIN_PASSWORD, Fixture};

/// A server with the table `app.orders`, which holds the number 7.
pub(super) trait Judge {
    const PLUGIN: &str;
    /// Creates an account that may read the table.
    const READER: &str;
    /// Creates an account that may create objects in `app`.
    const MIGRATOR: &str;
    const DISABLE: &str;

    fn url(hosts: &str) -> String;
    fn address(&self) -> String;
    fn admits(&self, name: &str, password: &str) -> bool;
    fn query(&self, name: &str, password: &str, sql: &str) -> String;
    fn session(&self, account: &Account) -> OpenSession;
    fn has(&self, name: &str) -> bool;
    /// Creates an account with [`ADMIN_PASSWORD`] and no privileges, as the connection's account.
    fn add(&self, name: &str);
}

pub(super) struct Account {
    pub(super) name: String,
    pub(super) password: String,
    pub(super) lease: Lease,
}

impl Account {
    pub(super) fn works(&self, server: &impl Judge) -> bool {
        server.admits(&self.name, &self.password)
    }

    pub(super) fn query(&self, server: &impl Judge, sql: &str) -> String {
        server.query(&self.name, &self.password, sql)
    }
}

pub(super) async fn connect<S: Judge>(servers: &[&S], username: &str) -> Fixture {
    let (fixture, hosts) = (Fixture::new(), Vec::from_iter(servers.iter().map(|server| server.address())));
    let config = json!({"plugin_name": S::PLUGIN, "connection_url": S::url(&hosts.join(",")), "username": username,
        "password": ADMIN_PASSWORD, "allowed_roles": "*"});
    fixture.write("config/db", config).await;
    fixture
}

impl Fixture {
    pub(super) async fn set_role(&self, creation: &str, revocation: &str) {
        let role =
            json!({"db_name": "db", "creation_statements": creation, "revocation_statements": revocation});
        self.write("roles/reporting", role).await;
    }

    pub(super) async fn issue(&self, creation: &str, revocation: &str) -> Account {
        self.set_role(creation, revocation).await;
        let (name, password) = self.credentials("creds/reporting").await;
        Account { name, password, lease: self.host.leases().pop().unwrap() }
    }

    pub(super) async fn revoke(&self, account: &Account) -> Result<(), EngineError> {
        self.host.revoke(&self.engine, &account.lease).await
    }

    /// Expects a failure that does not hold up other leases.
    pub(super) async fn expect_unfinished(&self, account: &Account, cause: &str) {
        let result = self.revoke(account).await;
        assert!(
            matches!(&result, Err(EngineError::Unfinished(message)) if message.contains(cause)),
            "{cause}: {result:?}"
        );
    }

    pub(super) async fn expect_dropped(&self, server: &impl Judge, account: &Account) {
        self.revoke(account).await.unwrap();
        assert!(!account.works(server) && !server.has(&account.name));
    }

    /// Checks an item, and expects this verdict and a report that contains `text`.
    pub(super) async fn expect_check(&self, item: &str, body: Value, passed: bool, text: &str) -> Value {
        let response = self.expect(Verb::Write, &format!("{item}/check"), body).await;
        let report: Value = serde_json::from_slice(&response.data.unwrap()).unwrap();
        assert!(report["passed"] == passed && report.to_string().contains(text), "{text}: {report}");
        report
    }

    pub(super) async fn expect_role_check(&self, passed: bool, text: &str) -> Value {
        self.expect_check("roles/reporting", Value::Null, passed, text).await
    }
}

/// Runs scenarios in order, and names each for the output of a failed test.
macro_rules! scenarios {
    ($server:expr; $($scenario:ident),+ $(,)?) => {
        $(
            println!("{}", stringify!($scenario));
            Box::pin($scenario($server)).await;
        )+
    };
}
pub(super) use scenarios;
