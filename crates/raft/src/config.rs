//! Node configuration.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::state::FEATURE_LEVEL;

use crate::identity::LineageId;
use crate::network::CallNetwork;
use crate::tls::TransportSecurity;

/// Node settings. [`NodeConfig::new`] returns the production defaults.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// This node's id in the cluster.
    pub node_id: u64,
    /// The `host:port` advertised to other members.
    pub address: String,
    /// Random identifiers for this boot.
    pub random_ids: RandomIds,
    /// Listen address for peer connections, or `None` for a standalone node.
    pub listen: Option<SocketAddr>,
    /// The `host:port` of each initial member, including this node. With fewer than two, a new node forms a
    /// single-node cluster.
    pub peers: BTreeMap<u64, String>,
    /// Whether a node without data may form a cluster. Otherwise it waits for a leader to contact it.
    pub forms_cluster: bool,
    /// How connections between nodes are protected.
    pub security: TransportSecurity,
    /// Carries the calls between nodes in place of gRPC. `None` in production.
    pub network: Option<Arc<dyn CallNetwork>>,
    /// The highest supported feature level. Lower it only to emulate an earlier release.
    pub feature_level: u32,
    /// Interval between checkpoints of the state file.
    pub checkpoint_interval: Duration,
    /// A checkpoint also starts when unflushed changes reach this size. In a larger one, more changes share a page.
    pub checkpoint_bytes_max: usize,
    /// Entries between snapshots. A snapshot is postponed while the log is small relative to the state.
    pub snapshot_every_entries: u64,
    /// A snapshot is also taken after this many bytes of log, or the size of the last snapshot if that is larger. At
    /// most half as many stay in the log behind it. The same postponement applies.
    pub snapshot_every_bytes: u64,
    /// The page checksums of a state file up to this size are verified at every start and in every scrub.
    pub page_check_bytes_max: u64,
    /// The minimum pause before each scrub.
    pub scrub_interval: Duration,
    /// How long a member with unrepairable files waits for healthy peers before it refuses to start.
    pub rebuild_wait: Duration,
    /// Entries retained after a snapshot, so that lagging members can catch up from the log.
    pub log_entries_kept: u64,
    /// Size of the state file's page cache. Every scan fills it, and the kernel caches the same pages, so it is small.
    pub state_cache_bytes: usize,
}

/// Random identifiers supplied by the caller that starts the node.
#[derive(Debug, Clone, Copy)]
pub struct RandomIds {
    /// Identifies the data files, if this boot creates them.
    pub disk_id: [u8; 16],
    /// Distinguishes this boot from all others.
    pub boot_nonce: u64,
    /// Identifies the cluster lineage, if this boot forms a cluster.
    pub lineage_id: [u8; 16],
}

/// Input length of [`RandomIds::from_bytes`].
pub const RANDOM_ID_BYTES: usize = 40;

impl RandomIds {
    /// Splits random bytes into identifiers.
    #[must_use]
    pub fn from_bytes(random: [u8; RANDOM_ID_BYTES]) -> RandomIds {
        let (disk_id, rest) = random.split_first_chunk().unwrap_or((&[0; 16], &[]));
        let (lineage_id, rest) = rest.split_first_chunk().unwrap_or((&[0; 16], &[]));
        let nonce = rest.first_chunk().unwrap_or(&[0; 8]);
        RandomIds { disk_id: *disk_id, lineage_id: *lineage_id, boot_nonce: u64::from_le_bytes(*nonce) }
    }
}

impl NodeConfig {
    /// Returns the defaults for a standalone node.
    #[must_use]
    pub fn new(node_id: u64, random: [u8; RANDOM_ID_BYTES]) -> NodeConfig {
        NodeConfig {
            node_id,
            address: String::new(),
            random_ids: RandomIds::from_bytes(random),
            listen: None,
            peers: BTreeMap::new(),
            forms_cluster: true,
            security: TransportSecurity::Plain,
            network: None,
            feature_level: FEATURE_LEVEL,
            checkpoint_interval: Duration::from_secs(5),
            checkpoint_bytes_max: 16 * 1024 * 1024,
            snapshot_every_entries: 4_000,
            snapshot_every_bytes: 16 * 1024 * 1024,
            page_check_bytes_max: 64 * 1024 * 1024,
            scrub_interval: Duration::from_secs(60),
            rebuild_wait: Duration::from_secs(60),
            log_entries_kept: 1_000,
            state_cache_bytes: 16 * 1024 * 1024,
        }
    }

    /// The lineage ID to use if this node forms a cluster.
    pub(crate) fn new_lineage_id(&self) -> LineageId {
        LineageId(self.random_ids.lineage_id)
    }
}
