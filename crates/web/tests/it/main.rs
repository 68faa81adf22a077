//! Accessibility, escaping and markup tests for every page of the web UI.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

mod browser;
mod escaping;
mod markup;
#[path = "../samples/mod.rs"]
mod samples;
