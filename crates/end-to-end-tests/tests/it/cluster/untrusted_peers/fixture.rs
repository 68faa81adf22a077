//! A cluster under write load, with checks that untrusted peers do not affect it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use hyperion_vault_core::state::FEATURE_LEVEL;
use reqwest::Method;

use super::super::writers::{Writers, create_many};
use super::super::{Cluster, until};
use crate::test_env;
use crate::vault::resident_bytes;

const WRITERS: usize = 2;
/// Maximum write latency during a test.
const WRITE_MAX: Duration = Duration::from_secs(2);
/// Maximum growth of a node's resident memory, regardless of the number of attempts.
const GROWTH_BYTES_MAX: u64 = 8 * 1_024 * 1_024;
/// Maximum growth of a node's server log.
const LOG_GROWTH_BYTES_MAX: u64 = 8 * 1_024;

pub(super) struct LoadedCluster {
    pub(super) cluster: Cluster,
    writers: Writers,
    before: BTreeMap<u64, Topology>,
    log_bytes: BTreeMap<u64, u64>,
}

/// The parts of the cluster status that must not change.
#[derive(Debug, PartialEq, Eq)]
struct Topology {
    cluster_id: Option<String>,
    leader: Option<u64>,
    term: u64,
    members: BTreeSet<u64>,
    voters: BTreeSet<u64>,
}

impl LoadedCluster {
    /// Starts three nodes with initial data and background writers.
    pub(super) async fn begin() -> LoadedCluster {
        let cluster = Cluster::start(3).await;
        create_many(&cluster.client(), "before", if test_env::long() { 200 } else { 20 }, 4, 1_000).await;
        cluster
            .wait_status("the level is raised", |status| status.feature_level() == Some(FEATURE_LEVEL.into()))
            .await;
        let writers = Writers::start_light(&cluster.client(), "load", WRITERS);
        let before = topologies(&cluster).await;
        let log_bytes = log_bytes(&cluster);
        LoadedCluster { cluster, writers, before, log_bytes }
    }

    /// Returns the node's Raft address.
    pub(super) fn port(&self, id: u64) -> SocketAddr {
        self.cluster.raft_address(id).parse().unwrap()
    }

    pub(super) fn leader_and_follower(&self) -> [u64; 2] {
        let leader = self.before.values().find_map(|topology| topology.leader).unwrap();
        [leader, self.cluster.others(&[leader])[0]]
    }

    /// Warms up, then runs `attempt` `tries` times and asserts that memory growth stays within the limit.
    pub(super) async fn expect_no_leak(&self, description: &str, tries: usize, attempt: impl AsyncFn(usize)) {
        const FIRST_TRIES: usize = 10;
        for number in 0..FIRST_TRIES {
            attempt(number).await;
        }
        let before = self.memory();
        for number in 0..tries {
            attempt(number).await;
        }
        self.repeat_until_loaded(async || attempt(0).await).await;
        self.expect_no_growth(description, &before);
    }

    /// Repeats `attempt` until each writer has created three secrets, so that even quick attempts overlap with writes.
    pub(super) async fn repeat_until_loaded(&self, attempt: impl AsyncFn()) {
        until("the writers have made progress", async || {
            attempt().await;
            for writer in 0..WRITERS {
                let third = self.cluster.request(1, Method::GET, &format!("/v1/secrets/load/{writer}/2"));
                third.send().await.unwrap().error_for_status().ok()?;
            }
            Some(())
        })
        .await;
    }

    /// Resident memory of each node, in bytes.
    pub(super) fn memory(&self) -> BTreeMap<u64, u64> {
        let nodes = self.cluster.nodes.iter();
        nodes.map(|(id, node)| (*id, resident_bytes(node.pid()))).collect()
    }

    #[track_caller]
    pub(super) fn expect_no_growth(&self, description: &str, before: &BTreeMap<u64, u64>) {
        for (id, now) in self.memory() {
            let growth = now.saturating_sub(before[&id]);
            println!("{description}: node {id} grew by {} KiB to {} KiB", growth >> 10, now >> 10);
            assert!(growth < GROWTH_BYTES_MAX, "{description}: node {id} grew by {growth} bytes");
        }
    }

    /// Asserts that the cluster is unchanged and that every write succeeded and was replicated.
    pub(super) async fn end(self) {
        self.end_with(&[1, 2, 3]).await;
    }

    /// Like [`LoadedCluster::end`], for tests that restart the nodes outside `undisturbed`.
    pub(super) async fn end_with(self, undisturbed: &[u64]) {
        let written = self.writers.stop().await;
        written.expect_no_failure();
        assert_eq!(written.stats.broken, Vec::<String>::new());
        assert!(written.stats.longest < WRITE_MAX, "{:?}", written.stats);
        if undisturbed.len() == self.before.len() {
            assert_eq!((written.stats.refused, written.stats.unavailable), (0, 0));
        }
        assert!(written.count() > 2 * WRITERS, "too little load: {}", written.count());
        assert_eq!(topologies(&self.cluster).await, self.before);
        let log_bytes = log_bytes(&self.cluster);
        for id in undisturbed {
            let growth = log_bytes[id] - self.log_bytes[id];
            println!("the log of node {id} grew by {growth} bytes");
            assert!(growth < LOG_GROWTH_BYTES_MAX, "the log of node {id} grew by {growth} bytes");
        }
        self.cluster.expect_equal_state(&written).await;
    }
}

async fn topologies(cluster: &Cluster) -> BTreeMap<u64, Topology> {
    let request = cluster.running().into_iter().map(async |id| {
        let status = cluster.status(id).await.unwrap();
        let topology = Topology {
            cluster_id: status.cluster_id().map(str::to_owned),
            leader: status.leader(),
            term: status.term(),
            members: status.members(),
            voters: status.voters(),
        };
        (id, topology)
    });
    join_all(request).await.into_iter().collect()
}

fn log_bytes(cluster: &Cluster) -> BTreeMap<u64, u64> {
    let length = |node: &crate::vault::Vault| node.log_path().metadata().unwrap().len();
    cluster.nodes.iter().map(|(id, node)| (*id, length(node))).collect()
}
