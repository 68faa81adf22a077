//! Commits commands locally or through the leader. Retrying after a lost response is safe, because the state machine
//! deduplicates proposals by origin.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::state::command::RaiseFeatureLevel;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::{
    Command, FIRST_FEATURE_LEVEL, ORIGINS_SINCE, Origin, Outcome, Proposal, Refusal,
};
use hyperion_vault_core::time::Timestamp;
use tokio::time::{sleep, timeout};

use super::{LEADER_CALL_TIMEOUT, ProposalGroups, ProposeError, RETRY_PAUSE};
use crate::consensus::{Consensus, Leadership};
use crate::limits::{PROPOSAL_BYTES_MAX, PROPOSE_TIMEOUT};
use crate::message::{ForwardedCommand, LeaderResponse, Rejection};
use crate::peers::{ClusterClock, Fitness, PeerTable};
use crate::state::{Applied, PendingProposal, PendingProposals, StateHandle};
use crate::storage::FreeSpace;
use crate::transport::connection::CallError;
use crate::types::EncodedProposal;

/// Allowance for a proposal's timestamp, origin and framing.
const PROPOSAL_OVERHEAD_BYTES: usize = 64;

/// The result of one write attempt.
pub(crate) enum WriteResult {
    /// Committed at this index. The outcome is available once this node applies the entry.
    Committed(u64),
    /// The target is not the leader. Nothing was written.
    NotLeader,
    /// The command may or may not be committed.
    Unknown,
    /// A failure that is not retried.
    Failed(ProposeError),
}

/// An in-flight command.
struct Submission {
    /// Its stamp is set by each local attempt.
    proposal: Proposal,
    pending: PendingProposal,
    /// Whether an attempt may have reached a log.
    may_be_written: bool,
    /// Whether the cluster deduplicates retries.
    is_repeatable: bool,
}

/// Measures an encoding without storing it.
struct ByteCount(usize);

impl minicbor::encode::Write for ByteCount {
    type Error = Infallible;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0 = self.0.saturating_add(bytes.len());
        Ok(())
    }
}

pub(crate) struct Proposer {
    pub(crate) consensus: Consensus,
    pub(crate) groups: ProposalGroups,
    pub(crate) state: StateHandle,
    pub(crate) pending: Arc<PendingProposals>,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) peers: Arc<PeerTable>,
    pub(crate) free_space: Arc<FreeSpace>,
    pub(crate) fitness: Arc<Fitness>,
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
                // The original entry arrived in a snapshot, so its outcome is unknown here.
                Err(ProposeError::NoQuorum)
            }
            // Both errors leave the outcome open. A halt can first show as a loss of leadership.
            Ok(Err(ProposeError::NoQuorum)) | Err(_) if self.consensus.fault().is_some() => {
                Err(ProposeError::Halted)
            }
            Ok(result) => result,
            Err(_) if submission.may_be_written => Err(ProposeError::NoQuorum),
            Err(_) => Err(ProposeError::NoLeader),
        }
    }

    fn submission(&self, command: Command) -> Result<Submission, ProposeError> {
        let level = self.cluster_level()?;
        if command.level() > level {
            return Err(ProposeError::NotYetSupported { needed: command.level(), level });
        }
        let mut size = ByteCount(PROPOSAL_OVERHEAD_BYTES);
        minicbor::encode(&command, &mut size).map_err(|_| ProposeError::Unencodable)?;
        if size.0 > PROPOSAL_BYTES_MAX {
            return Err(ProposeError::TooLarge { bytes: size.0 });
        }
        let pending = self.pending.add();
        let is_repeatable = level >= ORIGINS_SINCE;
        let proposal = unstamped(command, pending.origin);
        Ok(Submission { proposal, pending, may_be_written: false, is_repeatable })
    }

    fn cluster_level(&self) -> Result<u32, ProposeError> {
        meta::feature_level(&*self.state.view()).map_err(|_| ProposeError::Halted)
    }

    /// Falls back to the first level if the state is unreadable. That error halts the node elsewhere.
    pub(crate) fn cluster_level_or_first(&self) -> u32 {
        self.cluster_level().unwrap_or(FIRST_FEATURE_LEVEL)
    }

    async fn submit(&self, submission: &mut Submission) -> Result<Applied, ProposeError> {
        let mut leadership = self.consensus.leadership();
        loop {
            let now =
                *leadership.wait_for(|now| now.leader.is_some()).await.map_err(|_| ProposeError::Halted)?;
            // If a response was lost, the command may be in a log regardless of later attempts.
            let was_maybe_written = std::mem::replace(&mut submission.may_be_written, true);
            let Submission { proposal, pending, .. } = submission;
            let origin = pending.origin;
            let written = tokio::select! {
                biased;
                applied = pending.applied() => return Ok(applied),
                written = self.try_once(now, proposal, origin) => written,
                // The previous leader may never respond.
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

    async fn try_once(&self, now: Leadership, proposal: &mut Proposal, origin: Origin) -> WriteResult {
        match now.leader {
            Some(_) if now.is_local() => self.write(proposal).await,
            Some(leader) => self.forward(leader, &proposal.command, origin).await,
            None => WriteResult::NotLeader,
        }
    }

    /// Writes a command that a peer has forwarded to this leader.
    pub(crate) async fn write_forwarded(
        &self,
        forwarded: ForwardedCommand,
    ) -> Result<WriteResult, Rejection> {
        let command: Command =
            minicbor::decode(&forwarded.command).map_err(|_| Rejection::Malformed("unknown command"))?;
        // Only the leader checks that all members support a level.
        if matches!(command, Command::RaiseFeatureLevel(_)) {
            return Err(Rejection::Malformed("only the leader may raise the feature level"));
        }
        if self.cluster_level().is_ok_and(|level| command.level() > level) {
            return Err(Rejection::Malformed("the command exceeds the cluster's feature level"));
        }
        Ok(self.write(&mut unstamped(command, forwarded.origin)).await)
    }

    /// Appends a command as the leader, and waits until it is applied locally.
    async fn write(&self, proposal: &mut Proposal) -> WriteResult {
        // The timestamp needs clock samples from a majority.
        self.clock.wait_for_majority().await;
        proposal.stamp = self.clock.now();
        let Ok(encoded) = proposal.encode().inspect_err(|error| tracing::error!(%error, "proposal dropped"))
        else {
            return WriteResult::Failed(ProposeError::Unencodable);
        };
        if !self.free_space.take(encoded.len()) {
            // The reconciler is about to hand over to a node that has space.
            if self.free_space.is_full()
                && self.fitness.better_voter(|peer| !peer.heartbeat.is_full).is_some()
            {
                return WriteResult::NotLeader;
            }
            if !self.take_reserve(proposal).await {
                return WriteResult::Failed(ProposeError::DiskFull);
            }
        }
        self.groups.write(EncodedProposal(encoded.into())).await
    }

    /// Admits a command on a nearly full disk if its changes fit into its part of the reserve.
    async fn take_reserve(&self, proposal: &Proposal) -> bool {
        let Ok((class, bytes)) = self.state.view().reserve_needed(proposal) else { return false };
        self.free_space.take_reserve(class, bytes).await
    }

    async fn forward(&self, leader: u64, command: &Command, origin: Origin) -> WriteResult {
        let Ok(route) = self.peers.route(leader) else { return WriteResult::NotLeader };
        let Ok(encoded) = minicbor::to_vec(command) else {
            return WriteResult::Failed(ProposeError::Unencodable);
        };
        let forwarded = ForwardedCommand { command: encoded.into(), origin };
        match route.connection.propose(route.caller, forwarded, LEADER_CALL_TIMEOUT).await {
            Ok(LeaderResponse::Done(index)) => WriteResult::Committed(index),
            Ok(LeaderResponse::NotLeader { .. }) => WriteResult::NotLeader,
            Ok(LeaderResponse::Refused(_)) => WriteResult::Failed(ProposeError::DiskFull),
            Err(CallError::Rejected(Rejection::Malformed(_))) => WriteResult::Failed(ProposeError::NoQuorum),
            Err(CallError::Rejected(_)) => WriteResult::NotLeader,
            Ok(LeaderResponse::Unavailable(_)) | Err(_) => WriteResult::Unknown,
        }
    }

    /// Raises the feature level. The leader calls this once all members support `level`.
    pub(crate) async fn raise_feature_level(&self, level: u32) -> Result<(), ProposeError> {
        // An uninitialized cluster has no feature level to raise.
        if !meta::cluster(&*self.state.view()).is_ok_and(|cluster| cluster.is_some()) {
            return Ok(());
        }
        self.propose(Command::RaiseFeatureLevel(RaiseFeatureLevel { level })).await.map(drop)
    }
}

/// Returns a proposal that [`Proposer::write`] has yet to stamp.
fn unstamped(command: Command, origin: Origin) -> Proposal {
    Proposal { stamp: Timestamp::EPOCH, command, origin: Some(origin) }
}
