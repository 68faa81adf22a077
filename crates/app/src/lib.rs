//! The vault's use cases, shared by all frontends: authorization, encryption, state changes and background workers.
//!
//! Start with `secrets.rs`, then read `replica.rs`, which handles every state change, and `authentication.rs`.

pub mod access_review;
pub mod audit_heads;
pub mod audit_trails;
pub mod auth_settings;
pub mod authentication;
pub mod backup;
pub mod bootstrap;
pub mod cluster;
mod derived;
pub mod engines;
pub mod error;
mod failpoint;
pub mod grants;
pub mod identity;
pub mod key_move;
pub mod key_status;
pub mod kv_mounts;
pub mod logging_keys;
pub mod logins;
pub mod memory;
pub mod mounts;
mod one_time;
pub mod people;
pub mod policies;
pub mod ports;
pub mod quotas;
pub mod readiness;
pub mod recovery;
pub mod recovery_key;
pub mod replica;
pub mod revision;
pub mod rewrap;
pub mod roles;
pub mod sealing;
pub mod secrets;
pub mod service_tokens;
pub mod setup;
pub mod shares;
pub mod tokenless_reads;
pub mod tokens;
pub mod usage;
pub mod watch;
mod weak_view;
pub mod worker;
pub mod wrapping;
