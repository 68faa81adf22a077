//! Watches on nodes that lag, are cut off or stop.

use std::time::Duration;

use hyperion_vault_api::client::Watch;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::lagging::Pair;
use super::typed_client::client;
use crate::vault::{ADMIN, expect};
use crate::watch::stream::Stream;

async fn next_version(watch: &mut Watch) -> u64 {
    timeout(Duration::from_secs(30), watch.next()).await.unwrap().unwrap().version
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watcher_moves_between_nodes_without_gaps() {
    let Some(mut pair) = Pair::start().await else { return };
    let (leader, follower) = (pair.leader, pair.follower);
    let put = async |pair: &Pair| pair.at_leader("POST secret/data/app", json!({"data": {"a": "b"}})).await;
    let mut at_leader = Stream::open(pair.request(leader, ADMIN, "GET watch", Value::Null)).await;

    // The cursor is ahead of the follower, which must wait instead of refusing it or repeating a change.
    pair.stop_replication().await;
    put(&pair).await;
    assert_eq!(at_leader.events(1).await, ["created app 1"]);
    let line = format!("GET watch?consistency=local&after={}", at_leader.cursor);
    let resume = async {
        put(&pair).await;
        sleep(Duration::from_millis(300)).await;
        pair.cluster.network.unblock_raft_port(follower);
    };
    let (mut at_follower, ()) =
        tokio::join!(Stream::open(pair.at_follower(ADMIN, &line, Value::Null)), resume);
    assert_eq!(at_follower.events(1).await, ["updated app 2"]);

    // A node that is cut off ends its streams, and the client finds another.
    let nodes = [vec![follower], pair.cluster.others(&[leader, follower]), vec![leader]].concat();
    let mut watch = client(&pair.cluster, &nodes, 20).watch(&["app"], Some(&at_leader.cursor)).await.unwrap();
    assert_eq!(next_version(&mut watch).await, 2);
    pair.cluster.cut(follower);
    put(&pair).await;
    assert_eq!(next_version(&mut watch).await, 3);
    assert_eq!(at_follower.rest().await, [""; 0]);
    expect(pair.at_follower(ADMIN, "GET watch", Value::Null), 503).await;

    pair.cluster.heal();
    put(&pair).await;
    assert_eq!(next_version(&mut watch).await, 4);
    pair.cluster.wait_ready(follower).await;
    pair.cluster.kill(nodes[1]);
    put(&pair).await;
    assert_eq!(next_version(&mut watch).await, 5);
}
