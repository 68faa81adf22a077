//! The use cases of the vault, whichever API they are asked through: who may do what, how values are sealed, how the state is
//! read and changed, and what the vault does of itself.
//!
//! Start with `secrets.rs`, then `replica.rs`, the one way to change anything, and `authentication.rs`, who is let in.

pub mod audit_heads;
pub mod audit_trails;
pub mod auth_settings;
pub mod authentication;
pub mod backup;
pub mod bootstrap;
pub mod cluster;
pub mod error;
mod failpoint;
pub mod grants;
pub mod logging_keys;
pub mod logins;
pub mod mounts;
mod one_time;
pub mod policies;
pub mod ports;
pub mod readiness;
pub mod recovery;
pub mod replica;
pub mod rewrap;
pub mod roles;
pub mod sealing;
pub mod secrets;
pub mod service_tokens;
pub mod shares;
pub mod tokenless_reads;
pub mod tokens;
pub mod worker;
pub mod wrapping;
