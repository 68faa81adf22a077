//! A three-node cluster on fixed addresses, which must match the stored membership.

use std::net::TcpListener;
use std::path::Path;

use super::fixed_address;
use super::stored::{Manifest, pack, ready, unpack};
use crate::vault::Vault;

const NODES: usize = 3;
const PEERS: &str = "1=127.19.0.1:8300,2=127.19.0.2:8300,3=127.19.0.3:8300";

const LOCK_ADDRESS: &str = "127.19.0.1:8299";

pub(super) struct Nodes {
    nodes: Vec<Vault>,
    /// A machine-wide lock: only the test that holds this listener may use the addresses.
    _addresses: TcpListener,
}

impl Nodes {
    /// Returns the settings common to all nodes.
    pub(super) fn settings() -> [(&'static str, &'static str); 2] {
        [("VAULT_PEERS", PEERS), ("VAULT_CLUSTER_SECRET", "the cluster secret of tests alone")]
    }

    /// Waits until the addresses are free and prepares the nodes.
    pub(super) fn prepare(manifest: &Manifest) -> Nodes {
        let addresses = fixed_address::claim(LOCK_ADDRESS);
        let node = |id: usize| {
            let (id, listen) = (id.to_string(), format!("127.19.0.{id}:8200"));
            manifest.vault(&[("NODE_ID", &id), ("VAULT_API_LISTEN", &listen)])
        };
        Nodes { nodes: (1..=NODES).map(node).collect(), _addresses: addresses }
    }

    pub(super) fn all(&self) -> &[Vault] {
        &self.nodes
    }

    pub(super) fn all_mut(&mut self) -> &mut [Vault] {
        &mut self.nodes
    }

    pub(super) fn node(&self, index: usize) -> &Vault {
        &self.nodes[index]
    }

    /// Starts all nodes and waits until they are ready.
    pub(super) async fn start(&mut self) {
        self.nodes.iter_mut().for_each(Vault::spawn);
        for node in &self.nodes {
            ready(node).await;
        }
    }

    pub(super) fn terminate(&mut self, index: usize) {
        assert_eq!(self.nodes[index].terminate().code(), Some(0));
    }

    pub(super) fn pack(&self, release: &Path) {
        for (node, name) in self.nodes.iter().zip(names()) {
            pack(release, &name, node);
        }
    }

    pub(super) fn unpack(&self, release: &Path) {
        for (node, name) in self.nodes.iter().zip(names()) {
            unpack(release, &name, node);
        }
    }
}

fn names() -> impl Iterator<Item = String> {
    (1..=NODES).map(|id| format!("node{id}"))
}
