//! The peer table: connections, latest heartbeats and verified identities.
//!
//! Raft requests go only to peers that a heartbeat has verified. Each request names the verified boot, so a peer
//! whose disk has since been replaced rejects it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::admission::{self, Callee, CallerObservation};
use super::clock::ClusterClock;
use super::kms_access::KmsAccess;
use super::liveness::PollOutcome;
use super::local_node::LocalNode;
use super::peer::{Observation, Peer, PeerLink, REACHABLE_WITHIN};
use super::replacement::proves_replacement;
use super::stale_address::warn_of_stale_address;
use crate::identity::{Boot, LineageId};
use crate::log_store::LineageStore;
use crate::message::{Call, Caller, HeartbeatResponse, Rejection};
use crate::quorum::{has_quorum, is_voter};
use crate::transport::connection::Connector;
use crate::transport::network::{PeerRoutes, Route, RouteError};
use crate::types::{LogId, MemberNode, StoredMembership, Vote};

/// A route expires this long after the last heartbeat, so that requests to a dead peer fail fast. Safety doesn't
/// depend on it.
const ROUTE_TTL: Duration = Duration::from_secs(5);

pub(crate) struct PeerTable {
    pub(crate) local: LocalNode,
    pub(crate) kms: KmsAccess,
    /// Cancelled once the cluster is known to have been recovered without this node.
    pub(crate) replaced: CancellationToken,
    pub(super) clock: Arc<ClusterClock>,
    lineage: LineageStore,
    connector: Connector,
    table: Mutex<Table>,
    /// Incremented on each heartbeat response or change to the set of peers.
    changes: watch::Sender<u64>,
}

#[derive(Default)]
struct Table {
    membership: Arc<StoredMembership>,
    last_log_id: Option<LogId>,
    /// Prospective members, which are polled before they are added.
    probed: BTreeMap<u64, String>,
    peers: BTreeMap<u64, Peer>,
}

impl Table {
    /// Whether any peer of this lineage recently reported `id` as the leader.
    fn is_named_leader(&self, id: u64, lineage_id: Option<LineageId>) -> bool {
        let now = Instant::now();
        let mut recent = self.peers.values().filter_map(|peer| peer.observed_within(ROUTE_TTL, now));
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
        let table = Mutex::default();
        let changes = watch::Sender::new(0);
        let peers = PeerTable {
            local,
            kms: KmsAccess::default(),
            replaced: CancellationToken::new(),
            clock,
            lineage,
            connector,
            table,
            changes,
        };
        peers.update(|_| {});
        Arc::new(peers)
    }

    /// Applies the latest membership, committed or not.
    pub(crate) fn set_membership(&self, membership: Arc<StoredMembership>) {
        let before = self.membership();
        if before == membership {
            return;
        }
        warn_of_stale_address(&self.local, &before, &membership);
        self.clock.set_membership(&membership);
        self.update(|table| table.membership = membership);
        // Request new heartbeats, so that peers are verified against the new membership.
        for peer in self.table.lock().peers.values() {
            peer.link.wake.notify_one();
        }
    }

    pub(crate) fn set_last_log_id(&self, last_log_id: Option<LogId>) {
        self.table.lock().last_log_id = last_log_id;
    }

    pub(crate) fn membership(&self) -> Arc<StoredMembership> {
        Arc::clone(&self.table.lock().membership)
    }

    pub(crate) fn is_voter(&self, id: u64) -> bool {
        is_voter(self.membership().membership(), id)
    }

    /// Whether this node has received a membership, and so belongs to a cluster.
    pub(crate) fn knows_members(&self) -> bool {
        self.membership().membership().nodes().next().is_some()
    }

    /// This node's cluster lineage, if any.
    pub(crate) fn lineage_id(&self) -> Option<LineageId> {
        self.lineage.current()
    }

    pub(crate) fn is_replaced(&self) -> bool {
        self.replaced.is_cancelled()
    }

    /// Subscribes to peer updates.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Checks a request. If this node has no lineage yet, returns the one to join.
    pub(crate) fn admit(&self, caller: &Caller, call: Call) -> Result<Option<LineageId>, Rejection> {
        if call != Call::Heartbeat && self.is_replaced() {
            return Err(Rejection::OtherLineage);
        }
        let table = self.table.lock();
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

    /// Returns a route if the peer is verified and has responded recently.
    pub(crate) fn route(&self, id: u64) -> Result<Route, RouteError> {
        let table = self.table.lock();
        let no_route = |reason: &str| RouteError(format!("node {id} {reason}"));
        if self.is_replaced() {
            return Err(no_route("is not called, because this node was replaced"));
        }
        let peer = table.peers.get(&id).ok_or_else(|| no_route("is not known"))?;
        let silent = || no_route(&format!("is unreachable at {}", peer.address));
        let observation = peer.observed_within(ROUTE_TTL, Instant::now()).ok_or_else(silent)?;
        if !observation.identity.is_verified() {
            return Err(no_route("does not match the cluster's membership records"));
        }
        let caller = self.caller(id, Some(observation.heartbeat.boot));
        Ok(Route { connection: Arc::clone(&peer.link.connection), caller })
    }

    /// The applied index from the peer's last heartbeat.
    pub(crate) fn applied_index(&self, id: u64) -> Option<u64> {
        self.table.lock().peers.get(&id)?.observation()?.heartbeat.applied_index
    }

    /// Returns the observations of all reachable peers.
    pub(crate) fn reachable(&self) -> BTreeMap<u64, Observation> {
        self.observed_within(REACHABLE_WITHIN)
    }

    /// Returns the observations received within `limit`.
    pub(super) fn observed_within(&self, limit: Duration) -> BTreeMap<u64, Observation> {
        let now = Instant::now();
        let table = self.table.lock();
        let recent =
            table.peers.iter().filter_map(|(id, peer)| Some((*id, peer.observed_within(limit, now)?)));
        recent.map(|(id, observation)| (id, observation.clone())).collect()
    }

    /// Returns this node and all verified peers that responded within `limit`.
    pub(crate) fn verified_within(&self, limit: Duration) -> BTreeSet<u64> {
        let now = Instant::now();
        let table = self.table.lock();
        let is_verified = |peer: &Peer| {
            peer.observed_within(limit, now).is_some_and(|observation| observation.identity.is_verified())
        };
        let verified = table.peers.iter().filter(|(_, peer)| is_verified(peer)).map(|(id, _)| *id);
        verified.chain([self.local.node_id]).collect()
    }

    pub(crate) fn note_heartbeat_request(&self, from: u64) {
        if let Some(peer) = self.table.lock().peers.get_mut(&from) {
            peer.one_way_since = None;
        }
    }

    pub(crate) fn note_append(&self, caller: &Caller) {
        if let Some(peer) = self.table.lock().peers.get_mut(&caller.from) {
            peer.liveness.note_append(caller.boot, Instant::now());
        }
    }

    pub(super) fn note_poll(&self, id: u64, outcome: PollOutcome, sent_at: Instant) {
        if let Some(peer) = self.table.lock().peers.get_mut(&id) {
            peer.liveness.note_poll(outcome, sent_at);
        }
    }

    /// The typical duration of a heartbeat request. Zero for this node.
    pub(super) fn round_trip(&self, id: u64) -> Option<Duration> {
        if id == self.local.node_id {
            return Some(Duration::ZERO);
        }
        self.table.lock().peers.get(&id)?.liveness.round_trip()
    }

    /// When the last append from `leader` arrived.
    pub(crate) fn last_append_at(&self, leader: u64) -> Option<Instant> {
        self.table.lock().peers.get(&leader)?.liveness.last_append_at()
    }

    /// Whether this node has evidence that the process of `leader` has exited.
    pub(crate) fn has_exited(&self, leader: u64) -> bool {
        self.table.lock().peers.get(&leader).is_some_and(|peer| peer.liveness.has_exited(Instant::now()))
    }

    pub(super) fn refuses_connections(&self, id: u64) -> bool {
        self.table.lock().peers.get(&id).is_some_and(|peer| peer.liveness.refuses_connections())
    }

    /// Sends the next heartbeat request without waiting for the interval.
    pub(crate) fn poll_now(&self, id: u64) {
        if let Some(peer) = self.table.lock().peers.get(&id) {
            peer.link.wake.notify_one();
        }
    }

    /// Whether the running peers that can't connect to this node form a quorum on their own.
    pub(crate) fn is_unreachable_by_quorum(&self) -> bool {
        let now = Instant::now();
        let table = self.table.lock();
        let one_way = table.peers.iter().filter(|(_, peer)| peer.is_one_way(now)).map(|(id, _)| *id);
        has_quorum(table.membership.membership(), &one_way.collect())
    }

    /// Chooses among the other reachable voters that satisfy `predicate`. It prefers the least impaired, then
    /// those with cached keys, and then the most up-to-date one.
    pub(crate) fn best_successor(&self, predicate: impl Fn(&Observation) -> bool) -> Option<u64> {
        let membership = self.membership();
        let voters = self.reachable().into_iter().filter(|(id, peer)| {
            is_voter(membership.membership(), *id) && peer.identity.is_verified() && predicate(peer)
        });
        let best = voters.max_by_key(|(_, peer)| {
            (Reverse(peer.heartbeat.impairment()), !peer.heartbeat.is_keyless(), peer.known_index())
        });
        best.map(|(id, _)| id)
    }

    /// Returns the free space that enough reachable voters have to form a quorum with this node, if that is known.
    pub(crate) fn quorum_free_bytes(&self) -> Option<u64> {
        let membership = self.membership();
        let others_needed = membership.membership().voter_ids().count() / 2;
        let voters = self.reachable().into_iter().filter(|(id, _)| is_voter(membership.membership(), *id));
        let mut free: Vec<u64> =
            voters.map(|(_, peer)| peer.heartbeat.free_bytes.unwrap_or(u64::MAX)).collect();
        free.sort_unstable();
        free.into_iter().nth_back(others_needed.checked_sub(1)?)
    }

    /// Polls a non-member until the returned guard is dropped. Discards its last heartbeat, which may predate a disk
    /// wipe.
    pub(crate) fn probe(self: &Arc<Self>, node_id: u64, address: String) -> Probe {
        self.update(|table| drop(table.probed.insert(node_id, address)));
        if let Some(peer) = self.table.lock().peers.get_mut(&node_id) {
            peer.reset_observation();
        }
        Probe { peers: Arc::clone(self), node_id }
    }

    /// Returns the links of all peers to poll.
    pub(super) fn links(&self) -> BTreeMap<u64, PeerLink> {
        self.table.lock().peers.iter().map(|(id, peer)| (*id, peer.link.clone())).collect()
    }

    pub(super) fn caller(&self, to: u64, to_boot: Option<Boot>) -> Caller {
        let LocalNode { node_id: from, boot, .. } = self.local;
        Caller { lineage_id: self.lineage_id(), from, boot, to, to_boot, vote: None }
    }

    /// Records the response to a heartbeat request sent at `sent_at`.
    pub(super) fn observe(&self, id: u64, heartbeat: HeartbeatResponse, sent_at: Instant) {
        let received_at = Instant::now();
        let clock = heartbeat.clock;
        let mut table = self.table.lock();
        let Table { membership, peers, .. } = &mut *table;
        let Some(peer) = peers.get_mut(&id).filter(|_| heartbeat.node_id == id) else { return };
        peer.liveness.note_round_trip(received_at.saturating_duration_since(sent_at));
        if proves_replacement(&heartbeat, membership, self.lineage_id()) {
            self.replaced.cancel();
        }
        let identity = peer.observe(heartbeat, received_at, record(membership, id), self.lineage_id());
        drop(table);
        if identity.is_verified() {
            self.clock.add_sample(id, clock, sent_at, received_at);
        }
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    /// Applies `change`, then updates the connections and reclassifies all peers.
    fn update(&self, change: impl FnOnce(&mut Table)) {
        let mut table = self.table.lock();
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
            peer.reclassify(record(membership, *id), self.lineage_id());
        }
        drop(table);
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    /// Addresses of all configured, probed and member peers. The membership takes precedence.
    fn addresses(&self, table: &Table) -> BTreeMap<u64, String> {
        let mut addresses = self.local.configured.clone();
        addresses.extend(table.probed.clone());
        let members = table.membership.membership().nodes();
        let named = members.filter(|(_, member)| !member.address.is_empty());
        addresses.extend(named.map(|(id, member)| (*id, member.address.clone())));
        addresses.remove(&self.local.node_id);
        addresses
    }
}

fn record(membership: &StoredMembership, id: u64) -> Option<&MemberNode> {
    membership.membership().get_node(&id)
}

impl PeerRoutes for PeerTable {
    fn route(&self, peer: u64) -> Result<Route, RouteError> {
        PeerTable::route(self, peer)
    }

    fn record_ack(&self, peer: u64, boot: &Boot, log_id: Option<LogId>) {
        if let Some(peer) = self.table.lock().peers.get_mut(&peer) {
            peer.record_ack(boot, log_id);
        }
    }

    fn record_vote(&self, peer: u64, boot: &Boot, vote: Vote) {
        if let Some(peer) = self.table.lock().peers.get_mut(&peer) {
            peer.record_vote(boot, vote);
        }
    }

    fn invalidate(&self, peer: u64, boot: &Boot) {
        if let Some(peer) = self.table.lock().peers.get_mut(&peer) {
            peer.invalidate(boot);
        }
    }
}

/// Keeps a non-member node in the peer table until dropped.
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
