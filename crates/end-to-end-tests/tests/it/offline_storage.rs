//! Direct access to the storage of a stopped server.

use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_platform::SystemClock;
use hyperion_vault_raft::{DataDir, Node, NodeConfig};

use crate::vault::Vault;

/// Starts a Raft node on the server's data directory. Shut it down before restarting the server.
pub(crate) async fn open_node(vault: &Vault) -> Node {
    let disk = Arc::new(DataDir::for_state_file(&vault.data_dir().join("vault.redb")).unwrap());
    let node = Node::start(NodeConfig::new(1, [0; 40]), disk, Arc::new(SystemClock), Arc::new(|_| {}));
    let node = node.await.unwrap();
    node.wait_ready(Duration::from_secs(30)).await.unwrap();
    node
}
