//! The local node's identity and configured peers.

use std::collections::BTreeMap;

use crate::config::NodeConfig;
use crate::identity::Boot;

/// Immutable while the node runs.
#[derive(Debug, Clone)]
pub(crate) struct LocalNode {
    pub(crate) node_id: u64,
    pub(crate) boot: Boot,
    /// The advertised `host:port`, or empty if the node has no listener.
    pub(crate) address: String,
    /// The highest supported feature level.
    pub(crate) feature_level: u32,
    /// The `host:port` of each initial member, including this node.
    pub(crate) configured: BTreeMap<u64, String>,
}

impl LocalNode {
    pub(crate) fn new(config: &NodeConfig, boot: Boot) -> LocalNode {
        LocalNode {
            node_id: config.node_id,
            boot,
            address: config.address.clone(),
            feature_level: config.feature_level,
            configured: config.peers.clone(),
        }
    }

    /// Whether any other nodes are configured.
    pub(crate) fn has_peers(&self) -> bool {
        self.configured.len() > 1
    }
}
