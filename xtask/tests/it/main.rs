//! Installation tests for the output of `cargo xtask package`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

mod chart;
mod deb;
mod fixture;
mod image;
mod oldest_system;
mod sbom;
mod tarball;
