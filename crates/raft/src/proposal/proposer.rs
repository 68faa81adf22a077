//! Has commands committed: written to this node's own log where it leads, else by way of the leader; again after an
//! answer was lost, because the state machine applies one origin once.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::state::command::RaiseFeatureLevel;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::{
    Command, FIRST_FEATURE_LEVEL, ORIGINS_SINCE, Origin, Outcome, Proposal, Refusal,
};
use openraft::errors::{ClientWriteError, RaftError};
use tokio::time::{sleep, timeout};

use super::{LEADER_CALL_TIMEOUT, ProposeError, RETRY_PAUSE};
use crate::consensus::{Consensus, Leadership};
use crate::limits::{PROPOSAL_BYTES_MAX, PROPOSE_TIMEOUT};
use crate::message::{ForwardedCommand, LeaderResponse, Rejection};
use crate::peers::{ClusterClock, PeerTable};
use crate::state::{Applied, PendingProposal, PendingProposals, StateHandle};
use crate::storage::FreeSpace;
use crate::transport::connection::CallError;
use crate::types::EncodedProposal;

/// What an encoded proposal has beside its command: stamp, origin and their framing.
const PROPOSAL_OVERHEAD_BYTES: usize = 64;

/// What became of one try to have a command written.
pub(crate) enum WriteResult {
    /// It is committed, as this entry. Its outcome follows when this node has applied it.
    Committed(u64),
    /// The node that was asked doesn't lead. Nothing was written.
    NotLeader,
    /// Whether it was or will be written is not known.
    Unknown,
    /// It can't be written; trying again won't help.
    Failed(ProposeError),
}

/// One command on its way.
struct Submission {
    command: Command,
    encoded: Bytes,
    pending: PendingProposal,
    /// It may stand in a log.
    may_be_written: bool,
    /// Writing it twice is harmless.
    is_repeatable: bool,
}

/// Has commands committed and applied.
pub(crate) struct Proposer {
    pub(crate) consensus: Consensus,
    pub(crate) state: StateHandle,
    pub(crate) pending: Arc<PendingProposals>,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) peers: Arc<PeerTable>,
    pub(crate) free_space: Arc<FreeSpace>,
}

impl Proposer {
    /// See [`Node::propose`](crate::Node::propose).
    pub(crate) async fn propose(&self, command: Command) -> Result<Applied, ProposeError> {
        self.propose_within(command, PROPOSE_TIMEOUT).await
    }

    pub(crate) async fn propose_within(
        &self,
        command: Command,
        limit: Duration,
    ) -> Result<Applied, ProposeError> {
        let mut submission = self.submission(command)?;
        let applied = timeout(limit, self.submit(&mut submission)).await;
        match applied {
            Ok(Ok(Applied { outcome: Outcome::Refused(Refusal::AppliedBefore), .. })) => {
                // Its first entry came with a snapshot: it was applied, but its outcome isn't known here.
                Err(ProposeError::NoQuorum)
            }
            Ok(result) => result,
            Err(_) if self.consensus.fault().is_some() => Err(ProposeError::Halted),
            Err(_) if submission.may_be_written => Err(ProposeError::NoQuorum),
            Err(_) => Err(ProposeError::NoLeader),
        }
    }

    fn submission(&self, command: Command) -> Result<Submission, ProposeError> {
        let level = self.cluster_level()?;
        if command.level() > level {
            return Err(ProposeError::NotYetSupported { needed: command.level(), level });
        }
        let encoded = Bytes::from(minicbor::to_vec(&command).map_err(|_| ProposeError::Unencodable)?);
        let bytes = encoded.len().saturating_add(PROPOSAL_OVERHEAD_BYTES);
        if bytes > PROPOSAL_BYTES_MAX {
            return Err(ProposeError::TooLarge { bytes });
        }
        let (pending, is_repeatable) = (self.pending.add(), level >= ORIGINS_SINCE);
        Ok(Submission { command, encoded, pending, may_be_written: false, is_repeatable })
    }

    /// The level of commands that the cluster uses.
    fn cluster_level(&self) -> Result<u32, ProposeError> {
        meta::feature_level(&*self.state.view()).map_err(|_| ProposeError::Halted)
    }

    /// The same; the first where the state can't tell, which halts the node elsewhere.
    pub(crate) fn cluster_level_or_first(&self) -> u32 {
        self.cluster_level().unwrap_or(FIRST_FEATURE_LEVEL)
    }

    async fn submit(&self, submission: &mut Submission) -> Result<Applied, ProposeError> {
        let mut leadership = self.consensus.leadership();
        loop {
            let now =
                *leadership.wait_for(|now| now.leader.is_some()).await.map_err(|_| ProposeError::Halted)?;
            // Once the answer to a try was lost, it may stand in a log whatever becomes of the next.
            let was_maybe_written = std::mem::replace(&mut submission.may_be_written, true);
            let Submission { command, encoded, pending, .. } = submission;
            let origin = pending.origin;
            let written = tokio::select! {
                biased;
                applied = pending.applied() => return Ok(applied),
                written = self.try_once(now, command, encoded, origin) => written,
                // The leader that was asked may never answer.
                _ = leadership.wait_for(|later| *later != now) => WriteResult::Unknown,
            };
            match written {
                WriteResult::Committed(_) => return Ok(pending.applied().await),
                WriteResult::NotLeader => submission.may_be_written = was_maybe_written,
                WriteResult::Unknown if submission.is_repeatable => {}
                WriteResult::Unknown => return Err(ProposeError::NoQuorum),
                WriteResult::Failed(_) if was_maybe_written => return Err(ProposeError::NoQuorum),
                WriteResult::Failed(error) => return Err(error),
            }
            tokio::select! {
                biased;
                applied = submission.pending.applied() => return Ok(applied),
                () = sleep(RETRY_PAUSE) => {}
            }
        }
    }

    async fn try_once(
        &self,
        now: Leadership,
        command: &Command,
        encoded: &Bytes,
        origin: Origin,
    ) -> WriteResult {
        match now.leader {
            Some(_) if now.is_here() => self.write(command.clone(), origin).await,
            Some(leader) => self.forward(leader, ForwardedCommand { command: encoded.clone(), origin }).await,
            None => WriteResult::NotLeader,
        }
    }

    /// Writes a command that another node has forwarded to this one, which leads.
    pub(crate) async fn write_forwarded(
        &self,
        forwarded: ForwardedCommand,
    ) -> Result<WriteResult, Rejection> {
        let command: Command =
            minicbor::decode(&forwarded.command).map_err(|_| Rejection::Malformed("unknown command"))?;
        // The leader raises it, which alone knows what every member can apply.
        if matches!(command, Command::RaiseFeatureLevel(_)) {
            return Err(Rejection::Malformed("the feature level is the leader's to raise"));
        }
        if self.cluster_level().is_ok_and(|level| command.level() > level) {
            return Err(Rejection::Malformed("a command above the level of the cluster"));
        }
        Ok(self.write(command, forwarded.origin).await)
    }

    /// Writes a command into the log of this node, which leads, and waits until it is applied here.
    async fn write(&self, command: Command, origin: Origin) -> WriteResult {
        // The leader's stamp is the cluster's time, which one node alone doesn't know.
        self.clock.wait_for_majority().await;
        let proposal = Proposal { stamp: self.clock.now(), command, origin: Some(origin) };
        let Ok(encoded) = proposal.encode().inspect_err(|error| tracing::error!(%error, "proposal dropped"))
        else {
            return WriteResult::Failed(ProposeError::Unencodable);
        };
        if !self.free_space.take(encoded.len()) {
            // The reconciler is about to hand over to a node that has space.
            if self.successor_with_free_space().is_some() {
                return WriteResult::NotLeader;
            }
            if !self.take_reserve(&proposal) {
                return WriteResult::Failed(ProposeError::DiskFull);
            }
        }
        match self.consensus.raft.client_write(EncodedProposal(encoded.into())).await {
            Ok(written) => WriteResult::Committed(written.log_id.index),
            // Refused before it was appended: this node doesn't lead, or not yet.
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => WriteResult::NotLeader,
            Err(RaftError::APIError(_)) => WriteResult::Unknown,
            Err(RaftError::Fatal(_)) => WriteResult::Failed(ProposeError::Halted),
        }
    }

    /// Admits a deletion on a nearly full disk if its changes fit into the reserve.
    fn take_reserve(&self, proposal: &Proposal) -> bool {
        proposal.command.is_removal()
            && self
                .state
                .view()
                .flush_bytes(proposal)
                .is_ok_and(|bytes| self.free_space.take_for_removal(bytes))
    }

    async fn forward(&self, leader: u64, forwarded: ForwardedCommand) -> WriteResult {
        let Ok(route) = self.peers.route(leader) else { return WriteResult::NotLeader };
        match route.connection.propose(route.caller, forwarded, LEADER_CALL_TIMEOUT).await {
            Ok(LeaderResponse::Done(index)) => WriteResult::Committed(index),
            Ok(LeaderResponse::NotLeader { .. }) => WriteResult::NotLeader,
            Ok(LeaderResponse::Refused(_)) => WriteResult::Failed(ProposeError::DiskFull),
            Err(CallError::Rejected(Rejection::Malformed(_))) => WriteResult::Failed(ProposeError::NoQuorum),
            Err(CallError::Rejected(_)) => WriteResult::NotLeader,
            Ok(LeaderResponse::Unavailable(_)) | Err(_) => WriteResult::Unknown,
        }
    }

    /// Has the level of the cluster's commands raised; the leader alone does, once every member can follow.
    pub(crate) async fn raise_feature_level(&self, level: u32) -> Result<(), ProposeError> {
        // Before the cluster has its identity there is no level to raise.
        if !meta::cluster(&*self.state.view()).is_ok_and(|cluster| cluster.is_some()) {
            return Ok(());
        }
        self.propose(Command::RaiseFeatureLevel(RaiseFeatureLevel { level })).await.map(drop)
    }

    /// Where this node's disk is nearly full: the voter with most of the log whose disk isn't.
    pub(crate) fn successor_with_free_space(&self) -> Option<u64> {
        if !self.free_space.is_full() {
            return None;
        }
        self.peers.most_advanced_voter(|heartbeat| !heartbeat.is_full)
    }
}
