//! Integration tests for the database adapters, using real PostgreSQL and MariaDB servers.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

// Lets fixtures skip a test or run it alone.
#[macro_use(test)]
extern crate hyperion_vault_harness as tokio;

mod accounts;
mod failover;
mod fixture;
mod late_changes;
mod mysql_accounts;
mod passwords;
mod pgbouncer;
mod pooled;
mod postgres_accounts;
mod server_log;
mod tls;
mod tls_proxy;
