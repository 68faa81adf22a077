//! Failover and retries in the Rust client.

use std::time::Duration;

use hyperion_vault_api::client::{Client, ClientConfig, ClientError};
use hyperion_vault_api::history::{Material, SecretMaterial};
use hyperion_vault_api::secrets::CreateSecretRequest;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::written::WrittenVersion;
use hyperion_vault_core::state::FEATURE_LEVEL;
use serde_json::Value;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::{Cluster, until};
use crate::vault::ADMIN;

fn text(text: &str) -> SecretText {
    SecretText::new(Zeroizing::new(text.to_owned()))
}

pub(super) fn client(cluster: &Cluster, ids: &[u64], try_for_secs: u64) -> Client {
    let addresses = ids.iter().map(|id| cluster.url(*id)).collect();
    let try_for = Duration::from_secs(try_for_secs);
    Client::new(ClientConfig {
        addresses,
        token: Some(text(ADMIN)),
        authorities: None,
        identity: None,
        try_for,
    })
    .unwrap()
}

fn opaque_value(secret: &SecretMaterial) -> &str {
    let Material::Text(value) = &secret.material else { panic!("not text") };
    value.expose()
}

async fn create(client: &Client, name: &str) -> Result<WrittenVersion, ClientError> {
    client.create_secret(&CreateSecretRequest::new(name, &Material::Text(text(name)))).await
}

/// The client sends its last `X-Vault-Index`, so the next node returns the writes that the failed node acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_own_writes_after_failover() {
    let mut cluster = Cluster::start(3).await;
    for round in 0..3 {
        let first = cluster.leader().await;
        let others = cluster.others(&[first]);
        let client = client(&cluster, &[first, others[0], others[1]], 20);
        for number in 0..10 {
            create(&client, &format!("r{round}/{number}")).await.unwrap();
        }
        cluster.kill(first);
        let last = client.read_secret(&format!("r{round}/9"), None).await.unwrap();
        assert_eq!(opaque_value(&last), format!("r{round}/9"));
        create(&client, &format!("r{round}/after")).await.unwrap();
        cluster.start_node(first).await;
        cluster.wait_voter(first).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_error_without_quorum() {
    let mut cluster = Cluster::start(3).await;
    create(&client(&cluster, &[1], 20), "before").await.unwrap();
    cluster.kill(2);
    cluster.kill(3);
    let patient = client(&cluster, &[2, 3, 1], 8);
    let started = Instant::now();
    let refused = create(&patient, "during").await.map(drop).unwrap_err();
    // The outcome is unknown only if the write may have reached a leader.
    let is_unconfirmed = matches!(refused, ClientError::Unconfirmed { .. });
    assert!(is_unconfirmed || refused.status() == Some(503), "{refused}");
    assert!(started.elapsed() < Duration::from_secs(20));
    assert_eq!(
        opaque_value(&patient.read_secret("before", None).await.unwrap()),
        "before",
        "reads remain available"
    );
    let nobody = client(&cluster, &[2, 3], 1).read_secret("before", None).await.map(drop).unwrap_err();
    assert!(matches!(&nobody, ClientError::Unreachable(tried) if tried.len() == 2), "{nobody}");
}

/// A write that reaches a leader without a quorum may still be applied. Its retries must not fail because the secret exists.
/// Takes the 5 s of the first attempt.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retries_unconfirmed_write_idempotently() {
    let mut cluster = Cluster::start(3).await;
    cluster
        .wait_status("the level is raised", |status| status.feature_level() == Some(FEATURE_LEVEL.into()))
        .await;
    let leader = cluster.leader().await;
    let others = cluster.others(&[leader]);
    let client = client(&cluster, &[leader], 60);
    create(&client, "before").await.unwrap();
    others.iter().for_each(|id| cluster.kill(*id));
    let restore_quorum = async {
        until("an attempt fails", async || {
            let log = cluster.nodes[&leader].log();
            let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            lines.find(|line| {
                line["fields"]["message"] == "request failed" && line["fields"]["error"].is_string()
            })
        })
        .await;
        cluster.start_node(others[0]).await;
    };
    let (created, ()) = tokio::join!(create(&client, "during"), restore_quorum);
    assert_eq!(created.unwrap().version, 1);
}
