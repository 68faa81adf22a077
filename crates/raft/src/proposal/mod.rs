//! What any node may ask of the leader: to commit a command, and for the index that makes a read linearizable.

mod error;
mod probe;
mod proposer;
mod read_index;

use std::time::Duration;

pub use error::ProposeError;
pub(crate) use proposer::{Proposer, WriteResult};
pub(crate) use read_index::ReadIndex;

use crate::limits::PROPOSE_TIMEOUT;

/// How long a node waits for the leader's answer to what it forwarded. The proposal's own deadline ends it earlier.
const LEADER_CALL_TIMEOUT: Duration = PROPOSE_TIMEOUT;

/// Between two tries of a proposal or a read index that another node had to answer, or whose answer was lost.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
