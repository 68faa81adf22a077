//! Node ID, peers and read consistency settings.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use hyperion_vault_core::host_port::{self, HostPort};
use hyperion_vault_pipeline::Consistency;

use super::environment::Environment;
use super::error::quote;
use super::settings_table::{FORM_CLUSTER, NODE_ID, PEERS, READ_CONSISTENCY, READ_STALENESS_MAX_SECS};

/// Maximum number of initial members. Each member probes every other several times per second.
pub const PEERS_MAX: usize = 32;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// At least 1.
    pub id: u64,
    /// Raft addresses of all members, including this node. Empty for a standalone node.
    pub peers: BTreeMap<u64, HostPort>,
    /// Whether a node without data may form a cluster.
    pub forms_cluster: bool,
    /// Consistency of reads that do not specify one. If `None`, they catch up with the leader if one answers.
    pub read_consistency: Option<Consistency>,
    /// How long a partitioned node serves reads. `None` means no limit.
    pub read_staleness_max: Option<Duration>,
    /// Feature level limit that makes a debug build act as an older release.
    pub feature_level_override: Option<u32>,
}

impl Node {
    pub(super) fn read(env: &mut Environment) -> Node {
        let id = env.number(&NODE_ID);
        Node {
            id,
            peers: read_peers(env, id),
            forms_cluster: env.flag(&FORM_CLUSTER),
            read_consistency: env
                .is_set(&READ_CONSISTENCY)
                .then(|| env.choice(&READ_CONSISTENCY, Consistency::parse)),
            read_staleness_max: Some(Duration::from_secs(env.number(&READ_STALENESS_MAX_SECS)))
                .filter(|limit| !limit.is_zero()),
            feature_level_override: env.feature_level_override(),
        }
    }

    /// Returns whether other nodes are configured.
    #[must_use]
    pub fn has_others(&self) -> bool {
        self.peers.len() > 1
    }

    /// Returns this node's Raft address.
    #[must_use]
    pub fn own_address(&self) -> Option<&HostPort> {
        self.peers.get(&self.id)
    }

    /// Returns whether every peer address is `localhost` or a loopback IP. Does not resolve names.
    pub(super) fn is_loopback(&self) -> bool {
        self.peers.values().all(|peer| host_port::is_loopback(&peer.host))
    }
}

/// Returns the host as a certificate would have it, unless only this machine can reach it.
#[must_use]
pub fn certificate_name(HostPort { host, .. }: &HostPort) -> Option<String> {
    match host.parse::<IpAddr>() {
        Ok(address) => (!address.is_loopback() && !address.is_unspecified()).then(|| address.to_string()),
        Err(_) => Some(host.trim_end_matches('.').to_ascii_lowercase()).filter(|name| name != "localhost"),
    }
}

/// Reports every invalid entry.
fn read_peers(env: &mut Environment, own_id: u64) -> BTreeMap<u64, HostPort> {
    let text = env.parse(&PEERS, |text| Ok::<_, String>(text.to_owned())).unwrap_or_default();
    let mut peers = BTreeMap::new();
    let mut errors = Vec::new();
    for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        match parse_peer(entry) {
            Ok((id, _)) if peers.contains_key(&id) => errors.push(format!("lists node {id} twice")),
            Ok((_, address)) if peers.values().any(|known| *known == address) => {
                errors.push(format!("has two nodes at {}", quote(&address.to_string())));
            }
            Ok((id, address)) => {
                peers.insert(id, address);
            }
            Err(reason) => errors.push(reason),
        }
    }
    if peers.len() > PEERS_MAX {
        errors.push(format!("lists more than {PEERS_MAX} nodes"));
    }
    if errors.is_empty() && !peers.is_empty() && !peers.contains_key(&own_id) {
        errors.push(format!("does not include this node ({}={own_id})", NODE_ID.name));
    }
    for reason in errors {
        env.reject(&PEERS, reason);
    }
    peers
}

fn parse_peer(entry: &str) -> Result<(u64, HostPort), String> {
    let (id, address) =
        entry.split_once('=').ok_or_else(|| format!("{} is not id=host:port", quote(entry)))?;
    let address = address.parse::<HostPort>().map_err(|error| format!("{} {error}", quote(entry)))?;
    if address.port == 0 {
        return Err(format!("{} must have a nonzero port", quote(entry)));
    }
    // Digits only: `u64::from_str` would also take `+1`.
    let digits = id.bytes().all(|byte| byte.is_ascii_digit());
    let id = id.parse().ok().filter(|id| digits && *id > 0);
    Ok((id.ok_or_else(|| format!("{} must start with a positive node ID", quote(entry)))?, address))
}
