//! certbot and Caddy behind a balancer that sends each request to another node.

use std::path::Path;
use std::process::Stdio;

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::prerequisite::skip;
use hyperion_vault_fixtures::tools;
use tokio::net::TcpStream;
use tokio::process::Command;

use super::haproxy::HAPROXY;
use super::{API_PORT, Cluster, until};
use crate::engines::audit_records;
use crate::test_env;
use crate::validators::root;
use crate::vault::ADMIN;

/// Only the long variant includes certbot, which starts six times and pauses before it polls.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_clients_obtain_certificates_from_any_node() {
    if ![HAPROXY, "/usr/sbin/dnsmasq"].iter().all(|program| Path::new(program).exists()) {
        return skip("HAProxy and dnsmasq");
    }
    let [clients, ..] = ["vault-clients", "certbot", "caddy"].map(tools::installed);
    let mut cluster = Cluster::prepare(3);
    cluster.start_all().await;
    cluster.expect_one_cluster().await;

    let (address, file) =
        (format!("127.0.0.1:{}", free_port()), cluster.nodes[&1].home().join("haproxy.cfg"));
    let servers =
        [1, 2, 3].map(|id| format!("server node{id} {}:{API_PORT}\n", cluster.network.api_host(id))).concat();
    std::fs::write(&file, format!("listen vault\nmode http\nbalance roundrobin\nbind {address}\n{servers}"))
        .unwrap();
    let _proxy = Command::new(HAPROXY)
        .args(["-db", "-q", "-f"])
        .arg(file)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    until("HAProxy listens", async || TcpStream::connect(&address).await.ok()).await;

    let mut tests = Command::new(clients.join("bin/python"));
    tests.current_dir(root()).args([
        "-B",
        "vault-client-tests/run.py",
        "--target",
        "vault",
        "--group",
        "acme",
    ]);
    if !test_env::long() {
        tests.args(["-k", "test_caddy"]);
    }
    let output = tests
        .env("COMPAT_ADDR", format!("http://{address}"))
        .env("COMPAT_TOKEN", ADMIN)
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));

    let mut named = Vec::new();
    for node in cluster.nodes.values() {
        let records = audit_records(node, "pki.acme_finalize").await;
        named.extend(
            records.iter().filter_map(|record| record["certificate"]["names"][0].as_str().map(str::to_owned)),
        );
    }
    assert!(!named.is_empty(), "no audit record has the names of a certificate");
}
