//! The Vault-compatible API has the native API's guarantees: read-your-writes on each node, and no loss of acknowledged
//! writes on failover. By default, its reads also see the writes of other nodes.

use std::collections::BTreeSet;

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::Cluster;
use super::lagging::Pair;
use super::network::Network;
use crate::vault::{ADMIN, expect};

const SECRETS: u64 = 12;

fn path(number: u64) -> String {
    format!("/v1/secret/data/vault/{number}")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kv_writes_survive_leader_crash() {
    let mut cluster = Cluster::start(3).await;
    for number in 0..SECRETS {
        let node = 1 + number % 3;
        let body = json!({"data": {"number": number}, "options": {"cas": 0}});
        expect(cluster.admin(node, Method::POST, &path(number)).json(&body), 200).await;
        let read = expect(cluster.admin(node, Method::GET, &path(number)), 200).await;
        assert_eq!(read["data"]["data"]["number"], number, "node {node} reads its own write");
    }
    let request = json!({"policies": ["default"], "ttl": "1h"});
    let made = expect(cluster.admin(1, Method::POST, "/v1/auth/token/create").json(&request), 200).await;
    let token = made["auth"]["client_token"].as_str().unwrap();

    let dead = cluster.leader().await;
    cluster.kill(dead);
    let others = cluster.others(&[dead]);
    cluster.leader_among(&others).await;
    for node in &others {
        let listed = "/v1/secret/metadata/vault?list=true&consistency=linearizable";
        let listed = expect(cluster.admin(*node, Method::GET, listed), 200).await;
        let names = listed["data"]["keys"].as_array().unwrap().iter().filter_map(Value::as_str);
        let expected: BTreeSet<_> = (0..SECRETS).map(|number| number.to_string()).collect();
        assert_eq!(names.map(str::to_owned).collect::<BTreeSet<_>>(), expected);
        for number in 0..SECRETS {
            let read = expect(cluster.admin(*node, Method::GET, &path(number)), 200).await;
            assert_eq!(read["data"]["data"]["number"], number, "node {node}");
        }
        let own = cluster.request(*node, Method::GET, "/v1/auth/token/lookup-self");
        expect(own.header("X-Vault-Token", token), 200).await;
    }

    // Only one check-and-set write for a version succeeds, even across nodes.
    let next = json!({"data": {}, "options": {"cas": 1}});
    expect(cluster.admin(others[0], Method::POST, &path(0)).json(&next), 200).await;
    let second = expect(cluster.admin(others[1], Method::POST, &path(0)).json(&next), 400).await;
    assert_eq!(second["errors"], json!(["check-and-set parameter did not match the current version"]));
}

/// Regression test: a follower served the old version, so a tool that reads, merges and writes dropped keys.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_follower_reads_every_acknowledged_write() {
    let Some(pair) = Pair::start().await else { return };
    for (mount, kind) in [("plain", "kv"), ("transit", "transit")] {
        pair.at_leader(&format!("POST sys/mounts/{mount}"), json!({"type": kind})).await;
    }
    let write = async |word: &str| {
        pair.at_leader("POST secret/data/app", json!({"data": {word: word}})).await;
        pair.at_leader("POST secret/metadata/app", json!({"custom_metadata": {"word": word}})).await;
        for path in ["plain/app", "cubbyhole/app", &format!("plain/{word}")] {
            pair.at_leader(&format!("POST {path}"), json!({"word": word})).await;
        }
        pair.at_leader(&format!("POST transit/keys/{word}"), json!({})).await;
        pair.policy(word, &["read"]).await;
    };
    write("earlier").await;
    let [revoked, _] = pair.token("earlier", 0).await;
    pair.stop_replication().await;
    write("later").await;
    pair.at_leader("POST auth/token/revoke", json!({"token": revoked})).await;
    pair.at_leader("POST sys/mounts/ssh", json!({"type": "ssh"})).await;
    pair.at_leader("POST ssh/config/ca", json!({"key_type": "ed25519"})).await;

    let get = |line| pair.at_follower(ADMIN, line, Value::Null);
    for line in ["GET secrets/app?consistency=local", "GET secret/data/app?consistency=local"] {
        assert!(expect(get(line), 200).await.to_string().contains("earlier"), "{line}");
    }
    let lines = [
        "GET secret/data/app",
        "GET secret/subkeys/app",
        "GET secret/metadata/app",
        "GET plain/app",
        "LIST plain",
        "GET cubbyhole/app",
        "LIST transit/keys",
        "LIST sys/policies/acl",
    ];
    let (responses, _, public) = tokio::join!(
        pair.race(lines.map(|line| (get(line), 200))),
        expect(pair.at_follower(&revoked, "GET secret/data/app", Value::Null), 403),
        pair.cluster.request(pair.follower, Method::GET, "/v1/ssh/public_key").send(),
    );
    for (line, response) in lines.iter().zip(responses) {
        assert!(response["data"].to_string().contains("later"), "{line}: {response}");
    }
    assert_eq!(public.unwrap().status(), 200);
}

/// Waits for two timeouts: one while the follower can reach the leader, and one until it notices that it can't.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stuck_follower_serves_stale_state_only_without_a_leader() {
    let Some(pair) = Pair::start().await else { return };
    pair.at_leader("POST secret/data/app", json!({"data": {}})).await;
    pair.stop_replication().await;
    pair.at_leader("POST secret/data/app", json!({"data": {}})).await;
    let reads = async |status| {
        let lines = ["GET secret/data/app", "GET secret/metadata/app", "LIST secret/metadata"];
        join_all(lines.map(|line| expect(pair.at_follower(ADMIN, line, Value::Null), status))).await
    };
    reads(503).await;
    pair.cluster.cut(pair.follower);
    assert_eq!(reads(200).await[0]["data"]["metadata"]["version"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn explicit_local_consistency_does_not_wait_for_the_leader() {
    let Some(network) = Network::partitionable() else { return };
    let mut cluster = Cluster::prepare_on(network, 3);
    (1..=3).for_each(|id| cluster.set(id, "VAULT_READ_CONSISTENCY", "local"));
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let leader = cluster.leader().await;
    let pair = Pair { follower: cluster.others(&[leader])[0], cluster, leader };
    pair.at_leader("POST secret/data/app", json!({"data": {}})).await;
    pair.stop_replication().await;
    pair.at_leader("POST secret/data/app", json!({"data": {}})).await;
    let read = expect(pair.at_follower(ADMIN, "GET secret/data/app", Value::Null), 200).await;
    assert_eq!(read["data"]["metadata"]["version"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_succeed_through_failover_and_loss_of_quorum() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    expect(cluster.admin(leader, Method::POST, &path(0)).json(&json!({"data": {}})), 200).await;
    cluster.kill(leader);
    join_all(cluster.running().into_iter().map(|id| expect(cluster.admin(id, Method::GET, &path(0)), 200)))
        .await;
    let leader = cluster.leader().await;
    cluster.kill(leader);
    expect(cluster.admin(cluster.running()[0], Method::GET, &path(0)), 200).await;
}
