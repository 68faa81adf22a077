//! What this node knows of the others: how each is reached, which start of which disk runs there, and where it stands.
//!
//! Every node asks every other for a heartbeat, several times a second (`heartbeat`), and tells by the answer whether
//! the peer is the one that the cluster knows (`identity`). The [`PeerTable`] keeps what was learned; it gives the way
//! to the peers that may be called, and admits their calls (`admission`). From the same answers come the cluster's
//! time (`clock`) and its status (`status`).

mod admission;
mod clock;
pub(crate) mod heartbeat;
mod identity;
mod local_node;
mod peer;
mod stale_address;
mod status;
mod table;

pub(crate) use clock::ClusterClock;
#[cfg(test)]
pub(crate) use identity::DiskLoss;
pub(crate) use identity::PeerIdentity;
pub(crate) use local_node::LocalNode;
pub(crate) use peer::{Observation, REACHABLE_WITHIN};
pub use status::{ClusterStatus, MemberStatus};
pub(crate) use table::PeerTable;
