//! The replicated state: all rows in one redb file, and in memory what has changed since they were written there.
//!
//! A dedicated thread applies the log. It lays what a batch changes over the rows, then publishes the view that all
//! readers share; from time to time a flush writes the changes to the file. Until then the log holds what a crash
//! would lose.

mod applier;
mod changes;
mod file;
mod file_rows;
mod flushes;
mod footprint;
mod health;
mod live;
mod machine;
mod pending;
mod rows;
mod verify;
mod view;
mod writer;

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod model_tests;

pub(crate) use applier::{FlushPolicy, flush_bytes_max};
pub(crate) use file::StateFile;
pub(crate) use health::StateHealth;
pub(crate) use machine::{SnapshotBuilder, StateMachine};
pub use pending::Applied;
pub(crate) use pending::{PendingProposal, PendingProposals};
pub(crate) use verify::{RowScan, StateSummary, StateVerifier};
pub use view::StateView;
pub(crate) use writer::{StateHandle, StateWriter};
