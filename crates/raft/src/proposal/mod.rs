//! Operations that go through the leader: proposals and read indexes.

mod follower_vote;
mod groups;
mod probe;
mod proposer;
mod read_index;

use std::time::Duration;

pub(crate) use groups::ProposalGroups;
pub use hyperion_vault_cluster::ProposeError;
pub(crate) use proposer::{Proposer, WriteResult};
pub(crate) use read_index::ReadIndex;

use crate::limits::PROPOSE_TIMEOUT;

/// Timeout for a forwarded request. The proposal's own deadline may expire first.
const LEADER_CALL_TIMEOUT: Duration = PROPOSE_TIMEOUT;

/// Delay before retrying a proposal or a read index request.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
