//! Limits shared by several modules.

pub use hyperion_vault_cluster::PROPOSE_TIMEOUT;
use hyperion_vault_core::limits::COMMAND_BYTES_MAX;

/// Maximum size of an encoded proposal. Larger changes must be split.
pub const PROPOSAL_BYTES_MAX: usize = COMMAND_BYTES_MAX;

/// Maximum entries per append request.
pub(crate) const MESSAGE_ENTRIES_MAX: u64 = 256;
