//! Consistency of reads and writes across nodes.

use futures::future::join_all;
use hyperion_vault_fixtures::runner::run_alone;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::writers::create_many;
use super::{Cluster, RESPONSE_TIME_MAX};
use crate::vault::expect;

const PATH: &str = "/v1/secrets/shared/0";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_observe_acknowledged_writes() {
    const ROUNDS: u64 = 30;
    let cluster = Cluster::start(3).await;
    create_many(&cluster.client(), "shared", 1, 1, 0).await;
    for version in 2..2 + ROUNDS {
        let writer = version % 3 + 1;
        let write = cluster.admin(writer, Method::PUT, PATH).json(&json!({"value": version.to_string()}));
        let response = write.send().await.unwrap();
        assert_eq!(response.status(), 200);
        let index = response.headers()["x-vault-index"].to_str().unwrap().to_owned();

        let own = expect(cluster.request(writer, Method::GET, &format!("{PATH}?consistency=local")), 200);
        assert_eq!(
            own.await["version"],
            version,
            "a client reads its own write on the node that it talks to"
        );
        for id in cluster.others(&[writer]) {
            let linearizable = cluster.request(id, Method::GET, &format!("{PATH}?consistency=linearizable"));
            assert_eq!(expect(linearizable, 200).await["version"], version, "node {id}");
            let local = cluster.request(id, Method::GET, &format!("{PATH}?consistency=local"));
            let with_index = local.header("x-vault-index", &index);
            assert_eq!(expect(with_index, 200).await["version"], version, "node {id}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wait_for_index_times_out() {
    let cluster = Cluster::start(3).await;
    create_many(&cluster.client(), "shared", 1, 1, 0).await;
    let waits = cluster.running().into_iter().map(|id| {
        let read = cluster.request(id, Method::GET, PATH).header("x-vault-index", "1000000000");
        async {
            let started = Instant::now();
            expect(read, 412).await;
            assert!(started.elapsed() < RESPONSE_TIME_MAX, "responded after {:?}", started.elapsed());
        }
    });
    join_all(waits).await;
    for index in ["-1", "soon", "18446744073709551616"] {
        let read = cluster.request(1, Method::GET, PATH).header("x-vault-index", index);
        assert_ne!(expect(read, 400).await, Value::Null);
    }
}

/// The cluster must resolve version conflicts itself, without returning errors to clients.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_updates_all_succeed() {
    const CLIENTS: u64 = 9;
    const CHANGES: u64 = 5;
    run_alone();
    let cluster = Cluster::start(3).await;
    create_many(&cluster.client(), "shared", 1, 1, 0).await;
    let changing = (0..CLIENTS).map(|client| {
        let cluster = &cluster;
        async move {
            let mut versions = Vec::new();
            for change in 0..CHANGES {
                let body = json!({"value": format!("{client}/{change}")});
                let write = cluster.admin(client % 3 + 1, Method::PUT, PATH).json(&body);
                versions.push(expect(write, 200).await["version"].as_u64().unwrap());
            }
            versions
        }
    });
    let mut versions: Vec<_> = join_all(changing).await.into_iter().flatten().collect();
    versions.sort_unstable();
    assert_eq!(versions, (2..2 + CLIENTS * CHANGES).collect::<Vec<_>>());
}
