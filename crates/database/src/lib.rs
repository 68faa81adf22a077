//! The database secrets engine: dynamic and static credentials for PostgreSQL, MySQL and MariaDB.
//!
//! The engine decides what is stored and when. All SQL is behind the [`Accounts`] port. Two rules keep the stored state
//! ahead of the database: a lease is committed before its account is created, and a password is committed before it is
//! sent.

mod connection;
mod dynamic;
mod input;
mod logins;
mod role;
mod rotation;
mod routes;
mod schedule;
mod secret_text;
mod static_role;
mod store;
mod time;
mod username;

use std::sync::Arc;

use async_trait::async_trait;
use hyperion_vault_engine::{Engine, EngineError, Host, Lease, LeaseLimits, Request, Response, Route, Table};
use hyperion_vault_sql::accounts::Accounts;

pub struct Database {
    accounts: Arc<dyn Accounts>,
}

impl Database {
    #[must_use]
    pub fn new(accounts: Arc<dyn Accounts>) -> Database {
        Database { accounts }
    }

    fn context<'a>(&'a self, host: &'a dyn Host) -> Context<'a> {
        Context { host, accounts: &*self.accounts }
    }
}

/// The ports of an operation that contacts a database.
#[derive(Clone, Copy)]
struct Context<'a> {
    host: &'a dyn Host,
    accounts: &'a dyn Accounts,
}

#[async_trait]
impl Engine for Database {
    fn kind(&self) -> &'static str {
        "database"
    }

    fn routes(&self) -> &'static [Route] {
        routes::ROUTES
    }

    fn tables(&self) -> &'static [Table] {
        store::TABLES
    }

    async fn handle(&self, host: &dyn Host, request: &Request<'_>) -> Result<Response, EngineError> {
        routes::dispatch(self.context(host), request).await
    }

    async fn handle_deadline(&self, host: &dyn Host, table: &Table, key: &str) -> Result<(), EngineError> {
        if *table == store::CONNECTIONS {
            connection::root::handle_deadline(self.context(host), key).await
        } else if *table == store::STATIC_ROLES {
            static_role::password::handle_deadline(self.context(host), key).await
        } else {
            Err(EngineError::Internal(format!("table {} has no deadlines", table.name)))
        }
    }

    fn renewal_limits(&self, host: &dyn Host, lease: &Lease) -> Result<Option<LeaseLimits>, EngineError> {
        dynamic::renewal_limits(host, lease).map(Some)
    }

    async fn renew(&self, host: &dyn Host, lease: &Lease) -> Result<(), EngineError> {
        dynamic::renew(self.context(host), lease).await
    }

    async fn revoke(&self, host: &dyn Host, lease: &Lease) -> Result<(), EngineError> {
        dynamic::revoke(self.context(host), lease).await
    }
}
