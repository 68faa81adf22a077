//! The server: its settings, and the composition of all parts.
//!
//! Start with `server.rs`, which puts everything together.

pub mod adapters;
pub mod config;
pub mod dev;
pub mod hardening;
pub mod log_filter;
pub mod server;
