//! Changes of variables are whole, whichever nodes take them and whenever the leader dies.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures::future::join_all;
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::{Value, json};

use super::Cluster;
use crate::vault::expect;

const CHANGES: &str = "/v1/batch/changes";

fn set(environment: &str, name: &str, value: &str) -> Value {
    json!({"map": format!("shop/{environment}"), "op": "set", "name": name, "value": value})
}

async fn start_shop() -> Cluster {
    let cluster = Cluster::start(3).await;
    let post = |method, path: &str, body: Value| {
        expect(cluster.admin(1, method, &format!("/v1/admin/projects/shop{path}")).json(&body), 200)
    };
    post(Method::PUT, "", json!({"environments": [{"name": "base"}, {"name": "prod"}]})).await;
    post(Method::POST, "/layers", json!({"environments": ["prod"], "add": ["base"]})).await;
    post(Method::POST, "/settings", json!({"expand": true})).await;
    cluster
}

async fn stored(cluster: &Cluster, node: u64, environment: &str) -> Value {
    let path = format!("/v1/secret/data/shop/{environment}?consistency=linearizable");
    let request = cluster.admin(node, Method::GET, &path).header("x-vault-layers", "stored");
    expect(request, 200).await["data"]["data"].take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_changes_do_not_break_an_environment_together() {
    let cluster = start_shop().await;
    let send = async |node, edit: Value| {
        let request = cluster.admin(node, Method::POST, CHANGES).json(&json!({"edits": [edit]}));
        request.send().await.unwrap().status().as_u16()
    };
    for round in 0..5 {
        let host = format!("HOST_{round}");
        assert_eq!(send(1, set("base", &host, "db")).await, 200);
        let (removed, referred, unrelated) = tokio::join!(
            send(1, json!({"map": "shop/base", "op": "remove", "name": host})),
            send(2, set("prod", &format!("URL_{round}"), &format!("${{{host}}}"))),
            send(3, set("prod", &format!("OTHER_{round}"), "1")),
        );
        assert_eq!((removed.min(referred), removed.max(referred), unrelated), (200, 400, 200));
    }
    let resolved = "/v1/sys/resolved/secret/data/shop/prod?consistency=linearizable";
    expect(cluster.admin(3, Method::GET, resolved), 200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_patches_do_not_break_an_environment_together() {
    let cluster = start_shop().await;
    let patch = async |node, environment: &str, name: String, value: Value| {
        let request = cluster.admin(node, Method::PATCH, &format!("/v1/secret/data/shop/{environment}"));
        let request = request.header("content-type", "application/merge-patch+json");
        request.json(&json!({"data": {name: value}})).send().await.unwrap().status().as_u16()
    };
    for round in 0..8 {
        let host = format!("HOST_{round}");
        assert_eq!(patch(1, "base", host.clone(), "db".into()).await, 200);
        let (removed, referred, unrelated) = tokio::join!(
            patch(1, "base", host.clone(), Value::Null),
            patch(2, "prod", format!("URL_{round}"), format!("${{{host}}}").into()),
            patch(3, "prod", format!("OTHER_{round}"), "1".into()),
        );
        assert_eq!((removed.min(referred), removed.max(referred), unrelated), (200, 400, 200));
    }
    expect(cluster.admin(3, Method::GET, "/v1/secret/data/shop/prod?consistency=linearizable"), 200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_leader_leaves_no_half_change() {
    let mut cluster = start_shop().await;
    let leader = cluster.leader().await;
    let requests = [1, 2, 3].map(|node| cluster.admin(node, Method::POST, CHANGES));
    let acknowledged = AtomicU64::new(0);
    let is_done = AtomicBool::new(false);
    let write = async |(writer, request): (usize, &reqwest::RequestBuilder)| {
        let mut names = Vec::new();
        for number in (0..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
            let name = format!("V{writer}_{number}");
            let edits = json!({"edits": [set("base", &name, "1"), set("prod", &name, "1")]});
            let Ok(response) = request.try_clone().unwrap().json(&edits).send().await else { break };
            if response.status().is_success() {
                names.push(name);
                acknowledged.fetch_add(1, Ordering::Relaxed);
            }
        }
        names
    };
    let wait_for_changes = async || {
        let goal = acknowledged.load(Ordering::Relaxed) + 6;
        until("changes are made", async || (acknowledged.load(Ordering::Relaxed) >= goal).then_some(()))
            .await;
    };
    let fault = async {
        wait_for_changes().await;
        cluster.kill(leader);
        wait_for_changes().await;
        is_done.store(true, Ordering::Relaxed);
    };
    let (names, ()) = tokio::join!(join_all(requests.iter().enumerate().map(write)), fault);
    cluster.start_node(leader).await;
    for node in 1..=3 {
        let base = stored(&cluster, node, "base").await;
        assert_eq!(base, stored(&cluster, node, "prod").await);
        assert!(names.iter().flatten().all(|name| base[name] == "1"), "{names:?}: {base}");
    }
}
