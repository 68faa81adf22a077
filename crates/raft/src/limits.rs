//! Limits shared by several modules.

use std::time::Duration;

use hyperion_vault_core::limits::COMMAND_BYTES_MAX;

/// Maximum size of an encoded proposal. Larger changes must be split.
pub const PROPOSAL_BYTES_MAX: usize = COMMAND_BYTES_MAX;

/// How long a proposal waits for a leader and its quorum.
pub const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum entries per append request.
pub(crate) const MESSAGE_ENTRIES_MAX: u64 = 256;
