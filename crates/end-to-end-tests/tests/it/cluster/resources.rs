//! Bounds on waiting time, log volume and file descriptors.

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::{Cluster, RESPONSE_TIME_MAX};
use crate::vault::{Vault, expect};

/// A write that queued behind another waited twice, and each failed heartbeat was logged. Takes the 5 s of the deadline.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quorum_loss_bounds_latency_and_logging() {
    let mut cluster = Cluster::prepare(3);
    (1..=3).for_each(|id| cluster.unset(id, "VAULT_LOG"));
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let leader = cluster.leader().await;
    let write = |cluster: &Cluster| {
        cluster.admin(leader, Method::POST, "/v1/secret/data/app").json(&json!({"data": {}}))
    };
    expect(write(&cluster), 200).await;
    let logged = cluster.nodes[&leader].log().len();
    cluster.others(&[leader]).into_iter().for_each(|id| cluster.kill(id));
    let started = Instant::now();
    join_all((0..4).map(|_| expect(write(&cluster), 503))).await;
    assert!(started.elapsed() < RESPONSE_TIME_MAX, "responded after {:?}", started.elapsed());
    let log = cluster.nodes[&leader].wait_for_log("Unreachable").await;
    assert!(log.len() - logged < 8_000, "{}", &log[logged..]);
}

/// Idle clients took every descriptor, and the node stopped when storage next opened a file.
#[tokio::test]
async fn idle_clients_leave_descriptors_for_storage() {
    let launcher = ["prlimit", "--nofile=64:160"].map(str::to_owned).to_vec();
    let mut vault = Vault::prepare(&[]).launched_by(launcher);
    vault.resume();
    assert!(vault.log().contains(r#""files":160,"connections_max":80"#), "{}", vault.log());
    let backup = vault.admin(Method::GET, "/v1/backup").send().await.unwrap();
    let media_type = backup.headers()["content-type"].clone();
    let backup = backup.bytes().await.unwrap();
    let mut idle = Vec::new();
    for _ in 0..170 {
        idle.push(TcpStream::connect(vault.address()).await.unwrap());
    }
    // Uses the connection from before, and opens a file to spool the upload.
    let restore = vault.admin(Method::POST, "/v1/restore?dry_run=true");
    expect(restore.header("content-type", media_type).body(backup), 200).await;
}

/// The connection was closed without notice, so the client's next request failed.
#[tokio::test]
async fn early_rejection_sends_connection_close() {
    let vault = Vault::start(&[]);
    let mut stream = TcpStream::connect(vault.address()).await.unwrap();
    stream
        .write_all(b"POST /v1/secrets HTTP/1.1\r\nhost: localhost\r\ncontent-length: 2\r\n\r\n")
        .await
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 401") && response.contains("connection: close"), "{response}");
}
