//! Without a quorum, writes fail promptly. The cluster recovers when the quorum returns.

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::writers::{create_many, create_one};
use super::{Cluster, RESPONSE_TIME_MAX, until};
use crate::vault::expect;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_quorum_serves_only_local_reads() {
    let mut cluster = Cluster::start(3).await;
    let mut written = create_many(&cluster.client(), "before", 10, 2, 0).await;
    let last = cluster.leader().await;
    let dead = cluster.others(&[last]);
    dead.iter().for_each(|id| cluster.kill(*id));
    expect_no_quorum(&cluster, last).await;
    for id in dead {
        cluster.start_node(id).await;
        cluster.wait_voter(id).await;
    }
    cluster.wait_ready(last).await;
    written = written.merge(create_many(&cluster.client(), "after", 10, 2, 0).await);
    cluster.expect_equal_state(&written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_without_quorum_serves_only_local_reads() {
    let mut cluster = Cluster::start(3).await;
    let written = create_many(&cluster.client(), "before", 10, 2, 0).await;
    let leader = cluster.leader().await;
    let [last, other] = cluster.others(&[leader])[..] else { unreachable!() };
    let known = cluster.request(last, Method::GET, "/v1/secrets/before/0?consistency=linearizable");
    expect(known, 200).await;
    cluster.kill(other);
    cluster.kill(leader);
    expect_no_quorum(&cluster, last).await;
    cluster.start_all().await;
    cluster.expect_equal_state(&written).await;
}

/// Asserts that local reads succeed, while writes and linearizable reads fail within the deadline.
async fn expect_no_quorum(cluster: &Cluster, id: u64) {
    let body = json!({"name": "without-quorum", "kind": "manual", "value": "x"});
    let write = cluster.admin(id, Method::POST, "/v1/secrets").json(&body);
    expect_refused_in_time(write).await;
    let linearizable = "/v1/secrets/before/0?consistency=linearizable";
    expect_refused_in_time(cluster.request(id, Method::GET, linearizable)).await;

    let local = cluster.request(id, Method::GET, "/v1/secrets/before/0?consistency=local");
    assert_eq!(expect(local, 200).await["version"], 1);
    expect(cluster.admin(id, Method::GET, "/v1/secrets"), 200).await;
    expect(cluster.request(id, Method::GET, "/healthz"), 200).await;
    until("the node is not ready", async || (!cluster.is_ready(id).await).then_some(())).await;
    let status = cluster.status(id).await.unwrap();
    assert!(!status.quorum(), "{status:?}");
}

async fn expect_refused_in_time(request: reqwest::RequestBuilder) {
    let started = Instant::now();
    let response = request.send().await.unwrap();
    let (status, headers) = (response.status(), response.headers().clone());
    assert_eq!(status, 503, "{}", response.text().await.unwrap());
    assert!(headers.contains_key("retry-after"));
    assert!(started.elapsed() < RESPONSE_TIME_MAX, "responded after {:?}", started.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_nodes_tolerate_two_failures() {
    let mut cluster = Cluster::start(5).await;
    let mut written = create_many(&cluster.client(), "before", 10, 5, 0).await;
    let leader = cluster.leader().await;
    let followers = cluster.others(&[leader]);
    cluster.kill(leader);
    cluster.kill(followers[0]);
    cluster.leader_among(&followers[1..]).await;
    written = written.merge(create_many(&cluster.client_for(&followers[1..]), "with-3", 10, 3, 0).await);

    cluster.kill(followers[1]);
    expect_no_quorum(&cluster, followers[2]).await;
    cluster.start_node(followers[1]).await;
    written = written.merge(create_one(&cluster.client_for(&followers[1..]), "with-3-again").await);
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    cluster.expect_equal_state(&written).await;
}

/// A configured member that missed cluster formation joins automatically.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_member_joins_after_formation() {
    let mut cluster = Cluster::prepare(5);
    (1..=4).for_each(|id| cluster.spawn(id));
    cluster.wait_status("the cluster has formed", |status| status.members().len() == 5).await;
    cluster.start_node(5).await;
    cluster.wait_voter(5).await;
    let written = create_many(&cluster.client_for(&[1, 2, 3, 4]), "before", 10, 4, 0).await;
    let read: Value = expect(cluster.request(5, Method::GET, "/v1/secrets/before/0"), 200).await;
    assert_eq!(read["version"], 1);
    cluster.expect_equal_state(&written).await;
}
