//! A node that no longer applies the leader's commits used to stay ready and honour revoked tokens.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use hyperion_vault_core::state::FEATURE_LEVEL;
use hyperion_vault_fixtures::prerequisite::has;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::lagging::Pair;
use super::{Cluster, RESPONSE_TIME_MAX, until};
use crate::vault::{ADMIN, Vault, expect};

async fn expect_unready_in_time(cluster: &Cluster, id: u64) {
    let started = Instant::now();
    until("the node is not ready", async || (!cluster.is_ready(id).await).then_some(())).await;
    assert!(started.elapsed() < RESPONSE_TIME_MAX, "ready for {:?}", started.elapsed());
    expect(cluster.request(id, Method::GET, "/v1/sys/health"), 503).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_with_blocked_raft_port_is_not_ready() {
    let Some(pair) = Pair::start().await else { return };
    pair.at_leader("POST secret/data/app", json!({"data": {}})).await;
    pair.stop_replication().await;
    expect_unready_in_time(&pair.cluster, pair.follower).await;
    for line in ["GET secrets/app?consistency=local", "GET admin/problems"] {
        expect(pair.at_follower(ADMIN, line, Value::Null), 200).await;
    }
    pair.cluster.network.unblock_raft_port(pair.follower);
    pair.cluster.wait_ready(pair.follower).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_is_not_ready_and_enforces_staleness_bound() {
    let mut cluster = Cluster::prepare(3);
    (1..=3).for_each(|id| cluster.set(id, "VAULT_READ_STALENESS_MAX_SECS", "1"));
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let leader = cluster.leader().await;
    let [removed, kept] = cluster.others(&[leader])[..] else { unreachable!() };
    let secret = json!({"name": "app", "kind": "manual", "value": "v"});
    expect(cluster.admin(removed, Method::POST, "/v1/secrets").json(&secret), 201).await;
    expect(cluster.admin(leader, Method::DELETE, &format!("/v1/admin/cluster/nodes/{removed}")), 204).await;
    expect_unready_in_time(&cluster, removed).await;
    for path in ["/v1/secrets/app", "/v1/secrets/app?consistency=local", "/v1/secret/data/app"] {
        until("reads are refused", async || {
            let response = cluster.admin(removed, Method::GET, path).send().await.unwrap();
            response.text().await.unwrap().contains("VAULT_READ_STALENESS_MAX_SECS").then_some(())
        })
        .await;
        expect(cluster.admin(kept, Method::GET, path), 200).await;
    }
    assert!(cluster.status(removed).await.is_some(), "diagnostics remain available");

    // Regression: without a quorum, the load balancer fell back to the removed node and its old data.
    cluster.kill(leader);
    expect_unready_in_time(&cluster, kept).await;
    let refusal = cluster.request(removed, Method::GET, "/servingz?consistency=local").send().await.unwrap();
    assert!(refusal.text().await.unwrap().contains("not a member"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_quorum_stops_serving_secrets_but_not_status_or_published_keys() {
    let mut cluster = Cluster::prepare(2);
    cluster.set(1, "VAULT_READ_STALENESS_MAX_SECS", "2");
    cluster.start_all().await;
    cluster
        .wait_status("the level is raised", |status| status.feature_level() == Some(FEATURE_LEVEL.into()))
        .await;
    for (path, body, status) in [
        ("secrets", json!({"name": "app", "kind": "manual", "value": "v"}), 201),
        ("sys/mounts/pki", json!({"type": "pki"}), 204),
        ("pki/root/generate/internal", json!({"common_name": "Root", "key_type": "ec"}), 200),
    ] {
        expect(cluster.admin(1, Method::POST, &format!("/v1/{path}")).json(&body), status).await;
    }
    cluster.kill(2);
    let is_refused = async |request: RequestBuilder| {
        let text = request.send().await.unwrap().text().await.unwrap();
        text.contains("restore the quorum, or run `hyperion-vault cluster recover`")
    };
    let read = || cluster.request(1, Method::GET, "/v1/secrets/app");
    until("reads are refused", async || is_refused(read()).await.then_some(())).await;
    for path in ["secret/data/app", "secrets", "auth/token/lookup-self", "pki/cert/01", "pki/ocsp/AA"] {
        assert!(is_refused(cluster.admin(1, Method::GET, &format!("/v1/{path}"))).await, "{path}");
    }
    for (path, body) in
        [("batch/secrets", json!({"names": ["app"]})), ("secrets/app/verify", json!({"value": "v"}))]
    {
        assert!(
            is_refused(cluster.request(1, Method::POST, &format!("/v1/{path}")).json(&body)).await,
            "{path}"
        );
    }
    for path in [
        "/healthz",
        "/metrics",
        "/v1/admin/cluster",
        "/v1/admin/problems",
        "/v1/sys/seal-status",
        "/v1/pki/ca/pem",
        "/v1/pki/crl/pem",
        "/v1/identity/oidc/.well-known/keys",
    ] {
        assert_eq!(cluster.admin(1, Method::GET, path).send().await.unwrap().status(), 200, "{path}");
    }
    cluster.spawn(2);
    let read = || cluster.request(1, Method::GET, "/v1/secrets/app");
    until("reads work again", async || read().send().await.unwrap().status().is_success().then_some(()))
        .await;
}

/// Regression test: the native API served an old value, and to a token that the leader had revoked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn native_reads_at_a_lagging_follower_see_writes_and_revocations() {
    let Some(pair) = Pair::start().await else { return };
    pair.at_leader("POST secrets", json!({"name": "app", "kind": "manual", "value": "old"})).await;
    pair.policy("app", &["read"]).await;
    let [revoked, _] = pair.token("app", 0).await;
    pair.stop_replication().await;
    pair.at_leader("PUT secrets/app", json!({"value": "new"})).await;
    pair.at_leader("POST auth/token/revoke", json!({"token": revoked})).await;
    let responses = pair
        .race([
            (pair.at_follower(ADMIN, "GET secrets/app", Value::Null), 200),
            (pair.at_follower(ADMIN, "POST batch/secrets", json!({"names": ["app"]})), 200),
            (pair.at_follower(&revoked, "GET versions/app", Value::Null), 401),
        ])
        .await;
    assert_eq!([&responses[0]["value"], &responses[1][0]["value"]], ["new"; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_blocked_raft_port_hands_over() {
    let Some(pair) = Pair::start().await else { return };
    let (cluster, followers) = (&pair.cluster, pair.cluster.others(&[pair.leader]));
    cluster.network.block_raft_port(pair.leader);
    expect_unready_in_time(cluster, pair.leader).await;
    cluster.leader_among(&followers).await;
    for id in followers {
        cluster.wait_ready(id).await;
        expect(pair.request(id, ADMIN, "POST secret/data/app", json!({"data": {}})), 200).await;
        expect(pair.request(id, ADMIN, "GET secrets/app?consistency=linearizable", Value::Null), 200).await;
    }
    assert!(!cluster.is_ready(pair.leader).await);
    cluster.network.unblock_raft_port(pair.leader);
    cluster.wait_ready(pair.leader).await;
    assert_eq!(pair.at_leader("GET secrets/app?consistency=linearizable", Value::Null).await["version"], 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_remembers_lag_after_losing_leader() {
    let Some(pair) = Pair::start().await else { return };
    pair.stop_replication().await;
    pair.at_leader("POST secret/data/new", json!({"data": {}})).await;
    let read = || pair.at_follower(ADMIN, "GET secret/data/new", Value::Null);
    expect(read(), 503).await;
    pair.cluster.cut(pair.follower);
    // The first read waits until the node detects the partition.
    for _ in 0..2 {
        expect(read(), 503).await;
        assert!(!pair.cluster.is_ready(pair.follower).await);
    }
    pair.cluster.network.unblock_raft_port(pair.follower);
    pair.cluster.heal();
    pair.cluster.wait_ready(pair.follower).await;
    expect(read(), 200).await;
}

/// Delays the syncs of a node's Raft log until it is dropped.
struct HungDisk(Child);

impl HungDisk {
    fn attach(node: &Vault) -> HungDisk {
        let mut strace = Command::new("strace");
        strace.args(["-f", "-o", "/dev/null", "-e", "inject=fsync,fdatasync:delay_enter=60s"]);
        for file in std::fs::read_dir(node.data_dir()).unwrap() {
            strace.arg("-P").arg(file.unwrap().path());
        }
        let mut child = strace.args(["-p", &node.pid().to_string()]).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stderr.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains("attached")), "strace failed to attach");
        HungDisk(child)
    }
}

impl Drop for HungDisk {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_hung_disk_is_not_ready() {
    if !has("strace") {
        return;
    }
    let check = async |members| {
        let Some(cluster) = Cluster::start_partitionable(members).await else { return };
        let leader = cluster.leader().await;
        let node = cluster.others(&[leader]).pop().unwrap_or(leader);
        let disk = HungDisk::attach(&cluster.nodes[&node]);
        tokio::spawn(
            cluster.admin(leader, Method::POST, "/v1/secret/data/a").json(&json!({"data": {}})).send(),
        );
        expect_unready_in_time(&cluster, node).await;
        drop(disk);
        cluster.wait_ready(node).await;
    };
    tokio::join!(check(1), check(3));
}
