//! Tests of the build script. Those that run the executable are in `crates/end-to-end-tests`.
//!
//! Cargo builds a package's executable for its integration tests, so this binary also makes `cargo test` build ours.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

// Lets fixtures skip a test or run it alone.
#[macro_use(test)]
extern crate hyperion_vault_harness as tokio;

mod build_script;
