//! Limits shared by several modules.

use std::time::Duration;

pub use hyperion_vault_cluster::PROPOSE_TIMEOUT;
use hyperion_vault_core::limits::COMMAND_BYTES_MAX;

/// Maximum size of an encoded proposal. Larger changes must be split.
pub const PROPOSAL_BYTES_MAX: usize = COMMAND_BYTES_MAX;

/// Maximum entries per append request.
pub(crate) const MESSAGE_ENTRIES_MAX: u64 = 256;

/// openraft accepts a write only if a quorum has acknowledged a request that the leader sent within this time.
pub(crate) const LEADER_LEASE: Duration = Duration::from_millis(LEADER_LEASE_MS);
pub(crate) const LEADER_LEASE_MS: u64 = 500;
