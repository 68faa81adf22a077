//! What a node is told when it starts.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::state::FEATURE_LEVEL;

use crate::identity::LineageId;
use crate::network::CallNetwork;
use crate::tls::TransportSecurity;

/// How a node is set up. [`NodeConfig::new`] gives what production uses.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// This node's id in the cluster.
    pub node_id: u64,
    /// `host:port` under which other members would reach this one.
    pub address: String,
    /// What this start needs of randomness.
    pub random_ids: RandomIds,
    /// Where this node listens for its peers; `None` where it can't have any.
    pub listen: Option<SocketAddr>,
    /// `host:port` of the members that form the cluster, by their ids, this node among them. With fewer than two
    /// a new node forms a cluster of its own.
    pub peers: BTreeMap<u64, String>,
    /// How connections between nodes are protected.
    pub security: TransportSecurity,
    /// Carries the calls between nodes in place of gRPC. `None` in production.
    pub network: Option<Arc<dyn CallNetwork>>,
    /// The highest level of commands that this build can apply; lower only to stand for an earlier build.
    pub feature_level: u32,
    /// Applied entries are durable in the state file after this much time at the latest.
    pub checkpoint_interval: Duration,
    /// ... or when what they changed takes this many bytes of memory.
    pub checkpoint_bytes_max: usize,
    /// A snapshot is taken after this many entries, or a multiple while they are few beside the state.
    pub snapshot_every_entries: u64,
    /// A snapshot is also taken after this many bytes of log, or the size of the last snapshot if that is larger. At
    /// most half as many stay in the log behind it.
    pub snapshot_every_bytes: u64,
    /// The page checksums of a state file up to this size are verified at every start and in every scrub.
    pub page_check_bytes_max: u64,
    /// The minimum pause before each scrub.
    pub scrub_interval: Duration,
    /// How long a member with unrepairable files waits for healthy peers before it refuses to start.
    pub rebuild_wait: Duration,
    /// Entries that stay in the log behind a snapshot, for members that are a little late.
    pub log_entries_kept: u64,
    /// Pages of the state that are kept in memory.
    pub state_cache_bytes: usize,
}

/// Random ids, made by the caller that starts the node.
#[derive(Debug, Clone, Copy)]
pub struct RandomIds {
    /// Names the pair of files if this start makes them.
    pub disk_id: [u8; 16],
    /// Tells this start from any other.
    pub boot_nonce: u64,
    /// Names the line of history if this start forms a cluster.
    pub lineage_id: [u8; 16],
}

/// What [`RandomIds::from_bytes`] takes.
pub const RANDOM_ID_BYTES: usize = 40;

impl RandomIds {
    /// Of random bytes.
    #[must_use]
    pub fn from_bytes(random: [u8; RANDOM_ID_BYTES]) -> RandomIds {
        let (disk_id, rest) = random.split_first_chunk().unwrap_or((&[0; 16], &[]));
        let (lineage_id, rest) = rest.split_first_chunk().unwrap_or((&[0; 16], &[]));
        let nonce = rest.first_chunk().unwrap_or(&[0; 8]);
        RandomIds { disk_id: *disk_id, lineage_id: *lineage_id, boot_nonce: u64::from_le_bytes(*nonce) }
    }
}

impl NodeConfig {
    /// The defaults of a node without peers.
    #[must_use]
    pub fn new(node_id: u64, random: [u8; RANDOM_ID_BYTES]) -> NodeConfig {
        NodeConfig {
            node_id,
            address: String::new(),
            random_ids: RandomIds::from_bytes(random),
            listen: None,
            peers: BTreeMap::new(),
            security: TransportSecurity::Plain,
            network: None,
            feature_level: FEATURE_LEVEL,
            checkpoint_interval: Duration::from_secs(5),
            checkpoint_bytes_max: 8 * 1024 * 1024,
            snapshot_every_entries: 4_000,
            snapshot_every_bytes: 16 * 1024 * 1024,
            page_check_bytes_max: 64 * 1024 * 1024,
            scrub_interval: Duration::from_secs(60),
            rebuild_wait: Duration::from_secs(60),
            log_entries_kept: 1_000,
            state_cache_bytes: 128 * 1024 * 1024,
        }
    }

    /// The line of history that this start begins if it forms a cluster.
    pub(crate) fn new_lineage_id(&self) -> LineageId {
        LineageId(self.random_ids.lineage_id)
    }
}
