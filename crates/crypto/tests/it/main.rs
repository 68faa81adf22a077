//! Integration tests for the crypto crate.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

mod envelope;
mod exposure;
mod integrity;
mod one_time;
mod vectors;
mod wrap;
