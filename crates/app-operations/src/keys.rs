//! The upkeep of the keys that the KMS wraps: rewrapping, replacing, verifying and probing them.

pub mod branch_loader;
pub mod conversion;
pub mod early;
pub mod kms_probe;
mod pace;
pub mod recovery_backfill;
pub mod replacement;
pub mod rewrap;
pub mod sample;
pub mod status;
pub mod verification;
