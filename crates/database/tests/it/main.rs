//! Tests of the engine with an in-memory host and real database servers.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

// Lets fixtures skip a test or run it alone.
extern crate hyperion_vault_harness as tokio;

mod connections;
mod dynamic_roles;
mod fixture;
mod logging;
mod managed;
mod production;
mod recovery;
mod static_roles;
