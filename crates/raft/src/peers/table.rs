//! This node's table of the others: how to reach each, what it last said, and what it is by that.
//!
//! A peer is called only after a heartbeat has shown that it is the member that the cluster knows, and then only as
//! the start that answered: should another disk have taken its place since, it rejects the call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::admission::{self, Callee, CallerObservation};
use super::clock::ClusterClock;
use super::local_node::LocalNode;
use super::peer::{Observation, Peer, PeerLink, REACHABLE_WITHIN};
use super::stale_address::warn_of_stale_address;
use crate::identity::{Boot, LineageId};
use crate::log_store::LineageStore;
use crate::message::{Call, Caller, HeartbeatResponse, Rejection};
use crate::quorum::{has_quorum, is_voter};
use crate::transport::connection::Connector;
use crate::transport::network::{PeerRoutes, Route, RouteError};
use crate::types::{LogId, MemberNode, StoredMembership, Vote};

/// A verified peer is called for so long after its last heartbeat. Only so that calls to a peer that is gone fail at
/// once; that the right one is called doesn't depend on it.
const ROUTE_LIFE: Duration = Duration::from_secs(5);

/// All that this node knows of its peers.
pub(crate) struct PeerTable {
    pub(crate) local: LocalNode,
    pub(super) clock: Arc<ClusterClock>,
    lineage: LineageStore,
    connector: Connector,
    table: Mutex<Table>,
    /// Counts what is learned.
    changes: watch::Sender<u64>,
}

#[derive(Default)]
struct Table {
    membership: Arc<StoredMembership>,
    last_log_id: Option<LogId>,
    /// Nodes that are to become members: asked for heartbeats first.
    probed: BTreeMap<u64, String>,
    peers: BTreeMap<u64, Peer>,
}

impl Table {
    /// Whether a recent heartbeat of any peer names `id` as the leader of this line of history.
    fn is_named_leader(&self, id: u64, lineage_id: Option<LineageId>) -> bool {
        let now = Instant::now();
        let mut recent = self.peers.values().filter_map(|peer| peer.observed_within(ROUTE_LIFE, now));
        recent.any(|observation| {
            observation.heartbeat.lineage_id == lineage_id && observation.heartbeat.leader == Some(id)
        })
    }
}

impl PeerTable {
    pub(crate) fn new(
        local: LocalNode,
        connector: Connector,
        lineage: LineageStore,
        clock: Arc<ClusterClock>,
    ) -> Arc<PeerTable> {
        let (table, changes) = (Mutex::default(), watch::Sender::new(0));
        let peers = PeerTable { local, clock, lineage, connector, table, changes };
        peers.update(|_| {});
        Arc::new(peers)
    }

    /// Takes over the members, as soon as consensus knows them.
    pub(crate) fn set_membership(&self, membership: Arc<StoredMembership>) {
        let before = self.membership();
        if before == membership {
            return;
        }
        warn_of_stale_address(&self.local, &before, &membership);
        self.clock.set_membership(&membership);
        self.update(|table| table.membership = membership);
        // What the peers last said may mean something else now; what a restart is compared with begins with the next
        // heartbeat.
        for peer in self.table().peers.values() {
            peer.link.wake.notify_one();
        }
    }

    /// The last entry of this node's log.
    pub(crate) fn set_last_log_id(&self, last_log_id: Option<LogId>) {
        self.table().last_log_id = last_log_id;
    }

    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        Arc::clone(&self.table().membership)
    }

    pub(crate) fn is_voter(&self, id: u64) -> bool {
        is_voter(self.membership().membership(), id)
    }

    /// Whether this node knows of any members: it is part of a cluster then.
    pub(crate) fn knows_members(&self) -> bool {
        self.membership().membership().nodes().next().is_some()
    }

    /// The line of history that this node belongs to, if any.
    pub(crate) fn lineage_id(&self) -> Option<LineageId> {
        self.lineage.current()
    }

    /// Changes with everything that is learned of a peer.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Admits a call, or not. Answers the line of history that this node, which belongs to none, joins with it.
    pub(crate) fn admit(&self, caller: &Caller, call: Call) -> Result<Option<LineageId>, Rejection> {
        let table = self.table();
        let callee = Callee {
            node_id: self.local.node_id,
            boot: self.local.boot,
            lineage_id: self.lineage_id(),
            membership: &table.membership,
            last_log_id: table.last_log_id,
        };
        let observation = table.peers.get(&caller.from).and_then(Peer::observation);
        let observed = CallerObservation {
            heartbeat: observation.map(|observation| &observation.heartbeat),
            is_named_leader: table.is_named_leader(caller.from, callee.lineage_id),
        };
        admission::admit(&callee, caller, call, observed)
    }

    /// The way to a peer that may be called, and counted on.
    pub(crate) fn route(&self, id: u64) -> Result<Route, RouteError> {
        let table = self.table();
        let no_route = |why: &str| RouteError(format!("node {id} {why}"));
        let peer = table.peers.get(&id).ok_or_else(|| no_route("is not known"))?;
        let silent = || no_route(&format!("doesn't answer at {}", peer.address));
        let observation = peer.observed_within(ROUTE_LIFE, Instant::now()).ok_or_else(silent)?;
        if !observation.identity.is_verified() {
            return Err(no_route("is not the member that the cluster knows"));
        }
        let caller = self.caller(id, Some(observation.heartbeat.boot));
        Ok(Route { connection: Arc::clone(&peer.link.connection), caller })
    }

    /// What a peer had applied by its last heartbeat.
    pub(crate) fn applied_index(&self, id: u64) -> Option<u64> {
        self.table().peers.get(&id)?.observation()?.heartbeat.applied_index
    }

    /// What is known of each peer that is reachable now.
    pub(crate) fn reachable(&self) -> BTreeMap<u64, Observation> {
        self.observed_within(REACHABLE_WITHIN)
    }

    /// What is known of each peer that answered within `limit`.
    pub(super) fn observed_within(&self, limit: Duration) -> BTreeMap<u64, Observation> {
        let (now, table) = (Instant::now(), self.table());
        let recent =
            table.peers.iter().filter_map(|(id, peer)| Some((*id, peer.observed_within(limit, now)?)));
        recent.map(|(id, observation)| (id, observation.clone())).collect()
    }

    /// All verified peers that answered within `limit`, and this node.
    pub(crate) fn verified_within(&self, limit: Duration) -> BTreeSet<u64> {
        let (now, table) = (Instant::now(), self.table());
        let is_verified = |peer: &Peer| {
            peer.observed_within(limit, now).is_some_and(|observation| observation.identity.is_verified())
        };
        let verified = table.peers.iter().filter(|(_, peer)| is_verified(peer)).map(|(id, _)| *id);
        verified.chain([self.local.node_id]).collect()
    }

    pub(crate) fn note_heartbeat_request(&self, from: u64) {
        if let Some(peer) = self.table().peers.get_mut(&from) {
            peer.one_way_since = None;
        }
    }

    /// Whether the running peers that can't connect to this node form a quorum on their own.
    pub(crate) fn is_unreachable_by_quorum(&self) -> bool {
        let (now, table) = (Instant::now(), self.table());
        let one_way = table.peers.iter().filter(|(_, peer)| peer.is_one_way(now)).map(|(id, _)| *id);
        has_quorum(table.membership.membership(), &one_way.collect())
    }

    /// Of the other voters that are reachable and fit, the one that has most of the log.
    pub(crate) fn most_advanced_voter(&self, fits: impl Fn(&HeartbeatResponse) -> bool) -> Option<u64> {
        let membership = self.membership();
        let voters = self.reachable().into_iter().filter(|(id, peer)| {
            is_voter(membership.membership(), *id) && peer.identity.is_verified() && fits(&peer.heartbeat)
        });
        let furthest =
            voters.max_by_key(|(_, peer)| peer.acknowledged_index.max(peer.heartbeat.applied_index));
        furthest.map(|(id, _)| id)
    }

    /// Asks a node that isn't a member for heartbeats, until the probe is dropped. What it said before is forgotten: it
    /// may be of a disk that it no longer has.
    pub(crate) fn probe(self: &Arc<Self>, node_id: u64, address: String) -> Probe {
        self.update(|table| drop(table.probed.insert(node_id, address)));
        if let Some(peer) = self.table().peers.get_mut(&node_id) {
            peer.observe_anew();
        }
        Probe { peers: Arc::clone(self), node_id }
    }

    /// The ways to all peers that are to be asked for heartbeats.
    pub(super) fn links(&self) -> BTreeMap<u64, PeerLink> {
        self.table().peers.iter().map(|(id, peer)| (*id, peer.link.clone())).collect()
    }

    pub(super) fn caller(&self, to: u64, to_boot: Option<Boot>) -> Caller {
        Caller { lineage_id: self.lineage_id(), from: self.local.node_id, boot: self.local.boot, to, to_boot }
    }

    /// Takes in the heartbeat that a peer was asked for at `asked_at`.
    pub(super) fn observe(&self, id: u64, heartbeat: HeartbeatResponse, asked_at: Instant) {
        let received_at = Instant::now();
        let clock = heartbeat.clock;
        let mut table = self.table();
        let Table { membership, peers, .. } = &mut *table;
        let Some(peer) = peers.get_mut(&id).filter(|_| heartbeat.node_id == id) else { return };
        let identity = peer.observe(heartbeat, received_at, record(membership, id), self.lineage_id());
        drop(table);
        if identity.is_verified() {
            self.clock.add_sample(id, clock, asked_at, received_at);
        }
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    /// Changes the table, and with it the peers and how they are reached; identifies them all anew.
    fn update(&self, change: impl FnOnce(&mut Table)) {
        let mut table = self.table();
        change(&mut table);
        let addresses = self.addresses(&table);
        table.peers.retain(|id, peer| addresses.get(id) == Some(&peer.address));
        for (id, address) in addresses {
            table
                .peers
                .entry(id)
                .or_insert_with(|| Peer::new(address.clone(), self.connector.connection(id, address)));
        }
        let Table { membership, peers, .. } = &mut *table;
        for (id, peer) in peers.iter_mut() {
            peer.identify_again(record(membership, *id), self.lineage_id());
        }
        drop(table);
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    /// All other nodes that are configured, members or probed. The address in the membership comes first.
    fn addresses(&self, table: &Table) -> BTreeMap<u64, String> {
        let mut addresses = self.local.configured.clone();
        addresses.extend(table.probed.clone());
        let members = table.membership.membership().nodes();
        let named = members.filter(|(_, member)| !member.address.is_empty());
        addresses.extend(named.map(|(id, member)| (*id, member.address.clone())));
        addresses.remove(&self.local.node_id);
        addresses
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn record(membership: &StoredMembership, id: u64) -> Option<&MemberNode> {
    membership.membership().get_node(&id)
}

impl PeerRoutes for PeerTable {
    fn route(&self, peer: u64) -> Result<Route, RouteError> {
        PeerTable::route(self, peer)
    }

    fn acknowledged(&self, peer: u64, boot: &Boot, log_id: Option<LogId>) {
        if let Some(peer) = self.table().peers.get_mut(&peer) {
            peer.acknowledged(boot, log_id);
        }
    }

    fn voted(&self, peer: u64, boot: &Boot, vote: Vote) {
        if let Some(peer) = self.table().peers.get_mut(&peer) {
            peer.voted(boot, vote);
        }
    }

    fn doubted(&self, peer: u64, boot: &Boot) {
        if let Some(peer) = self.table().peers.get_mut(&peer) {
            peer.doubt(boot);
        }
    }
}

/// Keeps a node that isn't a member in the table.
pub(crate) struct Probe {
    peers: Arc<PeerTable>,
    node_id: u64,
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.peers.update(|table| drop(table.probed.remove(&self.node_id)));
    }
}

#[cfg(test)]
#[path = "table_tests.rs"]
mod tests;
