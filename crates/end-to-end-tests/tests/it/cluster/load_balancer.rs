//! Nodes behind HAProxy, configured as the operations guide describes.

use std::time::Duration;

use hyperion_vault_fixtures::socket::read_to_close;
use reqwest::Method;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::haproxy::{HaProxy, RELEASED_CONFIG, documented_config};
use super::{Cluster, until};
use crate::audit_log::find_record;
use crate::callers::new_guess;
use crate::emulator::Emulator;
use crate::kms::kms_settings;
use crate::vault::{ADMIN, Vault, expect};

impl HaProxy {
    /// Uses a new connection, so that requests reach every node.
    async fn read(&self, name: &str) -> Option<u16> {
        let response =
            self.client(2).build().unwrap().get(self.url(&format!("/v1/secrets/{name}"))).send().await;
        response.ok().map(|response| response.status().as_u16())
    }
}

async fn create(cluster: &Cluster, name: &str) {
    let secret = json!({"name": name, "kind": "manual", "value": "v"});
    expect(cluster.admin(1, Method::POST, "/v1/secrets").json(&secret), 201).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn allowlist_lockout_and_audit_log_see_the_client() {
    let Some(mut cluster) = Cluster::prepare_for_haproxy(1) else { return };
    cluster.set(1, "VAULT_ALLOWED_IPS", "127.0.0.1,127.0.0.2");
    cluster.set(1, "VAULT_AUTH_MAX_FAILURES", "2");
    cluster.start_all().await;
    create(&cluster, "a").await;
    for (version, guesser) in [("send-proxy-v2", 4), ("send-proxy", 5)] {
        let proxy = HaProxy::start(&cluster, &documented_config().replace("send-proxy-v2", version)).await;
        let get = |host, path| proxy.client(host).build().unwrap().get(proxy.url(path));
        for (host, status) in [(2, 200), (3, 403)] {
            let response =
                get(host, "/v1/secrets/a").header("x-forwarded-for", "127.0.0.2").send().await.unwrap();
            assert_eq!(response.status(), status, "{version}");
            let record =
                find_record(&cluster.nodes[&1], response.headers()["x-request-id"].to_str().unwrap());
            assert_eq!(record["client"], format!("127.0.0.{host}"), "{version}");
        }
        for _ in 0..2 {
            expect(get(guesser, "/v1/secrets").bearer_auth(new_guess()), 401).await;
        }
        expect(get(guesser, "/v1/secrets").bearer_auth(new_guess()), 429).await;
        expect(get(guesser + 10, "/v1/secrets").bearer_auth(new_guess()), 401).await;
        expect(get(2, "/v1/secrets").bearer_auth(ADMIN), 200).await;
    }
}

#[tokio::test]
async fn header_from_an_unlisted_address_is_logged_once() {
    for header in ["PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n", "\r\n\r\n\0\r\nQUIT\n\x20\0\0\0"] {
        let mut vault = Vault::start(&[]);
        for _ in 0..3 {
            let mut stream = TcpStream::connect(vault.address()).await.unwrap();
            stream.write_all(header.as_bytes()).await.unwrap();
            read_to_close(&mut stream).await;
        }
        vault.terminate();
        let log = vault.log();
        let lines = Vec::from_iter(log.lines().filter(|line| line.contains("from an unlisted address")));
        assert!(lines.len() == 1 && lines[0].contains(r#""peer":"127.0.0.1""#), "{log}");
    }
}

/// Regression test: clients used up the limit of HAProxy's address, so its checks failed and it dropped every node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_do_not_crowd_out_health_checks() {
    /// Long enough for two checks of each server to fail.
    const CHECKS: Duration = Duration::from_millis(4_500);
    let Some(mut cluster) = Cluster::prepare_for_haproxy(1) else { return };
    cluster.unset(1, "VAULT_PROXY_PROTOCOL_FROM");
    cluster.nodes.values_mut().for_each(Vault::limit_connections);
    cluster.start_all().await;
    create(&cluster, "a").await;
    let proxy = HaProxy::start(&cluster, RELEASED_CONFIG).await;
    let early = proxy.client(2).build().unwrap();
    expect(early.get(proxy.url("/v1/secrets/a")), 200).await;
    // More than the address's regular slots and all spare ones.
    let mut silent = Vec::new();
    for _ in 0..400 {
        silent.push(TcpStream::connect(&proxy.address).await.unwrap());
    }
    cluster.nodes[&1].wait_for_log("per-address limit reached").await;
    let late = proxy.client(3).build().unwrap();
    let refused = expect(late.get(proxy.url("/v1/secrets/a")), 503).await;
    assert!(refused["error"].as_str().unwrap().starts_with("too many connections"), "{refused}");
    tokio::time::sleep(CHECKS).await;
    assert!(!proxy.log().contains("DOWN"), "{}", proxy.log());
    expect(early.get(proxy.url("/v1/secrets/a")), 200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cached_reads_survive_a_kms_outage() {
    let Some(mut cluster) = Cluster::prepare_for_haproxy(3) else { return };
    let emulator = Emulator::start();
    let key = emulator.create_key();
    for id in 1..=3 {
        cluster.unset(id, "VAULT_LOCAL_MASTER_KEY");
        cluster.set(id, "VAULT_CLUSTER_SECRET", "of-the-tests-and-nobody-else");
        kms_settings(&emulator, &key).iter().for_each(|(name, value)| cluster.set(id, name, value));
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    create(&cluster, "cold/0").await;
    create(&cluster, "hot/0").await;
    for id in 1..=3 {
        expect(cluster.request(id, Method::GET, "/v1/secrets/hot/0"), 200).await;
    }
    let config = documented_config()
        .replacen("inter 2s", "inter 200ms", 1)
        .replace("inter 2s", "inter 1s")
        .replace("listen", "  timeout check 2s\nlisten");
    let by_serving = HaProxy::start(&cluster, &config).await;
    let by_ready = HaProxy::start(&cluster, &config.replace("/servingz", "/readyz")).await;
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
