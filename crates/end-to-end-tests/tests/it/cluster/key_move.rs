//! A cluster under load moves between key providers, one node at a time.

use std::time::Duration;

use hyperion_vault_fixtures::openbao::OpenBao;
use hyperion_vault_fixtures::softhsm::SoftHsm;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::client::{Attempt, Client};
use super::writers::{Writers, create_many};
use super::{Cluster, until};
use crate::emulator::Emulator;
use crate::kms::kms_settings;
use crate::vault::{MASTER_KEY, expect};

type Settings = Vec<(&'static str, String)>;

const LOAD_PAUSE: Duration = Duration::from_millis(100);

/// A provider's mode, the prefix of its key IDs, and its settings.
struct Provider(&'static str, &'static str, Settings);

fn aws(emulator: &Emulator) -> Provider {
    Provider(
        "aws",
        "arn:",
        emulator.env().into_iter().chain([("VAULT_KMS_KEY_ID", emulator.create_key())]).collect(),
    )
}

/// The settings that a cluster with only a local master key needs while it moves away from that key.
fn former_local() -> Provider {
    let settings = ["VAULT_LOCAL_PREVIOUS_KEYS", "VAULT_CLUSTER_PREVIOUS_SECRET"]
        .map(|name| (name, MASTER_KEY.to_owned()));
    Provider("local", "local:", settings.into())
}

impl Cluster {
    /// Starts a local-mode cluster without a cluster secret. The cache is off, so that every read reaches a provider.
    async fn start_uncached() -> Cluster {
        let mut cluster = Cluster::prepare(3);
        for id in 1..=3 {
            cluster.set(id, "VAULT_DEK_CACHE_TTL_SECS", "0");
            cluster.set(id, "VAULT_KMS_REWRAP_MAX_PER_SEC", "0");
        }
        cluster.start_all().await;
        cluster.expect_one_cluster().await;
        cluster
    }

    /// Restarts a node with `current` as its provider, and with or without the settings of the others.
    async fn reconfigure(&mut self, id: u64, current: &Provider, kept: &[&Provider], removed: &[&Provider]) {
        assert_eq!(self.terminate(id).await.code(), Some(0));
        self.unset(id, "VAULT_LOCAL_MASTER_KEY");
        self.set(id, "VAULT_CLUSTER_SECRET", "the cluster secret after the move");
        self.set(id, "VAULT_KMS_MODE", current.0);
        removed.iter().flat_map(|provider| &provider.2).for_each(|(name, _)| self.unset(id, name));
        for (name, value) in kept.iter().chain([&current]).flat_map(|provider| &provider.2) {
            self.set(id, name, value);
        }
        self.start_node(id).await;
        self.wait_voter(id).await;
    }

    pub(super) async fn kms_status(&self, id: u64) -> Value {
        expect(self.admin(id, Method::GET, "/v1/admin/kms/status"), 200).await
    }

    /// Returns whether the integrity key and all versions are under master keys with this prefix.
    pub(super) async fn uses_only(&self, id: u64, prefix: &str) -> bool {
        let status = self.kms_status(id).await;
        let mut keys = status["versions_by_key"].as_object().unwrap().keys();
        status["integrity_key_id"].as_str().unwrap().starts_with(prefix)
            && keys.all(|key| key.starts_with(prefix))
    }

    /// Rewraps until nothing depends on another provider. A write that was in flight can need a second pass.
    async fn finish_move(&self, to: &Provider) {
        for id in 1..=3 {
            until("the node has switched", async || {
                (self.kms_status(id).await["waiting_for_nodes"] == json!({})).then_some(())
            })
            .await;
        }
        until("the move is complete", async || {
            let pass = expect(self.admin(1, Method::POST, "/v1/admin/kms/rewrap"), 200).await;
            assert_eq!(pass["failed"], 0);
            self.uses_only(1, to.1).await.then_some(())
        })
        .await;
    }
}

/// Reads an old secret and the newest one from every node, without retries.
struct Readers {
    stop: CancellationToken,
    reading: JoinHandle<(usize, Vec<String>)>,
}

impl Readers {
    fn start(client: Client) -> Readers {
        let stop = CancellationToken::new();
        Readers { reading: tokio::spawn(read_until(client, stop.clone())), stop }
    }

    async fn expect_no_failure(self) {
        self.stop.cancel();
        let (succeeded, failures) = self.reading.await.unwrap();
        assert_eq!(failures, Vec::<String>::new());
        assert!(succeeded > 30, "too little load: {succeeded}");
    }
}

/// Returns the number of successful reads, and the failures on nodes that a load balancer would have used.
async fn read_until(client: Client, stop: CancellationToken) -> (usize, Vec<String>) {
    let (mut succeeded, mut failures) = (0, Vec::new());
    let status =
        async |node: &Client, path: &str| match node.attempt(Method::GET, path, &[], &Value::Null).await {
            Attempt::Completed { status, .. } => Ok(status),
            other => Err(format!("{other:?}")),
        };
    for round in (0..).take_while(|_| !stop.is_cancelled()) {
        let (mut writer, name) = (client.beginning_with(round), format!("fresh/{round}"));
        writer
            .send(Method::POST, "/v1/secrets", &[], &json!({"name": name, "kind": "manual", "value": "v"}))
            .await;
        for node in (0..3).map(|node| client.beginning_with(node)) {
            for path in ["/v1/secrets/old/0".to_owned(), format!("/v1/secrets/{name}")] {
                if status(&node, "/servingz").await != Ok(200) {
                    break;
                }
                match status(&node, &path).await {
                    Ok(200) => succeeded += 1,
                    // The node has begun to shut down since the probe.
                    Err(_) if status(&node, "/servingz").await.is_err() => {}
                    failure => failures.push(format!("{path}: {failure:?}")),
                }
            }
        }
        tokio::time::sleep(LOAD_PAUSE).await;
    }
    (succeeded, failures)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moves_through_every_provider_without_a_failed_read() {
    let (emulator, hsm, bao) = (Emulator::start(), SoftHsm::create(), OpenBao::start());
    let providers = [
        former_local(),
        aws(&emulator),
        Provider("pkcs11", "pkcs11:", hsm.settings()),
        Provider("transit", "transit:", bao.settings("1h")),
    ];
    let mut cluster = Cluster::start_uncached().await;
    let old = create_many(&cluster.client(), "old", 10, 3, 0).await;
    let (readers, writers) =
        (Readers::start(cluster.client()), Writers::start_paced(&cluster.client(), "load", 1, LOAD_PAUSE));
    let mut retired = Vec::new();
    for (from, to) in providers.iter().zip(&providers[1..]) {
        for id in 1..=3 {
            cluster.reconfigure(id, to, &[from], &retired).await;
        }
        cluster.finish_move(to).await;
        retired.push(from);
    }
    for id in 1..=3 {
        cluster.reconfigure(id, &providers[3], &[], &retired).await;
    }
    readers.expect_no_failure().await;
    let written = writers.stop().await;
    written.expect_no_failure();
    assert!(cluster.uses_only(3, "transit:").await);
    // Each concurrent unwrap opens a TLS connection, and dozens of handshakes can exceed the timeout of a KMS call.
    cluster.expect_equal_state_in_batches(&written.merge(old), 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_member_holds_back_the_move() {
    let emulator = Emulator::start();
    let (local, aws) = (former_local(), aws(&emulator));
    let mut cluster = Cluster::start_uncached().await;
    for id in 1..=3 {
        cluster.set(id, "VAULT_KMS_REWRAP_ENABLED", "true");
        cluster.set(id, "VAULT_KMS_REWRAP_MAX_PER_SEC", "10");
    }
    for id in 1..=2 {
        cluster.reconfigure(id, &aws, &[&local], &[]).await;
    }
    let written = create_many(&cluster.client_for(&[1, 2]), "held", 20, 2, 0).await;
    let refused =
        expect(cluster.admin(1, Method::POST, "/v1/admin/kms/rewrap"), 409).await["error"].to_string();
    assert!(refused.contains("node 3: ") && refused.contains("VAULT_KMS_KEY_ID"), "{refused}");
    let waiting = cluster.kms_status(1).await["waiting_for_nodes"].clone();
    assert_eq!(waiting.as_object().unwrap().keys().collect::<Vec<_>>(), ["3"]);
    assert!(cluster.uses_only(1, "local:").await);
    cluster.expect_equal_state(&written).await;

    // The automatic rewrap starts now, and survives the loss of its leader.
    cluster.reconfigure(3, &aws, &[&local], &[]).await;
    until("the move has started", async || (!cluster.uses_only(1, "local:").await).then_some(())).await;
    let leader = cluster.leader().await;
    cluster.kill(leader);
    let other = cluster.running()[0];
    until("the move is complete", async || cluster.uses_only(other, "arn:").await.then_some(())).await;
    cluster.start_node(leader).await;
    cluster.expect_equal_state(&written).await;
}

/// Regression: each region's nodes stored their own ARN, so no rewrap was ever complete.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_behind_an_alias_are_one_key_and_a_new_target_waits_for_all() {
    const ALIAS: &str = "alias/vault";
    const OTHER_REGION: &str = "us-east-1";
    let emulator = Emulator::start();
    let created = emulator.operation("CreateKey", &json!({"MultiRegion": true}));
    let key = created["KeyMetadata"]["Arn"].as_str().unwrap();
    emulator.operation("ReplicateKey", &json!({"KeyId": key, "ReplicaRegion": OTHER_REGION}));
    // Unlike AWS, the emulator gives the replica this alias too.
    emulator.create_alias(ALIAS, key);
    let mut cluster = Cluster::start_with_keys(&kms_settings(&emulator, ALIAS)).await;
    cluster.kill(3);
    cluster.set(3, "AWS_REGION", OTHER_REGION);
    cluster.start_all().await;
    cluster.wait_voter(3).await;
    create_many(&cluster.client(), "before", 6, 3, 0).await;
    let pass = expect(cluster.admin(3, Method::POST, "/v1/admin/kms/rewrap"), 200).await;
    assert_eq!((&pass["scanned"], &pass["failed"]), (&json!(0), &json!(0)));
    let status = cluster.kms_status(3).await;
    assert_eq!((&status["key_id"], &status["versions_by_key"]), (&json!(key), &json!({key: 6})));

    // A member that is down, or has yet to join, cannot show that it can use the alias's new target.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let announced = json!({"id": 4, "address": silent.local_addr().unwrap().to_string()});
    let announce =
        cluster.admin(cluster.leader().await, Method::POST, "/v1/admin/cluster/nodes?expected=true");
    expect(announce.json(&announced), 201).await;
    cluster.kill(3);
    emulator.env().iter().for_each(|(name, value)| cluster.set(3, name, value));
    let new = emulator.create_key();
    emulator.update_alias(ALIAS, &new);
    let leader = cluster.leader().await;
    create_many(&cluster.client_for(&[leader]), "held", 1, 1, 0).await;
    assert_eq!(cluster.kms_status(leader).await["versions_by_key"], json!({key: 7}));
    cluster.start_all().await;
    until("only the announced member has not confirmed the key", async || {
        let status = cluster.kms_status(leader).await;
        status["waiting_for_nodes"].as_object().unwrap().keys().eq(["4"]).then_some(())
    })
    .await;
    assert_eq!(cluster.remove(4, "").await, 204);
    until("no member holds back the move", async || {
        (cluster.kms_status(leader).await["waiting_for_nodes"] == json!({})).then_some(())
    })
    .await;
    create_many(&cluster.client_for(&[leader]), "after", 1, 1, 0).await;
    assert_eq!(cluster.kms_status(leader).await["versions_by_key"], json!({key: 7, new: 1}));
}
