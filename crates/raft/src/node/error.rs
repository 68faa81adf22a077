//! Startup and readiness errors.

use std::net::SocketAddr;
use std::time::Duration;

use crate::disk::DataDirError;
use crate::fault::Fault;

/// An error starting a node.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data files are unusable.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The Raft configuration is invalid.
    #[error("raft configuration: {0}")]
    Config(String),
    /// The Raft port can't be bound.
    #[error("failed to listen for other members on {address}: {reason}")]
    Listen {
        /// The listen address.
        address: SocketAddr,
        /// The underlying I/O error.
        reason: String,
    },
    /// Consensus couldn't resume from the files.
    #[error("raft: {0}")]
    Raft(String),
    /// The storage failed while starting.
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// The node did not become ready before the timeout.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not ready after {waited:?}: no leader, or committed entries are not applied yet")]
pub struct NotReadyError {
    /// The timeout.
    pub waited: Duration,
}
