//! A KMS outage behind HAProxy, configured as the operations guide describes.

use std::process::Stdio;

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::prerequisite::skip;
use reqwest::Method;
use tokio::process::{Child, Command};

use super::network::Network;
use super::writers::create_one;
use super::{API_PORT, Cluster, until};
use crate::docs::{block, document};
use crate::emulator::Emulator;
use crate::kms::kms_settings;
use crate::vault::expect;

pub(super) const HAPROXY: &str = "/usr/sbin/haproxy";

struct HaProxy {
    _process: Child,
    url: String,
}

impl HaProxy {
    /// Runs the documented configuration with the test's addresses, without TLS, and with `probe` as the check.
    fn start(cluster: &Cluster, probe: &str) -> HaProxy {
        let address = format!("127.0.0.1:{}", free_port());
        let mut config = block(&document("docs/operations.md"), "text haproxy")
            .replace("bind :8200", &format!("bind {address}"))
            .replace(" check-ssl ca-file /etc/haproxy/vault-ca.crt", "")
            .replace("inter 2s", "inter 200ms")
            .replace("/servingz", probe);
        for id in 1..=3 {
            config = config.replace(
                &format!("vault-{id}.example:8200"),
                &format!("{}:{API_PORT}", cluster.network.api_host(id)),
            );
        }
        let file = cluster.nodes[&1].home().join(format!("haproxy-{}.cfg", &probe[1..]));
        std::fs::write(&file, config).unwrap();
        let process = Command::new(HAPROXY)
            .arg("-db")
            .arg("-f")
            .arg(file)
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .spawn();
        HaProxy { _process: process.unwrap(), url: format!("http://{address}") }
    }

    /// Uses a new connection, so that requests reach every node.
    async fn read(&self, name: &str) -> Option<u16> {
        let http = reqwest::Client::builder().no_proxy().tls_certs_only([]).build().unwrap();
        let response = http.get(format!("{}/v1/secrets/{name}", self.url)).send().await;
        response.ok().map(|response| response.status().as_u16())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cached_reads_survive_a_kms_outage() {
    if !std::path::Path::new(HAPROXY).exists() {
        return skip("HAProxy");
    }
    let emulator = Emulator::start();
    let (key, mut cluster) = (emulator.create_key(), Cluster::prepare_on(Network::on_loopback(), 3));
    for id in 1..=3 {
        cluster.unset(id, "VAULT_LOCAL_MASTER_KEY");
        cluster.set(id, "VAULT_CLUSTER_SECRET", "of-the-tests-and-nobody-else");
        kms_settings(&emulator, &key).iter().for_each(|(name, value)| cluster.set(id, name, value));
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    create_one(&cluster.client(), "cold").await;
    create_one(&cluster.client(), "hot").await;
    for id in 1..=3 {
        expect(cluster.request(id, Method::GET, "/v1/secrets/hot/0"), 200).await;
    }
    let [by_serving, by_ready] = ["/servingz", "/readyz"].map(|probe| HaProxy::start(&cluster, probe));
    for proxy in [&by_serving, &by_ready] {
        until("HAProxy forwards reads", async || (proxy.read("hot/0").await == Some(200)).then_some(()))
            .await;
    }

    emulator.close_port();
    for id in 1..=3 {
        expect(cluster.request(id, Method::GET, "/v1/secrets/cold/0"), 503).await;
        expect(cluster.request(id, Method::GET, "/v1/sys/health"), 200).await;
    }
    until("checking /readyz removes every node", async || {
        assert_eq!(by_serving.read("hot/0").await, Some(200));
        by_ready.read("hot/0").await.is_none().then_some(())
    })
    .await;

    // A node that restarts during the outage lacks the integrity key, so it must get no traffic.
    cluster.kill(3);
    cluster.spawn(3);
    cluster.wait_alive(3).await;
    until("node 3 reports its integrity key", async || {
        let response = cluster.request(3, Method::GET, "/servingz").send().await.ok()?;
        assert_eq!(response.status(), 503);
        response.text().await.ok()?.contains("unwrap the cluster's integrity key").then_some(())
    })
    .await;
    until("only the other nodes get reads", async || {
        for _ in 0..6 {
            by_serving.read("hot/0").await.filter(|status| *status == 200)?;
        }
        Some(())
    })
    .await;
}
