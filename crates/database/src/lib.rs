//! The database secrets engine: dynamic and static credentials for PostgreSQL, MySQL and MariaDB.
//!
//! The engine decides what is stored and when. All SQL is behind the [`Accounts`] port. Two rules keep the stored state
//! ahead of the database: a lease is committed before its account is created, and a password is committed before it is
//! sent.

mod account_uses;
mod calls;
mod check;
mod connection;
mod dynamic;
mod input;
mod outside;
mod password;
mod role;
mod rotation;
mod routes;
mod schedule;
mod static_role;
mod store;
mod time;
mod username;

use std::sync::Arc;

use futures::future::BoxFuture;
use hyperion_vault_core::target::DatabaseAccount;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_database_schema::{DESCRIPTION, ROUTES};
use hyperion_vault_engine::{
    AccountUse, Engine, EngineError, Exposure, Host, Lease, LeaseLimits, Outside, OutsideService, Request,
    Resource, Response, Route, Table,
};
use hyperion_vault_sql::accounts::Accounts;

pub struct Database {
    accounts: Outside<dyn Accounts>,
}

impl Database {
    #[must_use]
    pub fn new(accounts: Arc<dyn Accounts>) -> Database {
        Database { accounts: Outside::new(accounts) }
    }

    fn context<'a>(&'a self, host: &'a dyn Host) -> Context<'a> {
        Context { host, outside: &self.accounts }
    }
}

/// The ports of an operation that contacts a database.
#[derive(Clone, Copy)]
struct Context<'a> {
    host: &'a dyn Host,
    outside: &'a Outside<dyn Accounts>,
}

impl<'a> Context<'a> {
    /// Fails while the vault is paused as a copy.
    fn accounts(self) -> Result<&'a dyn Accounts, EngineError> {
        self.outside.open(self.host)
    }
}

impl Engine for Database {
    fn kind(&self) -> &'static str {
        "database"
    }

    fn description(&self) -> (&'static str, &'static str) {
        DESCRIPTION
    }

    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn tables(&self) -> &'static [Table] {
        store::TABLES
    }

    fn handle<'a>(
        &'a self,
        host: &'a dyn Host,
        request: &'a Request<'_>,
    ) -> BoxFuture<'a, Result<Response, EngineError>> {
        Box::pin(async move { routes::dispatch(self.context(host), request).await })
    }

    fn handle_deadline<'a>(
        &'a self,
        host: &'a dyn Host,
        table: &'a Table,
        key: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            if *table == store::CONNECTIONS {
                connection::root::handle_deadline(self.context(host), key).await
            } else if *table == store::STATIC_ROLES {
                static_role::password::handle_deadline(self.context(host), key).await
            } else {
                Err(EngineError::Internal(format!("table {} has no deadlines", table.name)))
            }
        })
    }

    fn postponing_tables(&self) -> &'static [Table] {
        &[store::CONNECTIONS, store::STATIC_ROLES]
    }

    fn due_since(&self, host: &dyn Host, table: &Table, key: &str) -> Result<Option<Timestamp>, EngineError> {
        if *table == store::CONNECTIONS {
            rotation::due_since::<connection::Config>(host, key)
        } else {
            rotation::due_since::<static_role::StaticRole>(host, key)
        }
    }

    fn correct_deadline<'a>(
        &'a self,
        host: &'a dyn Host,
        table: &'a Table,
        key: &'a str,
    ) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move {
            if *table == store::CONNECTIONS {
                rotation::correct_dates::<connection::Config>(host, key).await
            } else {
                rotation::correct_dates::<static_role::StaticRole>(host, key).await
            }
        })
    }

    fn exposure(
        &self,
        host: &dyn Host,
        resource: &Resource,
        name: &str,
        seen_at: Timestamp,
    ) -> Result<Exposure, EngineError> {
        match *resource.table == store::CONNECTIONS {
            true => rotation::exposure::<connection::Config>(host, name, seen_at),
            false => rotation::exposure::<static_role::StaticRole>(host, name, seen_at),
        }
    }

    fn outside_service(&self) -> Option<&dyn OutsideService> {
        Some(self)
    }

    fn uses_accounts(&self) -> bool {
        true
    }

    fn account_uses(
        &self,
        host: &dyn Host,
        account: &DatabaseAccount,
    ) -> Result<Vec<AccountUse>, EngineError> {
        account_uses::in_mount(host, account)
    }

    fn password_policy_uses(&self, host: &dyn Host) -> Result<Vec<(String, String)>, EngineError> {
        connection::password_policies(host)
    }

    fn lease_username(&self, lease: &Lease) -> Option<String> {
        dynamic::lease_username(lease)
    }

    fn renewal_limits(&self, host: &dyn Host, lease: &Lease) -> Result<Option<LeaseLimits>, EngineError> {
        dynamic::renewal_limits(host, lease).map(Some)
    }

    fn renew<'a>(&'a self, host: &'a dyn Host, lease: &'a Lease) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move { dynamic::renew(self.context(host), lease).await })
    }

    fn revoke<'a>(&'a self, host: &'a dyn Host, lease: &'a Lease) -> BoxFuture<'a, Result<(), EngineError>> {
        Box::pin(async move { dynamic::revoke(self.context(host), lease).await.map(drop) })
    }
}
