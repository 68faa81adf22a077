//! Tests of the TOTP engine on an in-memory host.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

// Lets fixtures skip a test.
extern crate hyperion_vault_harness as tokio;

mod codes;
mod keys;
mod mount;
