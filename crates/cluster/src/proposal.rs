//! A proposal's time limit and errors.

use std::time::Duration;

/// How long a proposal waits for a leader and its quorum.
pub const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A command was not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No leader within [`PROPOSE_TIMEOUT`]. Nothing was changed.
    #[error("no leader")]
    NoLeader,
    /// The command was not confirmed in time, or leadership changed. It may still be applied.
    #[error("not acknowledged by a quorum in time")]
    NoQuorum,
    /// The encoded command does not fit in a log entry. Nothing was changed.
    #[error("a command of {bytes} bytes is too large")]
    TooLarge {
        /// Length of the encoded command.
        bytes: usize,
    },
    /// The command could not be encoded. Nothing was changed.
    #[error("failed to encode the command")]
    Unencodable,
    /// Not every member of the cluster can apply such a command yet. Nothing was changed.
    #[error("the cluster is at feature level {level}, and this change needs {needed}: upgrade all nodes")]
    NotYetSupported {
        /// The feature level that the command requires.
        needed: u32,
        /// The cluster's current feature level.
        level: u32,
    },
    /// The remaining disk space is reserved for in-flight writes and restarts. Nothing was changed.
    #[error("the disk is nearly full")]
    DiskFull,
    /// This node has halted on a fault or is shutting down.
    #[error("this node has halted")]
    Halted,
}
