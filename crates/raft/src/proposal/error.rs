//! Why a command was not acknowledged.

/// A command was not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No leader within [`PROPOSE_TIMEOUT`](crate::PROPOSE_TIMEOUT). Nothing was changed.
    #[error("no leader")]
    NoLeader,
    /// The leader couldn't make it durable on a quorum in time, or lost its leadership meanwhile. The command
    /// may still come to be applied.
    #[error("not acknowledged by a quorum in time")]
    NoQuorum,
    /// The encoded command is longer than [`PROPOSAL_BYTES_MAX`](crate::PROPOSAL_BYTES_MAX). Nothing was changed.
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
        /// The level that the command is of.
        needed: u32,
        /// The cluster's.
        level: u32,
    },
    /// The disk is nearly full; what is left is for what is under way and for a restart. Nothing was changed.
    #[error("the disk is nearly full")]
    DiskFull,
    /// This node met a [`Fault`](crate::Fault) or is shutting down.
    #[error("this node has halted")]
    Halted,
}
