//! Network partitions must not cause lost writes or stale linearizable reads.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::client::Attempt;
use super::writers::{WriteResults, Writers, create_many, create_one};
use super::{Cluster, RESPONSE_TIME_MAX};
use crate::vault::expect;

const WRITERS: usize = 3;
/// The duration of a partition: several election timeouts.
const CUT: Duration = Duration::from_millis(1_500);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_leader_acknowledges_nothing() {
    let Some(cluster) = Cluster::start_partitionable(3).await else { return };
    create_many(&cluster.client(), "before", 3, 3, 0).await;
    let cut_off = cluster.leader().await;
    let rest = cluster.others(&[cut_off]);
    let writers = Writers::start_light(&cluster.client(), "load", WRITERS);
    cluster.cut(cut_off);
    let new = cluster.leader_among(&rest).await;
    let path = "/v1/secrets/before/0";
    expect(cluster.admin(new, Method::PUT, path).json(&json!({"value": "overtaking"})), 200).await;

    let started = Instant::now();
    let alone = cluster.client_for(&[cut_off]);
    let body = json!({"value": "of the cut off"});
    let write = alone.attempt(Method::PUT, path, &[], &body);
    let linearizable = format!("{path}?consistency=linearizable");
    let read = alone.attempt(Method::GET, &linearizable, &[], &Value::Null);
    let (write, read) = tokio::join!(write, read);
    assert!(matches!(write, Attempt::Unavailable), "{write:?}");
    assert!(matches!(read, Attempt::Unavailable), "{read:?}");
    assert!(started.elapsed() < RESPONSE_TIME_MAX, "responded after {:?}", started.elapsed());
    let local = cluster.request(cut_off, Method::GET, &format!("{path}?consistency=local"));
    assert_eq!(expect(local, 200).await["version"], 1, "stale local reads remain available");
    super::until("the node marks its responses", async || {
        let response = cluster.request(cut_off, Method::GET, "/healthz").send().await.unwrap();
        response.headers().contains_key("x-vault-stale").then_some(())
    })
    .await;
    assert!(!cluster.status(cut_off).await.unwrap().quorum());

    // Regression: a client that knew the other nodes kept reading the old value.
    for (ids, is_current) in [(vec![cut_off, new], true), (vec![cut_off, cut_off], false)] {
        let (code, value) = super::terminal::run_at(&cluster, &ids, &["secret", "get", "before/0"]);
        assert_eq!((code, value.contains("overtaking")), (Some(0), is_current), "{value}");
    }

    cluster.heal();
    cluster.wait_ready(cut_off).await;
    cluster.wait_voter(cut_off).await;
    let written = writers.stop().await;
    written.expect_no_failure();
    for id in cluster.running() {
        let read = expect(cluster.request(id, Method::GET, &linearizable), 200).await;
        assert_eq!(read["value"], "overtaking", "node {id}");
    }
    cluster.expect_equal_state(&written).await;
}

/// Regression test: for its first five seconds, a follower that was cut off served old values without marking them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_marks_reads_as_soon_as_it_is_cut_off() {
    let Some(cluster) = Cluster::start_partitionable(3).await else { return };
    let leader = cluster.leader().await;
    let cut_off = cluster.others(&[leader])[0];
    let path = "/v1/secret/data/app";
    let write = async |mode: &str| {
        expect(cluster.admin(leader, Method::POST, path).json(&json!({"data": {"MODE": mode}})), 200).await;
    };
    let is_marked = async |path: &str| {
        let response = cluster.admin(cut_off, Method::GET, path).send().await.unwrap();
        assert_eq!(response.status(), 200, "{path}");
        response.headers().contains_key("x-vault-stale")
    };
    write("old").await;
    assert!(!is_marked(path).await);
    cluster.cut(cut_off);
    write("new").await;

    assert!(!is_marked("/v1/secrets/app?consistency=local").await);
    assert_eq!(tokio::join!(is_marked(path), is_marked("/v1/secrets/app")), (true, true));
    for command in [&["run", "--all", "app", "--", "printenv", "MODE"][..], &["read", "secret/data/app"]] {
        let (code, output) = super::terminal::run_at(&cluster, &[cut_off, leader], command);
        assert_eq!((code, output.contains("new")), (Some(0), true), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn majority_survives_leader_partition() {
    let Some(cluster) = Cluster::start_partitionable(3).await else { return };
    let writers = Writers::start_light(&cluster.client(), "load", WRITERS);
    let mut written = WriteResults::default();
    for cut in [Cluster::drop_outbound, Cluster::drop_inbound, Cluster::unplug] {
        let cut_off = cluster.leader().await;
        cut(&cluster, cut_off);
        let rest = cluster.others(&[cut_off]);
        let new = cluster.leader_among(&rest).await;
        let name = format!("without/{}", written.count());
        written = written.merge(create_one(&cluster.client_for(&[new]), &name).await);
        sleep(CUT).await;
        cluster.heal();
        cluster.wait_ready(cut_off).await;
        cluster.wait_voter(cut_off).await;
    }
    written = written.merge(writers.stop().await);
    written.expect_no_failure();
    cluster.expect_equal_state(&written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitioned_follower_causes_no_election() {
    let Some(cluster) = Cluster::start_partitionable(3).await else { return };
    let leader = cluster.leader().await;
    let term = cluster.status(leader).await.unwrap().term();
    let [cut_off, other] = cluster.others(&[leader])[..] else { unreachable!() };
    let writers = Writers::start_light(&cluster.client_for(&[leader, other]), "load", WRITERS);
    for cut in [Cluster::drop_outbound, Cluster::drop_inbound, Cluster::cut, Cluster::unplug] {
        cut(&cluster, cut_off);
        sleep(CUT).await;
        cluster.heal();
        cluster.wait_ready(cut_off).await;
        cluster.wait_voter(cut_off).await;
    }
    let written = writers.stop().await;
    written.expect_no_failure();
    assert_eq!(written.stats.unavailable, 0, "clients of other nodes must be unaffected");
    let status = cluster.status(leader).await.unwrap();
    assert_eq!((status.leader(), status.term()), (Some(leader), term), "no election was won or forced");
    cluster.expect_equal_state(&written).await;
}

/// The third node can reach both sides. The cluster must stay available and must never have two committing leaders.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tolerates_one_way_link_failure() {
    let Some(cluster) = Cluster::start_partitionable(3).await else { return };
    let leader = cluster.leader().await;
    let [partitioned, other] = cluster.others(&[leader])[..] else { unreachable!() };
    let writers = Writers::start_light(&cluster.client_for(&[leader, other]), "load", WRITERS);
    cluster.network.silence(leader, partitioned);
    sleep(2 * CUT).await;
    cluster.heal();
    cluster.wait_ready(partitioned).await;
    cluster.wait_voter(partitioned).await;
    let written = writers.stop().await;
    written.expect_no_failure();
    assert!(written.stats.longest < RESPONSE_TIME_MAX, "a write took {:?}", written.stats.longest);
    cluster.expect_equal_state(&written).await;
}
