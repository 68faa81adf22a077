//! Server configuration, startup and shutdown.
//!
//! Start with `server.rs`, which connects the components.

pub mod adapters;
pub mod auth_methods;
pub mod certificate;
pub mod config;
pub mod dev;
pub mod file_errors;
pub mod kit;
pub mod log_filter;
pub mod preflight;
pub mod private_ca;
pub mod recovery;
pub mod server;

pub use server::engines::registered as engines;
pub use server::untried;
