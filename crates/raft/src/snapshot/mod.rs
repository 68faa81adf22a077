//! Snapshots: point-in-time copies of the state, used to initialize members and to compact the log.
//!
//! A file is written under a temporary name, synced and durably renamed. It is fully verified before installation.

mod directory;
mod file;
mod format;
pub mod fuzzing;
mod incoming;

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod tests;

pub(crate) use directory::SnapshotDir;
pub(crate) use file::{SnapshotFile, VerifiedSnapshot};
pub(crate) use incoming::IncomingSnapshot;
