//! Several nodes of one cluster in one process, over real sockets.

mod damage;
mod disks;
mod membership;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hyperion_vault_core::state::command::InitializeCluster;
use hyperion_vault_core::state::table::{meta, secrets};
use hyperion_vault_core::state::{Command, FEATURE_LEVEL, Outcome};
use hyperion_vault_fixtures::port::drawn_socket;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_raft::{
    Applied, DataDir, DatabaseFile, Disk, Node, NodeConfig, ProposeError, Quarantine, StartError,
};
use redb::StorageBackend;
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

use crate::fixture::{clock, create, rows, secret_name};

const SOON: Duration = Duration::from_secs(15);

/// A directory on a disk whose free space a test sets.
struct DiskOfSetSpace {
    files: DataDir,
    free_bytes: Arc<AtomicU64>,
}

impl Disk for DiskOfSetSpace {
    fn open(&self, file: DatabaseFile) -> io::Result<Box<dyn StorageBackend>> {
        self.files.open(file)
    }

    fn quarantine(&self, files: Quarantine) -> io::Result<PathBuf> {
        self.files.quarantine(files)
    }

    fn directory(&self) -> &Path {
        self.files.directory()
    }

    fn snapshots(&self) -> &Path {
        self.files.snapshots()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(self.free_bytes.load(Ordering::Relaxed))
    }
}

/// Three members, some of them running.
struct TestCluster {
    free_bytes: BTreeMap<u64, Arc<AtomicU64>>,
    peers: BTreeMap<u64, String>,
    directories: BTreeMap<u64, TempDir>,
    running: BTreeMap<u64, Node>,
    starts: u8,
}

impl TestCluster {
    fn new() -> TestCluster {
        // Held until all are drawn, so that no two are the same.
        let drawn = [1, 2, 3].map(|id| (id, drawn_socket()));
        let peers = drawn.iter().map(|(id, socket)| (*id, socket.local_addr().unwrap().to_string()));
        TestCluster {
            peers: peers.collect(),
            free_bytes: [1, 2, 3].map(|id| (id, Arc::new(AtomicU64::new(u64::MAX)))).into(),
            directories: [1, 2, 3].map(|id| (id, tempfile::tempdir().unwrap())).into(),
            running: BTreeMap::new(),
            starts: 0,
        }
    }

    /// Formed and ready.
    async fn formed() -> TestCluster {
        let mut trio = TestCluster::new();
        for id in 1..=3 {
            trio.start(id).await;
        }
        trio.all_ready().await;
        let identity = Command::InitializeCluster(InitializeCluster { cluster_id: [9; 16] });
        trio.node(2).propose(identity).await.unwrap();
        trio.wait_level(FEATURE_LEVEL).await;
        trio
    }

    /// Waits until all running nodes are at this feature level; the leader raises it.
    async fn wait_level(&self, level: u32) {
        let has_it = |node: &Node| meta::feature_level(&*node.view()) == Ok(level);
        until("the level is raised", async || self.running.values().all(has_it).then_some(())).await;
    }

    async fn start(&mut self, id: u64) {
        self.try_start(id, SOON).await.unwrap();
    }

    async fn try_start(&mut self, id: u64, rebuild_wait: Duration) -> Result<(), StartError> {
        self.starts += 1;
        let mut config = NodeConfig::new(id, [self.starts; 40]);
        config.address = self.peers[&id].clone();
        config.listen = Some(self.peers[&id].parse::<SocketAddr>().unwrap());
        config.peers = self.peers.clone();
        config.snapshot_every_entries = 200;
        config.log_entries_kept = 50;
        config.rebuild_wait = rebuild_wait;
        let files = DataDir::open(self.directories[&id].path()).unwrap();
        let free_bytes = self.free_bytes.entry(id).or_insert_with(|| Arc::new(AtomicU64::new(u64::MAX)));
        let disk = Arc::new(DiskOfSetSpace { files, free_bytes: Arc::clone(free_bytes) });
        let node = Node::start(config, disk, clock(), Arc::new(|_| {})).await?;
        self.running.insert(id, node);
        Ok(())
    }

    async fn stop(&mut self, id: u64) {
        self.running.remove(&id).unwrap().shutdown().await.unwrap();
    }

    fn wipe(&mut self, id: u64) {
        self.directories.insert(id, tempfile::tempdir().unwrap());
    }

    async fn all_ready(&self) {
        for (id, node) in &self.running {
            let ready = node.wait_ready(SOON).await;
            assert!(ready.is_ok(), "node {id}: {:?} {:?}", node.catch_up_status(), node.status());
        }
    }

    fn node(&self, id: u64) -> &Node {
        &self.running[&id]
    }

    async fn leader(&self) -> u64 {
        let leads = || self.running.iter().find(|(_, node)| node.is_leader()).map(|(id, _)| *id);
        until("there is a leader", async || leads()).await
    }

    async fn follower(&self) -> u64 {
        let leader = self.leader().await;
        *self.running.keys().find(|id| **id != leader).unwrap()
    }

    /// Waits until all running nodes show the same rows.
    async fn assert_same_state(&self) {
        until("the nodes agree", async || {
            let states: Vec<_> = self.running.values().map(|node| rows(&node.view())).collect();
            states.windows(2).all(|pair| pair[0] == pair[1]).then_some(())
        })
        .await;
    }

    async fn wait_voters(&self, voters: &[u64]) {
        let deadline = Instant::now() + SOON;
        loop {
            let status = self.node(self.leader().await).cluster();
            let now: Vec<u64> = status.members.iter().filter(|m| m.voter).map(|m| m.node_id).collect();
            if now == voters {
                return;
            }
            assert!(Instant::now() < deadline, "voters are {now:?}: {status:?}");
            sleep(Duration::from_millis(50)).await;
        }
    }
}

async fn put(node: &Node, number: u64) -> Result<Applied, ProposeError> {
    node.propose(create(number, 100)).await
}

fn has(node: &Node, number: u64) -> bool {
    secrets::get(&*node.view(), &secret_name(number)).unwrap().is_some()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_at_any_node_is_read_where_it_was_made_and_after_a_barrier_everywhere() {
    let trio = TestCluster::formed().await;
    for id in 1..=3 {
        let written = put(trio.node(id), id).await.unwrap();
        assert!(matches!(written.outcome, Outcome::Applied(_)), "{written:?}");
        assert!(has(trio.node(id), id), "node {id} doesn't show its own write");
        for other in 1..=3 {
            let index = trio.node(other).barrier().await.unwrap();
            assert!(index >= written.log_index);
            assert!(has(trio.node(other), id), "node {other} doesn't show the write of node {id}");
        }
    }
    trio.assert_same_state().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_alone_waits_and_forms_nothing() {
    let mut trio = TestCluster::new();
    trio.start(1).await;
    sleep(Duration::from_secs(2)).await;
    assert!(!trio.node(1).is_ready());
    assert!(trio.node(1).cluster().members.is_empty());
    trio.start(3).await;
    sleep(Duration::from_secs(1)).await;
    assert!(!trio.node(1).is_ready() && !trio.node(3).is_ready(), "formed by two of three");
    trio.start(2).await;
    trio.all_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn when_the_leader_stops_the_others_go_on_and_it_comes_back() {
    let mut trio = TestCluster::formed().await;
    let leader = trio.leader().await;
    put(trio.node(leader), 1).await.unwrap();
    trio.stop(leader).await;
    let follower = *trio.running.keys().next().unwrap();
    put(trio.node(follower), 2).await.unwrap();
    trio.start(leader).await;
    trio.all_ready().await;
    assert!(has(trio.node(leader), 2));
    trio.assert_same_state().await;
    trio.wait_voters(&[1, 2, 3]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_disk_is_found_out_and_the_node_let_in_again() {
    let mut trio = TestCluster::formed().await;
    let follower = trio.follower().await;
    // More than the log keeps, so that a snapshot has to be sent.
    for number in 0..400 {
        put(trio.node(follower), number).await.unwrap();
    }
    trio.stop(follower).await;
    trio.wipe(follower);
    trio.start(follower).await;
    trio.all_ready().await;
    trio.wait_voters(&[1, 2, 3]).await;
    assert!(has(trio.node(follower), 399));
    put(trio.node(follower), 1_000).await.unwrap();
    trio.assert_same_state().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_nothing_is_acknowledged_and_reads_go_on() {
    let mut trio = TestCluster::formed().await;
    put(trio.node(1), 1).await.unwrap();
    trio.stop(2).await;
    trio.stop(3).await;
    let begun = Instant::now();
    assert!(matches!(put(trio.node(1), 2).await, Err(ProposeError::NoQuorum | ProposeError::NoLeader)));
    assert!(begun.elapsed() < Duration::from_secs(6));
    assert!(trio.node(1).barrier().await.is_err());
    assert!(has(trio.node(1), 1));
    trio.start(2).await;
    let back = timeout(SOON, async {
        while put(trio.node(1), 3).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    });
    back.await.unwrap();
}

/// The leader stood with a full disk, and refused each change, while the two others had room.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_room_gives_way_to_a_node_that_has_some() {
    let trio = TestCluster::formed().await;
    let full = trio.leader().await;
    trio.free_bytes[&full].store(1_024, Ordering::Relaxed);
    let deadline = Instant::now() + SOON;
    while !trio.node(full).is_full() {
        assert!(Instant::now() < deadline);
        sleep(Duration::from_millis(20)).await;
    }
    for number in 2..5 {
        put(trio.node(full), number).await.unwrap();
    }
    assert_ne!(trio.leader().await, full);
    assert!(trio.node(full).is_fuller_than_others());

    // Where no node has room, none hands over for it.
    for free in trio.free_bytes.values() {
        free.store(1_024, Ordering::Relaxed);
    }
    while trio.node(full).is_fuller_than_others() {
        assert!(Instant::now() < deadline);
        sleep(Duration::from_millis(20)).await;
    }
    while !matches!(put(trio.node(full), 6).await, Err(ProposeError::DiskFull)) {
        assert!(Instant::now() < deadline);
        sleep(Duration::from_millis(20)).await;
    }
}
