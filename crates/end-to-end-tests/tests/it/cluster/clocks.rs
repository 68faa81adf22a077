//! One member's clock is off by an hour. The skew must be reported and must not affect rotation or expiry, even if
//! that member is the leader.

use std::time::Duration;

use hyperion_vault_fixtures::faketime;
use hyperion_vault_fixtures::prerequisite::skip;
use reqwest::Method;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Cluster, until};
use crate::vault::expect;

const HOUR_MS: i64 = 3_600_000;
/// Tolerance for the reported clock skew.
const SKEW_SLACK_MS: i64 = 5_000;
/// Long enough for several runs of the background workers.
const ROUNDS: Duration = Duration::from_secs(4);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tolerates_fast_clock() {
    run_with_skew("+1h", HOUR_MS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tolerates_slow_clock() {
    run_with_skew("-1h", -HOUR_MS).await;
}

async fn run_with_skew(offset: &str, skew_ms: i64) {
    let Some(environment) = faketime::environment(offset) else { return skip("faketime") };
    let mut cluster = Cluster::prepare(3);
    let skewed_node = 3;
    for id in 1..=3 {
        cluster.set(id, "VAULT_ROTATION_POLL_SECS", "1");
    }
    for (name, value) in environment {
        cluster.set(skewed_node, name, &value);
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;

    for (leader, prefix) in [(1, "led-by-another"), (skewed_node, "led-by-it")] {
        cluster.make_leader(leader).await;
        expect_skew_shown(&cluster, leader, skewed_node, skew_ms).await;
        expect_schedule_unaffected(&cluster, prefix).await;
    }
}

async fn expect_skew_shown(cluster: &Cluster, queried_node: u64, skewed_node: u64, skew_ms: i64) {
    until(&format!("node {queried_node} shows the skew of node {skewed_node}"), async || {
        let status = cluster.status(queried_node).await?;
        let shown = status.node(skewed_node)["clock_skew_ms"].as_i64()?;
        ((shown - skew_ms).abs() < SKEW_SLACK_MS).then_some(())
    })
    .await;
}

/// Asserts on every node that a secret due in 2 s rotates and one due in 30 minutes does not.
async fn expect_schedule_unaffected(cluster: &Cluster, prefix: &str) {
    let (slow, fast) = (format!("{prefix}/slow"), format!("{prefix}/fast"));
    create_automatic(cluster, &slow, 1_800, 1_800).await;
    create_automatic(cluster, &fast, 2, 1).await;
    // This starts a 30-minute grace period for version 1.
    expect(cluster.admin(1, Method::POST, &format!("/v1/secrets/{slow}/rotate")), 200).await;
    let started = Instant::now();
    sleep(ROUNDS).await;
    for id in cluster.running() {
        let versions = cluster.admin(id, Method::GET, &format!("/v1/versions/{slow}"));
        let versions = expect(versions, 200).await;
        assert_eq!(versions.as_array().unwrap().len(), 2, "node {id}: {versions}");
        let old = cluster.request(id, Method::GET, &format!("/v1/secrets/{slow}?version=1"));
        expect(old, 200).await;
        let fast_now = version(cluster, id, &fast).await;
        let most = started.elapsed().as_secs() / 2 + 2;
        assert!(
            (2..=most).contains(&fast_now),
            "node {id}: version {fast_now} after {:?}",
            started.elapsed()
        );
    }
}

async fn create_automatic(cluster: &Cluster, name: &str, interval_secs: u64, grace_secs: u64) {
    let body = json!({"name": name, "kind": "automatic",
        "rotation_interval_secs": interval_secs, "grace_period_secs": grace_secs});
    expect(cluster.admin(1, Method::POST, "/v1/secrets").json(&body), 201).await;
}

async fn version(cluster: &Cluster, id: u64, name: &str) -> u64 {
    let read = cluster.request(id, Method::GET, &format!("/v1/secrets/{name}"));
    expect(read, 200).await["version"].as_u64().unwrap()
}
