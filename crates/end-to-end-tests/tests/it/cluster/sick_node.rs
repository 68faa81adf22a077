//! Clients and leadership leave a node that is worse off than its peers. Each test waits several seconds for the node's
//! own timeouts, so the simulation has the other cases.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::haproxy::{HaProxy, documented_config};
use super::rolling_restart::write_and_read;
use super::{Cluster, terminal, until};
use crate::test_env;
use crate::vault::{ADMIN, expect};
use crate::watch::stream::Stream;

/// Makes a load balancer's health check, and returns whether the node asks its clients to reconnect.
async fn turns_clients_away(cluster: &Cluster, id: u64) -> bool {
    cluster.request(id, Method::GET, "/servingz").send().await.unwrap();
    match cluster.request(id, Method::GET, "/healthz").send().await {
        Ok(response) => response.headers().get("connection").is_some_and(|value| value == "close"),
        // The check makes the node close its idle connections, and this request may just have taken one.
        Err(error) if error.is_request() && !error.is_connect() && !error.is_timeout() => true,
        Err(error) => panic!("{error:?}"),
    }
}

/// Regression test: the leader kept leading, rotated nothing, blamed the KMS and served no metrics.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_a_hung_disk_gives_up_its_work() {
    let cases = [("audit", "audit_log"), ("vault.redb", "disk_hung"), ("vault.raft", "disk_hung")];
    for (files, code) in cases.into_iter().take(if test_env::long() { cases.len() } else { 1 }) {
        let mut cluster = Cluster::prepare(3);
        cluster.allow_hung_disks();
        cluster.start_all().await;
        cluster.expect_one_cluster().await;
        let sick = cluster.leader().await;
        let secret = json!({"name": "auto", "kind": "automatic", "rotation_interval_secs": 1});
        expect(cluster.admin(sick, Method::POST, "/v1/secrets").json(&secret), 201).await;
        let mut watch = Stream::open(cluster.admin(sick, Method::GET, "/v1/watch")).await;

        let disk = cluster.hang_disk(sick, files);
        until("clients must reconnect", async || turns_clients_away(&cluster, sick).await.then_some(()))
            .await;
        let leader = cluster.leader_among(&cluster.others(&[sick])).await;
        let get = async |path| expect(cluster.admin(leader, Method::GET, path), 200).await;
        let before = get("/v1/secrets/auto").await["version"].clone();
        until("rotation resumes", async || {
            (get("/v1/secrets/auto").await["version"] != before).then_some(())
        })
        .await;
        expect_reports(&cluster, sick).await;
        assert_eq!(get("/v1/admin/cluster").await["impaired_nodes"][0]["code"], code);
        let checks = async {
            while turns_clients_away(&cluster, sick).await {
                sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::select! {
            _ = watch.rest() => {}
            () = checks => panic!("the node took its clients back"),
        }
        let (_, table) = terminal::run_at(&cluster, &[leader], &["cluster", "status"]);
        let title = if files == "audit" { "cannot write its audit log" } else { "cannot do its work" };
        assert!(table.contains(&format!("{title}: node {sick}")), "{table}");
        drop(disk);
    }
}

async fn expect_reports(cluster: &Cluster, sick: u64) {
    until("the metrics show the stall", async || {
        let response = cluster.request(sick, Method::GET, "/metrics").send().await.unwrap();
        let metrics = response.error_for_status().unwrap().text().await.unwrap();
        let is_zero = |name| metrics.contains(&format!("\nhyperion_vault_{name} 0\n"));
        (is_zero("raft_is_leader") && is_zero("cluster_committing") && !is_zero("disk_write_stall_ms"))
            .then_some(())
    })
    .await;
    assert!(!cluster.nodes[&sick].log().contains("KMS is unavailable"));
}

/// The node can't tell a partition from a lost quorum, so it lets the load balancer choose again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_of_a_lone_node_reconnect_and_still_read() {
    let Some(mut cluster) = Cluster::prepare_for_haproxy(3) else { return };
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let proxy = HaProxy::start(&cluster, &documented_config()).await;
    expect(cluster.admin(1, Method::POST, "/v1/secret/data/a").json(&json!({"data": {}})), 200).await;
    cluster.kill(2);
    cluster.kill(3);
    let client = proxy.client(1).http1_only().build().unwrap();
    until("the node closes connections", async || {
        let response = client.get(proxy.url("/healthz")).send().await.ok()?;
        (response.headers().contains_key("connection") && proxy.log().contains("vault-1 is DOWN"))
            .then_some(())
    })
    .await;
    for path in ["/v1/secrets/a", "/v1/secret/data/a"] {
        expect(client.get(proxy.url(path)).bearer_auth(ADMIN), 200).await;
    }
}

/// Regression test: a member was removed while the load balancer still sent it requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_behind_haproxy_fails_no_requests() {
    let Some(mut cluster) = Cluster::prepare_for_haproxy(3) else { return };
    if !test_env::long() {
        (1..=3).for_each(|id| cluster.set(id, "VAULT_SHUTDOWN_DELAY_SECS", "5"));
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let proxy = HaProxy::start(&cluster, &documented_config()).await;
    let stop = CancellationToken::new();
    let mut clients = JoinSet::new();
    for host in 2..5 {
        let kept = proxy.client(host).http1_only().build().unwrap();
        let new = proxy.client(host).pool_max_idle_per_host(0).build().unwrap();
        clients.spawn(write_and_read(kept, new, proxy.url(&format!("/v1/secret/data/{host}")), stop.clone()));
    }
    if test_env::long() {
        // The nodes learn of the load balancer from its first checks.
        sleep(Duration::from_secs(3)).await;
    }
    let leader = cluster.leader().await;
    expect(cluster.admin(leader, Method::DELETE, &format!("/v1/admin/cluster/nodes/{leader}")), 204).await;
    assert!(proxy.log().contains(&format!("vault-{leader} is DOWN")), "{}", proxy.log());
    sleep(Duration::from_millis(300)).await;
    stop.cancel();
    assert!(clients.join_all().await.iter().all(|count| *count > 3), "too little load");
}

/// Regression test: the node waited forever to close its files.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_hung_disk_still_stops() {
    let mut cluster = Cluster::prepare(1);
    cluster.allow_hung_disks();
    cluster.start_all().await;
    let disk = cluster.hang_disk(1, "vault.raft");
    expect(cluster.admin(1, Method::POST, "/v1/secret/data/a").json(&json!({"data": {}})), 503).await;
    until("the node notices", async || (!cluster.is_ready(1).await).then_some(())).await;
    assert_eq!(cluster.terminate(1).await.code(), Some(1));
    drop(disk);
    cluster.start_node(1).await;
}
