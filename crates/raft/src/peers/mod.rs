//! Tracks the address, identity and status of each peer.
//!
//! Every node polls its peers (`heartbeat`) and verifies the responses against the membership (`identity`). The
//! [`PeerTable`] stores the results, routes outgoing requests and checks incoming ones (`admission`). Heartbeats also
//! feed the cluster clock (`clock`), the status report (`status`), the detection of a leader's exit (`liveness`) and
//! the comparison of the nodes (`fitness`, from `stalls`, `kms_access` and `replacement`).

mod admission;
mod clock;
mod fitness;
pub(crate) mod heartbeat;
mod identity;
mod kms_access;
mod liveness;
mod local_node;
mod peer;
pub(crate) mod replacement;
mod stale_address;
mod stalls;
mod status;
mod table;

pub(crate) use clock::ClusterClock;
pub(crate) use fitness::Fitness;
pub use fitness::Host;
pub use hyperion_vault_cluster::{ClusterStatus, MemberStatus};
#[cfg(test)]
pub(crate) use identity::DiskLoss;
pub(crate) use identity::PeerIdentity;
pub(crate) use liveness::SILENCE_MIN;
pub(crate) use local_node::LocalNode;
pub(crate) use peer::{Observation, REACHABLE_WITHIN};
pub(crate) use table::PeerTable;
