//! Transport tests over real sockets, against a fake node.

mod calls;
mod replication;
mod snapshots;
mod untrusted_peers;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_fixtures::clock::MockClock;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::connection::{CallError, Connection, Connector};
use super::network::{Network, PeerNetwork, PeerRoutes, Route, RouteError};
use super::peer_service::{AppendResultStream, AppendStream, PeerService};
use super::server::{Listener, serve};
use crate::disk::os_file_system;
use crate::identity::{Boot, LineageId};
use crate::message::{
    AppRequest, AppResponse, Caller, ForwardedCommand, HeartbeatResponse, LeaderResponse, MemberChange,
    MemberChangeResponse, Rejection, Role,
};
use crate::snapshot::{IncomingSnapshot, SnapshotDir};
use crate::tls::{ClusterSecret, NodeTls, TransportSecurity};
use crate::types::MemberNode;
use crate::types::{CommittedLeaderId, EncodedProposal, Entry, EntryPayload, LogId, TypeConfig, Vote};

const CALLER_ID: u64 = 1;
const CALLEE_ID: u64 = 2;
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// 2026-11-01, noon.
const NOON_MS: u64 = 1_793_534_400_000;

fn tls(node_id: u64) -> TransportSecurity {
    let secret = ClusterSecret::from_text(b"correct horse battery staple").unwrap();
    TransportSecurity::Tls(Arc::new(NodeTls::derived(&secret, node_id, MockClock::at(NOON_MS)).unwrap()))
}

fn boot(node_id: u64) -> Boot {
    Boot { disk_id: [u8::try_from(node_id).unwrap(); 16], count: 1, nonce: 7 }
}

fn caller() -> Caller {
    Caller {
        lineage_id: Some(LineageId([1; 16])),
        from: CALLER_ID,
        boot: boot(CALLER_ID),
        to: CALLEE_ID,
        to_boot: Some(boot(CALLEE_ID)),
        vote: None,
    }
}

fn leader() -> Vote {
    Vote::new_committed(3, CALLER_ID)
}

fn log_id(index: u64) -> LogId {
    LogId { leader_id: CommittedLeaderId { term: 3, node_id: CALLER_ID }, index }
}

fn entry(index: u64, bytes: usize) -> Entry {
    let proposal = EncodedProposal(Bytes::from(vec![index.to_le_bytes()[0]; bytes]));
    Entry { log_id: log_id(index), payload: EntryPayload::Normal(proposal) }
}

/// An append request with one entry.
fn append(index: u64, bytes: usize) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: leader(),
        prev_log_id: index.checked_sub(1).map(log_id),
        entries: vec![entry(index, bytes)],
        leader_commit: None,
    }
}

/// Records requests and returns configurable responses.
struct FakeNode {
    this: Weak<FakeNode>,
    rejects: Mutex<Option<Rejection>>,
    /// Withholds all responses while set.
    paused: watch::Sender<bool>,
    appended: Mutex<Vec<Entry>>,
    /// Rejects appends after the given number of entries.
    reject_after: Mutex<Option<(usize, Rejection)>>,
    installed: Mutex<Vec<Bytes>>,
    snapshots: Arc<SnapshotDir>,
    directory: TempDir,
}

impl FakeNode {
    fn new() -> Arc<FakeNode> {
        let directory = tempfile::tempdir().unwrap();
        Arc::new_cyclic(|this| FakeNode {
            this: this.clone(),
            rejects: Mutex::default(),
            paused: watch::Sender::new(false),
            appended: Mutex::default(),
            reject_after: Mutex::default(),
            installed: Mutex::default(),
            snapshots: Arc::new(SnapshotDir::open(os_file_system(), directory.path()).unwrap()),
            directory,
        })
    }

    fn reject(&self, rejection: Rejection) {
        *self.rejects.lock() = Some(rejection);
    }

    async fn wait_until_resumed(&self) {
        let mut paused = self.paused.subscribe();
        paused.wait_for(|paused| !paused).await.unwrap();
    }

    async fn admit(&self, from: &Caller) -> Result<(), Rejection> {
        assert_eq!(from, &caller());
        self.wait_until_resumed().await;
        self.rejects.lock().clone().map_or(Ok(()), Err)
    }

    fn take(&self, append: AppendEntriesRequest<TypeConfig>) -> Result<Option<LogId>, Rejection> {
        let mut appended = self.appended.lock();
        if let Some((after, rejection)) = &*self.reject_after.lock()
            && appended.len() >= *after
        {
            return Err(rejection.clone());
        }
        let last = append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id);
        appended.extend(append.entries);
        Ok(last)
    }
}

impl PeerService for FakeNode {
    fn heartbeat(&self, caller: Caller) -> BoxFuture<'_, Result<HeartbeatResponse, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            Ok(heartbeat_response())
        })
    }

    fn vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<VoteResponse<TypeConfig>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            Ok(VoteResponse::new(request.vote, request.last_log_id, true))
        })
    }

    fn pre_vote(
        &self,
        caller: Caller,
        request: VoteRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<VoteResponse<TypeConfig>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            Ok(VoteResponse::new(request.vote, None, false))
        })
    }

    fn append(
        &self,
        caller: Caller,
        appends: AppendStream,
    ) -> BoxFuture<'_, Result<AppendResultStream, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            let this = self.this.clone();
            let results: AppendResultStream = Box::pin(appends.then(move |append| {
                let this = this.upgrade().unwrap();
                async move {
                    this.wait_until_resumed().await;
                    this.take(append).map(Ok)
                }
            }));
            Ok(results)
        })
    }

    fn begin_snapshot<'a>(
        &'a self,
        caller: &'a Caller,
    ) -> BoxFuture<'a, Result<IncomingSnapshot, Rejection>> {
        Box::pin(async move {
            self.admit(caller).await?;
            Ok(self.snapshots.incoming().unwrap())
        })
    }

    fn install_snapshot(
        &self,
        caller: Caller,
        vote: Vote,
        received: IncomingSnapshot,
    ) -> BoxFuture<'_, Result<SnapshotResponse<TypeConfig>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            let file = received.finish().unwrap();
            let bytes = file.read_at(0, usize::try_from(file.bytes().unwrap()).unwrap()).unwrap();
            self.installed.lock().push(bytes);
            Ok(SnapshotResponse::new(vote))
        })
    }

    fn transfer_leader(
        &self,
        caller: Caller,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> BoxFuture<'_, Result<TransferLeaderResponse<TypeConfig>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            let expected = request.last_log_id().copied();
            Ok(Err(TransferLeaderError::LogNotFlushed { expected, actual: None }))
        })
    }

    fn propose(
        &self,
        caller: Caller,
        forwarded: ForwardedCommand,
    ) -> BoxFuture<'_, Result<LeaderResponse<u64>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            Ok(LeaderResponse::Done(forwarded.command.len() as u64))
        })
    }

    fn app_request(
        &self,
        caller: Caller,
        request: AppRequest,
    ) -> BoxFuture<'_, Result<AppResponse, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            Ok(AppResponse { bytes: Some(request.bytes) })
        })
    }

    fn read_index(&self, caller: Caller) -> BoxFuture<'_, Result<LeaderResponse<u64>, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            Ok(LeaderResponse::NotLeader { leader: Some(3) })
        })
    }

    fn change_members(
        &self,
        caller: Caller,
        change: MemberChange,
    ) -> BoxFuture<'_, Result<MemberChangeResponse, Rejection>> {
        Box::pin(async move {
            self.admit(&caller).await?;
            Ok(MemberChangeResponse::Unavailable(format!("{change:?}")))
        })
    }
}

fn heartbeat_response() -> HeartbeatResponse {
    HeartbeatResponse {
        node_id: CALLEE_ID,
        boot: boot(CALLEE_ID),
        lineage_id: None,
        clock: Timestamp::from_unix_ms(NOON_MS),
        role: Role::Follower,
        leader: Some(CALLER_ID),
        vote: leader(),
        last_log_id: Some(log_id(9)),
        applied_index: Some(8),
        feature_level: 2,
        version: "0.1.0".to_owned(),
        is_full: false,
        free_bytes: None,
        has_leader_exited: false,
        has_stalled_commits: false,
        kms: None,
        fitness: None,
    }
}

/// A listening node.
struct Callee {
    node: Arc<FakeNode>,
    address: SocketAddr,
    serving: JoinHandle<()>,
}

impl Callee {
    async fn start(security: TransportSecurity) -> Callee {
        Callee::start_at((Ipv4Addr::LOCALHOST, 0).into(), security).await
    }

    async fn start_at(address: SocketAddr, security: TransportSecurity) -> Callee {
        let listener = Listener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let node = FakeNode::new();
        let service = Arc::clone(&node) as Arc<dyn PeerService>;
        Callee { node, address, serving: tokio::spawn(serve(listener, security, service, CALLEE_ID)) }
    }

    fn connection(&self, security: TransportSecurity) -> Connection {
        Connector::Grpc(security).connection(CALLEE_ID, self.address.to_string())
    }

    /// Closes the port and all connections.
    async fn stop(self) -> SocketAddr {
        self.serving.abort();
        let _aborted = self.serving.await;
        self.address
    }
}

/// An openraft network client for the callee.
struct Sender {
    network: PeerNetwork,
    routes: Arc<RecordingRoutes>,
}

/// Provides a fixed route and records the callbacks.
struct RecordingRoutes {
    connection: Arc<Connection>,
    acknowledged: Mutex<Option<LogId>>,
    voted: Mutex<Option<Vote>>,
    invalidated: Mutex<bool>,
}

impl PeerRoutes for RecordingRoutes {
    fn route(&self, _peer: u64) -> Result<Route, RouteError> {
        Ok(Route { connection: Arc::clone(&self.connection), caller: caller() })
    }

    fn record_ack(&self, peer: u64, start: &Boot, log_id: Option<LogId>) {
        assert_eq!((peer, start), (CALLEE_ID, &boot(CALLEE_ID)));
        *self.acknowledged.lock() = log_id;
    }

    fn record_vote(&self, _peer: u64, _start: &Boot, vote: Vote) {
        *self.voted.lock() = Some(vote);
    }

    fn invalidate(&self, _peer: u64, _start: &Boot) {
        *self.invalidated.lock() = true;
    }
}

impl Sender {
    async fn to(callee: &Callee) -> Sender {
        let routes = Arc::new(RecordingRoutes {
            connection: Arc::new(callee.connection(TransportSecurity::Plain)),
            acknowledged: Mutex::default(),
            voted: Mutex::default(),
            invalidated: Mutex::default(),
        });
        let mut network = Network::new(Arc::clone(&routes) as Arc<dyn PeerRoutes>);
        let network = network.new_client(CALLEE_ID, &MemberNode::default()).await;
        Sender { network, routes }
    }
}

fn rpc_option(limit: Duration) -> RPCOption {
    RPCOption::new(limit)
}
