//! Exactly one cluster forms, regardless of the order and timing of node starts.

use std::time::Duration;

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use super::writers::create_many;
use super::{Cluster, RESPONSE_TIME_MAX};
use crate::test_env;

/// Seconds after which nodes 1, 2 and 3 start.
const DELAYS_SECS: [[u64; 3]; 3] = [[0, 2, 5], [5, 0, 2], [2, 5, 0]];
const LONG_DELAYS_SECS: [[u64; 3]; 7] =
    [[0, 0, 0], [0, 0, 60], [0, 60, 0], [60, 0, 0], [60, 30, 0], [30, 60, 0], [30, 0, 60]];
/// Long enough for a cluster to form if it can.
const WAIT: Duration = Duration::from_secs(4);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forms_one_cluster_in_any_start_order() {
    let delays = if test_env::long() { &LONG_DELAYS_SECS[..] } else { &DELAYS_SECS[..] };
    join_all(delays.iter().copied().map(form)).await;
}

async fn form(delays_secs: [u64; 3]) {
    let mut cluster = Cluster::prepare(3);
    let started = Instant::now();
    let mut order: Vec<_> = delays_secs.into_iter().zip(1..).collect();
    order.sort_unstable();
    for (delay_secs, id) in order {
        sleep_until(started + Duration::from_secs(delay_secs)).await;
        cluster.spawn(id);
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let written = create_many(&cluster.client(), "formed", 6, 3, 0).await;
    cluster.expect_equal_state(&written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waits_for_majority_before_forming() {
    let mut cluster = Cluster::prepare(3);
    for start in 1..=2 {
        cluster.spawn(1);
        sleep(WAIT).await;
        expect_waiting(&cluster, 1, start).await;
        cluster.kill(1);
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
}

/// Asserts that the node is alive but not ready, and rejects writes promptly.
async fn expect_waiting(cluster: &Cluster, id: u64, start: u64) {
    let alive = cluster.request(id, Method::GET, "/healthz").send().await.unwrap();
    assert_eq!(alive.status(), 200);
    let ready = cluster.request(id, Method::GET, "/readyz").send().await.unwrap();
    assert_eq!(ready.status(), 503, "start {start}: a node alone must not form a cluster");
    let body = json!({"name": "a", "kind": "manual", "value": "x"});
    let started = Instant::now();
    let response = cluster.admin(id, Method::POST, "/v1/secrets").json(&body).send().await.unwrap();
    assert_eq!(response.status(), 503);
    assert!(response.headers().contains_key("retry-after"));
    assert!(started.elapsed() < RESPONSE_TIME_MAX, "responded after {:?}", started.elapsed());
    let metrics = cluster.request(id, Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    assert!(metrics.contains("\nhyperion_vault_raft_is_leader 0\n"), "{metrics}");
}

/// An isolated founding member with an empty disk cannot tell that the cluster already exists.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_wiped_node_does_not_form_cluster() {
    let Some(mut cluster) = Cluster::start_partitionable(3).await else { return };
    let formed = cluster.status(2).await.unwrap();
    cluster.kill(1);
    cluster.wipe(1);
    cluster.cut(1);
    cluster.spawn(1);
    let written = create_many(&cluster.client_for(&[2, 3]), "meanwhile", 6, 2, 0).await;
    sleep(WAIT).await;
    assert!(!cluster.is_ready(1).await, "a second cluster");
    cluster.heal();
    cluster.wait_ready(1).await;
    cluster.wait_voter(1).await;
    cluster.expect_one_cluster().await;
    assert_eq!(cluster.status(1).await.unwrap().cluster_id(), formed.cluster_id());
    cluster.expect_equal_state(&written).await;
}
