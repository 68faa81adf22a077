//! What this node keeps of one other node.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::identity::{PeerHistory, PeerIdentity, identify};
use crate::identity::{Boot, LineageId};
use crate::message::HeartbeatResponse;
use crate::transport::connection::Connection;
use crate::types::{LogId, MemberNode, Vote};

/// A peer that answered no longer ago than this is reachable: four heartbeats.
pub(crate) const REACHABLE_WITHIN: Duration = Duration::from_secs(1);
/// A peer can't reach this node if it responds to heartbeats for this long without sending any.
const ONE_WAY_AFTER: Duration = Duration::from_secs(2);

/// The way to a peer.
#[derive(Clone)]
pub(super) struct PeerLink {
    pub(super) connection: Arc<Connection>,
    /// Has the peer asked for a heartbeat at once.
    pub(super) wake: Arc<Notify>,
}

/// The last heartbeat of a peer, and what it says of it.
#[derive(Debug, Clone)]
pub(crate) struct Observation {
    pub(crate) heartbeat: HeartbeatResponse,
    pub(crate) received_at: Instant,
    pub(crate) identity: PeerIdentity,
    /// Heartbeats in a row, this one included, that gave this identity to this start.
    pub(crate) consecutive: u32,
    /// Index of the last entry that this start acknowledged to this node.
    pub(crate) acknowledged_index: Option<u64>,
}

impl Observation {
    pub(super) fn is_within(&self, limit: Duration, now: Instant) -> bool {
        now.saturating_duration_since(self.received_at) <= limit
    }
}

/// A node that this one asks for heartbeats.
pub(super) struct Peer {
    pub(super) address: String,
    pub(super) link: PeerLink,
    observation: Option<Observation>,
    history: PeerHistory,
    /// The start of an unbroken series of heartbeat responses during which the peer sent no heartbeat request.
    pub(super) one_way_since: Option<Instant>,
}

impl Peer {
    pub(super) fn new(address: String, connection: Connection) -> Peer {
        let link = PeerLink { connection: Arc::new(connection), wake: Arc::default() };
        Peer { address, link, observation: None, history: PeerHistory::default(), one_way_since: None }
    }

    /// Whether this node can reach the peer, but not the reverse.
    pub(super) fn is_one_way(&self, now: Instant) -> bool {
        self.observed_within(REACHABLE_WITHIN, now).zip(self.one_way_since).is_some_and(|(last, since)| {
            last.identity.is_verified() && last.received_at.saturating_duration_since(since) >= ONE_WAY_AFTER
        })
    }

    pub(super) fn observation(&self) -> Option<&Observation> {
        self.observation.as_ref()
    }

    /// The observation, if it is no older than `limit`.
    pub(super) fn observed_within(&self, limit: Duration, now: Instant) -> Option<&Observation> {
        self.observation().filter(|observation| observation.is_within(limit, now))
    }

    /// Takes in a heartbeat, and answers what the peer is by it. `record`: what the membership says of the peer.
    pub(super) fn observe(
        &mut self,
        heartbeat: HeartbeatResponse,
        received_at: Instant,
        record: Option<&MemberNode>,
        own_lineage_id: Option<LineageId>,
    ) -> PeerIdentity {
        let identity = identify(record, &self.history, own_lineage_id, &heartbeat);
        self.history.update(identity, &heartbeat);
        // A gap in the responses, such as a pause of this process, says nothing about the other direction.
        let is_unbroken = self.observed_within(REACHABLE_WITHIN, received_at).is_some();
        self.one_way_since = self.one_way_since.filter(|_| is_unbroken).or(Some(received_at));
        let before = self.observation.take();
        if before.as_ref().is_none_or(|before| before.identity != identity) {
            tracing::info!(peer = heartbeat.node_id, ?identity, boot = ?heartbeat.boot, "a peer answers");
        }
        let same =
            |before: &Observation| before.identity == identity && before.heartbeat.boot == heartbeat.boot;
        let consecutive = before.filter(same).map_or(1, |before| before.consecutive.saturating_add(1));
        let acknowledged_index = self.history.acknowledged_index(&heartbeat.boot);
        self.observation =
            Some(Observation { heartbeat, received_at, identity, consecutive, acknowledged_index });
        identity
    }

    /// Identifies the peer anew by what it last said, after the membership has changed.
    pub(super) fn identify_again(&mut self, record: Option<&MemberNode>, own_lineage_id: Option<LineageId>) {
        let Some(observation) = &mut self.observation else { return };
        observation.identity = identify(record, &self.history, own_lineage_id, &observation.heartbeat);
        observation.consecutive = 0;
        self.history.update(observation.identity, &observation.heartbeat);
        observation.acknowledged_index = self.history.acknowledged_index(&observation.heartbeat.boot);
    }

    pub(super) fn acknowledged(&mut self, boot: &Boot, log_id: Option<LogId>) {
        self.history.acknowledged(boot, log_id);
        if let Some(observation) = &mut self.observation {
            observation.acknowledged_index = self.history.acknowledged_index(&observation.heartbeat.boot);
        }
    }

    pub(super) fn voted(&mut self, boot: &Boot, vote: Vote) {
        self.history.voted(boot, vote);
    }

    /// Forgets the last heartbeat and asks for another.
    pub(super) fn observe_anew(&mut self) {
        self.observation = None;
        self.link.wake.notify_one();
    }

    /// Asks for another heartbeat, and forgets the last if it was of this start.
    pub(super) fn doubt(&mut self, boot: &Boot) {
        self.observation.take_if(|observation| observation.heartbeat.boot == *boot);
        self.link.wake.notify_one();
    }
}
