//! Vault's operator commands work through a follower.

use reqwest::Method;
use serde_json::json;

use super::Cluster;
use crate::vault::expect;

const SNAPSHOT: &str = "/v1/sys/storage/raft/snapshot";
const SECRET: &str = "/v1/secret/data/app";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_saves_restores_and_moves_leadership() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let write =
        |word: &str| cluster.admin(leader, Method::POST, SECRET).json(&json!({"data": {"word": word}}));
    expect(write("saved"), 200).await;
    let file = cluster.admin(follower, Method::GET, SNAPSHOT).send().await.unwrap().bytes().await.unwrap();
    expect(write("later"), 200).await;
    expect(cluster.admin(follower, Method::POST, SNAPSHOT).body(file), 204).await;
    let read = expect(cluster.admin(leader, Method::GET, SECRET), 200).await;
    assert_eq!(read["data"]["data"]["word"], "saved");

    expect(cluster.admin(follower, Method::PUT, "/v1/sys/step-down"), 204).await;
    let successor = cluster.leader().await;
    assert_ne!(successor, leader);
    let status = expect(cluster.admin(successor, Method::GET, "/v1/sys/ha-status"), 200).await;
    let state =
        expect(cluster.admin(successor, Method::GET, "/v1/sys/storage/raft/autopilot/state"), 200).await;
    assert_eq!(state["data"]["voters"].to_string(), r#"["1","2","3"]"#);
    assert_eq!(state["data"]["servers"][successor.to_string()]["status"], "leader");
    let nodes = status["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 3);
    for (id, node) in (1..).zip(nodes) {
        assert_eq!(node["cluster_address"], cluster.raft_address(id));
        assert_eq!(node["active_node"], id == successor);
    }
}
