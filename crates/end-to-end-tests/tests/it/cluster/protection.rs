//! Protected secrets on a lagging follower, and during a rolling upgrade.

use hyperion_vault_core::state::FEATURE_LEVEL;
use hyperion_vault_fixtures::executable;
use reqwest::Method;
use serde_json::{Value, json};

use super::Cluster;
use super::lagging::Pair;
use crate::vault::{ADMIN, expect};

const PRETENDED_LEVEL: &str = "HYPERION_VAULT_PRETEND_FEATURE_LEVEL";

fn project() -> Value {
    json!({"environments": [{"name": "prod", "variables": r#"{"KEY": "live"}"#}]})
}

/// The follower finds no such secret, catches up, and must then apply the project that came with it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_catches_up_during_a_read_applies_a_new_project() {
    let Some(pair) = Pair::start().await else { return };
    pair.stop_replication().await;
    pair.at_leader("PUT admin/projects/shop", project()).await;
    let tokenless = |method, path: &str| pair.cluster.request(pair.follower, method, &format!("/v1/{path}"));
    pair.race([
        (tokenless(Method::GET, "secrets/shop/prod"), 401),
        (tokenless(Method::POST, "batch/secrets").json(&json!({"names": ["shop/prod"]})), 401),
        (tokenless(Method::POST, "secrets/shop/prod/verify").json(&json!({"value": "x"})), 401),
    ])
    .await;
}

/// Takes over 5 s, because it restarts three nodes. The old nodes imitate 0.8.0 with its level and its default.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_upgrade_locks_out_no_reader_with_a_token() {
    let mut cluster = Cluster::prepare(3);
    for id in 1..=3 {
        cluster.set(id, PRETENDED_LEVEL, "18");
        cluster.set(id, "VAULT_READ_AUTH", "none");
    }
    upgrade_beside_readers(cluster).await;
}

pub(super) async fn upgrade_beside_readers(mut cluster: Cluster) {
    cluster.start_all().await;
    cluster.wait_status("projects are supported", |status| status.feature_level() >= Some(18)).await;
    let readers = add_readers(&cluster).await;
    for id in 1..=3 {
        assert_eq!(cluster.terminate(id).await.code(), Some(0));
        executable::path().clone_into(&mut cluster.node(id).program);
        cluster.unset(id, PRETENDED_LEVEL);
        cluster.unset(id, "VAULT_READ_AUTH");
        cluster.start_node(id).await;
        cluster.wait_voter(id).await;
        expect_reads(&cluster, &readers).await;
        for name in ["shop/prod", "pay/card"] {
            expect(cluster.request(id, Method::GET, &format!("/v1/secrets/{name}")), 401).await;
        }
    }
    cluster
        .wait_status("the level is raised", |status| status.feature_level() == Some(FEATURE_LEVEL.into()))
        .await;
    expect_reads(&cluster, &readers).await;
}

/// Returns tokens of every kind, each with a secret that it reads. The reader of `plain` has none.
async fn add_readers(cluster: &Cluster) -> Vec<(Option<String>, &'static str)> {
    let send = async |line: &str, body: Value| {
        let (method, path) = line.split_once(' ').unwrap();
        let request = cluster.admin(1, method.parse().unwrap(), &format!("/v1/{path}")).json(&body);
        let response = request.send().await.unwrap();
        assert!(response.status().is_success(), "{line}: {}", response.text().await.unwrap());
        response.json::<Value>().await.unwrap_or_default()
    };
    send("PUT admin/projects/shop", project()).await;
    for name in ["plain", "pay/card"] {
        send("POST secrets", json!({"name": name, "kind": "manual", "value": "v"})).await;
    }
    for (name, capability) in [("pay", "read"), ("no-pay", "deny")] {
        let policy = format!(r#"path "secret/data/pay/*" {{ capabilities = ["{capability}"] }}"#);
        send(&format!("PUT sys/policies/acl/{name}"), json!({"policy": policy})).await;
    }
    send("POST sys/auth/userpass", json!({"type": "userpass"})).await;
    let password = json!({"password": "chosen by bob"});
    send("POST auth/userpass/users/bob", json!({"password": password["password"], "policies": "pay"})).await;
    let named = send("POST tokens", json!({"name": "web", "role": "shop-prod-read"})).await["token"].take();
    let named = named.as_str().unwrap().to_owned();
    let mut readers = vec![
        (None, "plain"),
        (Some(named.clone()), "plain"),
        (Some(named), "shop/prod"),
        (Some(ADMIN.to_owned()), "shop/prod"),
    ];
    for (line, body) in [
        ("POST auth/userpass/login/bob", password),
        ("POST auth/token/create", json!({"policies": ["pay"]})),
        ("POST auth/token/create", json!({"policies": ["pay"], "type": "batch"})),
    ] {
        let issued = send(line, body).await;
        readers.push((Some(issued["auth"]["client_token"].as_str().unwrap().to_owned()), "pay/card"));
    }
    readers
}

async fn expect_reads(cluster: &Cluster, readers: &[(Option<String>, &str)]) {
    for id in cluster.running() {
        for (token, name) in readers {
            let read = cluster.request(id, Method::GET, &format!("/v1/secrets/{name}"));
            expect(token.iter().fold(read, reqwest::RequestBuilder::bearer_auth), 200).await;
        }
    }
}
