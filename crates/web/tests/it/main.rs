//! Accessibility, escaping and markup tests for every page of the web UI.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

// Lets fixtures skip a test or run it alone.
#[macro_use(test)]
extern crate hyperion_vault_harness as tokio;

mod browser;
mod escaping;
mod markup;
#[path = "../samples/mod.rs"]
mod samples;
mod whitespace;
