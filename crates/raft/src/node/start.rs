//! Node startup: storage, Raft, networking and background tasks.

mod compaction;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyperion_vault_core::ports::Clock;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

use self::compaction::Compaction;
use super::catch_up::{CatchUp, CatchUpStatus};
use super::consensus_config::consensus_config;
use super::peer_service::LocalPeerService;
use super::{Node, Running, StartError, clock_stall};
use crate::config::NodeConfig;
use crate::consensus::{Consensus, Raft, wait_for_stop};
use crate::disk::Disk;
use crate::executor::TaskSet;
use crate::fault::{Fault, FaultLatch, OnFault};
use crate::log_store::{LineageStore, LogReader, LogStore, LogWriter};
use crate::membership::{MembershipChanger, failover, form, reconciler, update_eligibility};
use crate::peers::{ClusterClock, Fitness, LocalNode, PeerTable, heartbeat, replacement};
use crate::proposal::{ProposalGroups, Proposer, ReadIndex};
use crate::snapshot::SnapshotDir;
use crate::state::{FlushPolicy, PendingProposals, StateHandle, StateMachine, StateWriter};
use crate::stats::StorageStats;
use crate::storage::{FreeSpace, Scrubber, Storage, marking_suspect, open_or_rebuild};
use crate::tls::TransportSecurity;
use crate::transport::connection::Connector;
use crate::transport::grpc_service::call_handler;
use crate::transport::network::Network;
use crate::transport::server::{Listener, serve};
use crate::types::{MemberNode, StoredMembership};

pub(super) async fn start(
    config: NodeConfig,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    on_fault: OnFault,
) -> Result<Node, StartError> {
    // Bind before opening the files, so that a failure doesn't increment the boot count.
    let listener = match config.listen {
        Some(address) => Some(listen(address).await?),
        None => None,
    };
    let stats = Arc::new(StorageStats::default());
    let latch = FaultLatch::new(marking_suspect(&disk, on_fault));
    let storage = open_or_rebuild(&config, &disk, &stats).await?;
    // A stored vote alone doesn't mean that the node has joined a cluster.
    let has_history = storage.recovered.last.is_some();
    let mut tasks = TaskSet::default();
    let core = Core::start(&config, &disk, storage, clock, (&stats, &latch), &mut tasks).await?;
    let wait_reason = form_or_resume(&core, &config, has_history, &mut tasks)
        .await
        .map_err(|error| start_error(&latch, &*error))?;
    let services = Services::new(&core, &mut tasks);
    if let Some(listener) = listener {
        let service = Arc::clone(&services.peer_service) as Arc<_>;
        tasks.spawn(serve(listener, config.security.clone(), service, config.node_id));
    }
    if let Some(network) = &config.network {
        tasks
            .spawn(network.serve(call_handler(Arc::clone(&services.peer_service) as Arc<_>, config.node_id)));
    }
    spawn_maintenance(&core, &services, &config, &disk, &mut tasks);
    tasks.spawn(Arc::clone(&services.proposer.fitness).monitor(Arc::clone(&stats)));
    let catch_up = watch_catch_up(&core, wait_reason, &mut tasks);
    tasks.spawn(guard_consensus(core.consensus.raft.clone(), latch));
    let log = core.log_writer;
    let state = core.state_writer;
    let running = Running { tasks, snapshots: core.snapshots, log, state, _disk: disk };
    Ok(Node {
        consensus: core.consensus,
        state: core.state,
        clock: core.clock,
        proposer: services.proposer,
        read_index: services.read_index,
        changer: services.changer,
        peer_service: services.peer_service,
        catch_up,
        stats,
        security: config.security,
        started_empty: !has_history,
        running: Mutex::new(Some(running)),
    })
}

async fn listen(address: SocketAddr) -> Result<Listener, StartError> {
    let bound = Listener::bind(address).await;
    bound.map_err(|error| StartError::Listen { address, reason: error.to_string() })
}

/// The Raft instance and its dependencies.
struct Core {
    consensus: Consensus,
    state: StateHandle,
    snapshots: Arc<SnapshotDir>,
    lineage: LineageStore,
    log: LogReader,
    pending: Arc<PendingProposals>,
    peers: Arc<PeerTable>,
    clock: Arc<ClusterClock>,
    free_space: Arc<FreeSpace>,
    log_writer: LogWriter,
    state_writer: StateWriter,
}

impl Core {
    async fn start(
        config: &NodeConfig,
        disk: &Arc<dyn Disk>,
        storage: Storage,
        clock: Arc<dyn Clock>,
        (stats, latch): (&Arc<StorageStats>, &Arc<FaultLatch>),
        tasks: &mut TaskSet,
    ) -> Result<Core, StartError> {
        let consensus_config = Arc::new(consensus_config(config)?);
        let policy = FlushPolicy { changes_bytes_max: config.checkpoint_bytes_max };
        let free_space = Arc::new(FreeSpace::new(Arc::clone(stats)));
        free_space.measure(&**disk, None);
        let health = storage.state.health();
        let entries = storage.log.entries();
        let spawn_error = |error: io::Error| StartError::Raft(error.to_string());
        let (state, state_writer) =
            StateWriter::start(storage.state, policy, Arc::clone(stats), Arc::clone(latch))
                .map_err(spawn_error)?;
        let recovered = storage.recovered;
        let gate = state.clone();
        let lineage_id = recovered.lineage_id;
        let (log, log_writer) =
            LogStore::start(storage.log, recovered, gate, Arc::clone(stats), Arc::clone(latch))
                .map_err(spawn_error)?;
        let lineage = log.lineage_store(lineage_id);
        let log_reader = log.reader();
        let clock = Arc::new(ClusterClock::new(config.node_id, clock));
        let local = LocalNode::new(config, storage.boot);
        let peers = PeerTable::new(local, Connector::new(config), lineage.clone(), Arc::clone(&clock));
        if storage.is_replaced {
            peers.replaced.cancel();
        }
        let pending = PendingProposals::new(config.node_id, storage.boot.nonce);
        let snapshots = Arc::clone(&storage.snapshots);
        let waiting = Arc::clone(&pending);
        let machine =
            StateMachine::new(state.clone(), snapshots, Arc::clone(stats), Arc::clone(latch), waiting);
        let scrubber =
            Scrubber::new(config, storage.verifier, health, machine.snapshot_builder(), Arc::clone(stats));
        let network = Network::new(Arc::clone(&peers) as Arc<_>);
        let raft = Raft::new(config.node_id, consensus_config, network, log, machine)
            .await
            .map_err(|error| start_error(latch, &error))?;
        let consensus = Consensus::new(raft, Arc::clone(latch), tasks);
        watch_membership(&consensus, &peers, tasks);
        watch_log(&consensus, &peers, tasks);
        let snapshots = storage.snapshots;
        tasks.spawn(scrubber.run(Arc::clone(latch)));
        let compaction = Compaction {
            raft: consensus.raft.clone(),
            log: entries,
            state: state.clone(),
            snapshots: Arc::clone(&snapshots),
            free_space: Arc::clone(&free_space),
            stats: Arc::clone(stats),
            snapshot_every_bytes: config.snapshot_every_bytes,
            eraser: log_writer.eraser(),
            disk: Arc::clone(disk),
            state_cache_bytes: config.state_cache_bytes,
        };
        tasks.spawn(compaction.run());
        Ok(Core {
            consensus,
            state,
            snapshots,
            lineage,
            log: log_reader,
            pending,
            peers,
            clock,
            free_space,
            log_writer,
            state_writer,
        })
    }
}

fn start_error(latch: &FaultLatch, error: &dyn std::error::Error) -> StartError {
    match latch.first() {
        Some(fault) => StartError::Fault(fault.clone()),
        None => StartError::Raft(error.to_string()),
    }
}

/// Propagates membership changes to the peer table and updates election eligibility.
fn watch_membership(consensus: &Consensus, peers: &Arc<PeerTable>, tasks: &mut TaskSet) {
    let mut members = consensus.raft.server_metrics();
    let consensus = consensus.clone();
    let peers = Arc::clone(peers);
    let apply = move |membership: Arc<StoredMembership>| {
        peers.set_membership(membership);
        update_eligibility(&consensus, &peers);
    };
    // Release the watch guard before the callback borrows it again, or a concurrent writer would deadlock.
    let membership = Arc::clone(&members.borrow_watched().membership_config);
    apply(membership);
    tasks.spawn(async move {
        let mut known = None;
        while members.changed().await.is_ok() {
            let (vote, membership) = {
                let metrics = members.borrow_and_update();
                (metrics.vote, Arc::clone(&metrics.membership_config))
            };
            // On a follower, the metrics also change with every append.
            let current = (vote, *membership.log_id());
            if known.replace(current) != Some(current) {
                apply(membership);
            }
        }
    });
}

/// Propagates the last log ID to the peer table.
fn watch_log(consensus: &Consensus, peers: &Arc<PeerTable>, tasks: &mut TaskSet) {
    let mut log = consensus.raft.data_metrics();
    let peers = Arc::clone(peers);
    peers.set_last_log_id(log.borrow_watched().last_log);
    tasks.spawn(async move {
        while log.changed().await.is_ok() {
            peers.set_last_log_id(log.borrow_and_update().last_log);
        }
    });
}

/// Resumes an existing cluster, forms a single-node cluster, or starts formation with peers. Returns a channel with
/// the reason for waiting.
///
/// A standalone voter starts an election immediately instead of waiting for the timeout.
async fn form_or_resume(
    core: &Core,
    config: &NodeConfig,
    has_history: bool,
    tasks: &mut TaskSet,
) -> Result<watch::Receiver<String>, Box<dyn std::error::Error + Send + Sync>> {
    let raft = &core.consensus.raft;
    let local = &core.peers.local;
    let (wait_reason, receiver) = watch::channel("no leader".to_owned());
    if has_history {
        // Only files that predate lineage IDs lack one.
        core.lineage.adopt(config.new_lineage_id()).await?;
        // A node with peers must hear from them first, because its single-voter membership may come from a stale
        // disk.
        if !local.has_peers()
            && update_eligibility(&core.consensus, &core.peers)
            && raft.voter_ids().eq([local.node_id])
        {
            raft.trigger().elect(false).await?;
        }
    } else if !config.forms_cluster {
        tracing::info!(
            "this node has no data and VAULT_FORM_CLUSTER is false, so it waits for the leader; if no other node is \
             left, rebuild the vault with `server init --kit`"
        );
        wait_reason.send_replace("waiting to be admitted by the leader".to_owned());
    } else if !local.has_peers() {
        core.lineage.adopt(config.new_lineage_id()).await?;
        let member = MemberNode { address: local.address.clone(), boot: Some(local.boot), votes: true };
        raft.initialize(BTreeMap::from([(local.node_id, member)])).await?;
    } else {
        let peers = Arc::clone(&core.peers);
        let lineage = core.lineage.clone();
        tasks.spawn(form(core.consensus.clone(), peers, lineage, config.new_lineage_id(), wait_reason));
    }
    Ok(receiver)
}

/// Request handlers for local callers and peers.
struct Services {
    proposer: Arc<Proposer>,
    read_index: ReadIndex,
    changer: Arc<MembershipChanger>,
    peer_service: Arc<LocalPeerService>,
}

impl Services {
    fn new(core: &Core, tasks: &mut TaskSet) -> Services {
        let consensus = &core.consensus;
        let state = &core.state;
        let peers = &core.peers;
        let clock = &core.clock;
        let free_space = &core.free_space;
        let proposer = Arc::new(Proposer {
            consensus: consensus.clone(),
            groups: ProposalGroups::start(consensus.raft.clone(), tasks),
            state: state.clone(),
            pending: Arc::clone(&core.pending),
            clock: Arc::clone(clock),
            peers: Arc::clone(peers),
            free_space: Arc::clone(free_space),
            fitness: Arc::new(Fitness::new(consensus.clone(), Arc::clone(peers), Arc::clone(free_space))),
        });
        let changer = MembershipChanger::new(consensus.clone(), Arc::clone(peers), Arc::clone(&proposer));
        let changer = Arc::new(changer);
        let read_index = ReadIndex::start(consensus.clone(), Arc::clone(peers), core.log.clone(), tasks);
        let peer_service = Arc::new(LocalPeerService {
            consensus: consensus.clone(),
            state: state.clone(),
            snapshots: Arc::clone(&core.snapshots),
            lineage: core.lineage.clone(),
            peers: Arc::clone(peers),
            clock: Arc::clone(clock),
            free_space: Arc::clone(free_space),
            proposer: Arc::clone(&proposer),
            read_index: read_index.clone(),
            changer: Arc::clone(&changer),
            app_handler: OnceLock::new(),
        });
        Services { proposer, read_index, changer, peer_service }
    }
}

/// Spawns the background tasks.
fn spawn_maintenance(
    core: &Core,
    services: &Services,
    config: &NodeConfig,
    disk: &Arc<dyn Disk>,
    tasks: &mut TaskSet,
) {
    if let TransportSecurity::Tls(tls) = &config.security {
        tasks.spawn(Arc::clone(tls).renew_when_due());
    }
    tasks.spawn(heartbeat::run(Arc::clone(&core.peers)));
    tasks.spawn(replacement::record(Arc::clone(&core.peers), Arc::clone(disk)));
    tasks.spawn(failover::run(core.consensus.clone(), Arc::clone(&core.peers)));
    tasks.spawn(reconciler::run(
        core.consensus.clone(),
        Arc::clone(&core.peers),
        Arc::clone(&services.proposer),
        Arc::clone(&services.changer),
    ));
    tasks.spawn(clock_stall::watch(core.state.clone(), Arc::clone(&core.clock)));
    tasks.spawn(checkpoint_at_intervals(core.state.clone(), config.checkpoint_interval));
    let peers = Arc::clone(&core.peers);
    tasks.spawn(Arc::clone(&core.free_space).monitor(Arc::clone(disk), move || peers.quorum_free_bytes()));
}

fn watch_catch_up(
    core: &Core,
    wait_reason: watch::Receiver<String>,
    tasks: &mut TaskSet,
) -> watch::Receiver<CatchUpStatus> {
    let (status, receiver) = watch::channel(CatchUpStatus::Waiting(wait_reason.borrow().clone()));
    let consensus = core.consensus.clone();
    let state = core.state.clone();
    let peers = Arc::clone(&core.peers);
    tasks.spawn(CatchUp { consensus, state, peers, wait_reason }.follow(status));
    receiver
}

/// Halts the node if Raft stops unexpectedly.
async fn guard_consensus(raft: Raft, latch: Arc<FaultLatch>) {
    let reason = wait_for_stop(&raft).await;
    latch.raise(Fault::Consensus(reason));
}

async fn checkpoint_at_intervals(state: StateHandle, interval: Duration) {
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if state.checkpoint().await.is_err() {
            return;
        }
    }
}
