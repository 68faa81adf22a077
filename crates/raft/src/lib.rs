//! Order and durability: the Raft log, the replicated state and their snapshots on this node's disk, and the
//! consensus that orders commands.
//!
//! A command is proposed as bytes, made durable in the log of a quorum, and applied by the state machine of
//! [`hyperion_vault_core::state`]. This crate knows nothing of secrets: what it stores is sealed. Always Raft: one
//! node is a cluster of one voter.
//!
//! ```text
//! propose ─▶ consensus ─▶ log_store (one sync a batch) ─▶ state (no sync; checkpoints) ─▶ view ─▶ reads
//!                                                           └─▶ snapshot (file)
//! ```
//!
//! What is promised, and where: an acknowledged command is on disk (`log_store/writer.rs`); a batch is applied
//! whole or not at all (`state/file.rs`); the log keeps what the state hasn't made durable (`log_store/mod.rs`,
//! `PurgeGate`); a failed sync ends the node (`fault.rs`).
//!
//! A module knows only those below it; `cargo xtask tidy` holds that. From the top:
//!
//! ```text
//! node          what other crates use, and the start that puts everything together
//! membership    forming the cluster, changing its members
//! proposal      what any node may ask of the leader
//! peers         what this node knows of the others
//! consensus     the handle on the consensus library
//! transport     how nodes reach each other
//! storage       all files of a node together
//! state, snapshot, log_store, disk      each kind of file
//! message, encoding                     what is sent, what is stored
//! executor, network                     ports for the simulation
//! ```
//!
//! An error that ends in `Error` says why something wasn't done; a [`Fault`] ends the node; a `Rejection` is what a
//! peer answers to a call that it doesn't take.

mod config;
mod consensus;
mod disk;
mod encoding;
mod executor;
mod fault;
mod identity;
mod limits;
mod log_store;
mod log_throttle;
mod membership;
mod message;
mod network;
mod node;
mod peers;
mod proposal;
mod quorum;
mod snapshot;
mod state;
mod stats;
mod storage;
pub mod tls;
mod transport;
mod types;

pub use config::{NodeConfig, RANDOM_ID_BYTES, RandomIds};
pub use consensus::Leadership;
pub use disk::{DataDir, DataDirError, DatabaseFile, Disk, FileSystem, OpenFile, PresenceCheck, Quarantine};
pub use executor::{Executor, with_executor};
pub use fault::{Fault, OnFault};
pub use identity::{Boot, LineageId};
pub use limits::{PROPOSAL_BYTES_MAX, PROPOSE_TIMEOUT};
pub use message::{MemberChange, MembershipError, Role};
pub use network::{CallHandler, CallNetwork, Frames};
pub use node::{AnswerPeers, CatchUpStatus, Node, NodeStatus, NotReadyError, StartError};
pub use peers::{ClusterStatus, MemberStatus};
pub use proposal::ProposeError;
pub use state::{Applied, StateView};
pub use stats::{Counter, StorageStats};
pub use storage::{CheckReport, RecoverError, Recovery, check, inspect_offline, recover};

/// Entry points for the fuzz targets. Each panics if its input violates an invariant.
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing {
    pub use crate::log_store::fuzzing as log_segments;
    pub use crate::message::fuzzing as peer_frames;
    pub use crate::snapshot::fuzzing as snapshots;
}
