//! The HTTP API of HashiCorp Vault and OpenBao, built on the same use cases as the native API.
//!
//! [`route`] maps a request to an operation, and [`operation`] maps that to its handler. [`fields`] parses request bodies,
//! and [`envelope`] serializes responses.

mod audit_devices;
mod auth;
mod auth_moves;
mod autopilot;
mod body_format;
mod ca_listener;
mod capabilities;
mod constraints;
mod engines;
pub mod envelope;
mod error;
mod fallback;
mod form;
mod frontend;
mod help;
mod identity;
mod intent;
mod kv;
mod leases;
mod metrics;
mod mfa;
mod mounts;
pub mod operation;
mod operator;
mod paging;
mod password_policies;
mod policies;
mod query;
mod quotas;
mod reply;
mod revision;
pub mod route;
mod route_match;
mod route_rule;
mod secret_mounts;
mod snapshot;
mod status;
mod token;
mod token_roles;
mod token_view;
mod tools;
mod unsupported;
mod wrapping;

pub use ca_listener::CaApi;
pub use constraints::accepts_body;
pub use engines::EngineApi;
pub use frontend::VaultApi;
use hyperion_vault_auth::{inert, unknown_fields};
pub use hyperion_vault_engine::{duration, fields};
pub use route_rule::route_rule;
