//! Integration tests for rotation targets, using real PostgreSQL servers.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

mod failover;
mod fixture;
mod late_changes;
mod passwords;
mod pgbouncer;
mod pooled;
mod server_log;
mod tls;
mod tls_proxy;
