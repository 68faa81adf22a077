//! Envelope encryption, and the keys that the KMS wraps.
//!
//! Start with `keys/envelope.rs`, which encrypts every secret version.

pub mod branch;
pub mod envelope;
pub mod error_log;
pub mod guard;
pub mod in_use;
pub mod master_move;
pub mod recovery;
pub mod stored;
