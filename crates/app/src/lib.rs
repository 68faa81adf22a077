//! The vault's use cases, shared by all frontends: authorization, encryption, state changes and background workers.
//!
//! Start with `secrets.rs`, then read `state/replica.rs`, which handles every state change, and
//! `access/authentication.rs`.

pub mod access;
pub mod engines;
pub mod error;
mod failpoint;
pub mod keys;
pub mod limits;
pub mod notifications;
pub mod operations;
pub mod ports;
pub mod problems;
pub mod projects;
pub mod secrets;
pub mod state;
pub mod worker;
