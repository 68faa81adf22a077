//! Tests of the SSH engine on an in-memory host, checked with `ssh-keygen`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

// Lets fixtures skip a test.
extern crate hyperion_vault_harness as tokio;

mod keys;
mod mount;
mod revocation;
mod roles;
