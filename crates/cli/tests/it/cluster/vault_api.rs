//! The Vault-compatible API has the native API's guarantees: read-your-writes on each node, and no loss of acknowledged
//! writes on failover.

use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::{Value, json};

use super::Cluster;
use crate::vault::expect;

const SECRETS: u64 = 12;

fn path(number: u64) -> String {
    format!("/v1/secret/data/vault/{number}")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kv_writes_survive_leader_crash() {
    let mut cluster = Cluster::start(3).await;
    for number in 0..SECRETS {
        let node = 1 + number % 3;
        let body = json!({"data": {"number": number}, "options": {"cas": 0}});
        expect(cluster.admin(node, Method::POST, &path(number)).json(&body), 200).await;
        let read = expect(cluster.admin(node, Method::GET, &path(number)), 200).await;
        assert_eq!(read["data"]["data"]["number"], number, "node {node} reads its own write");
    }
    let request = json!({"policies": ["default"], "ttl": "1h"});
    let made = expect(cluster.admin(1, Method::POST, "/v1/auth/token/create").json(&request), 200).await;
    let token = made["auth"]["client_token"].as_str().unwrap();

    let dead = cluster.leader().await;
    cluster.kill(dead);
    let others = cluster.others(&[dead]);
    cluster.leader_among(&others).await;
    for node in &others {
        let listed = "/v1/secret/metadata/vault?list=true&consistency=linearizable";
        let listed = expect(cluster.admin(*node, Method::GET, listed), 200).await;
        let names = listed["data"]["keys"].as_array().unwrap().iter().filter_map(Value::as_str);
        let expected: BTreeSet<_> = (0..SECRETS).map(|number| number.to_string()).collect();
        assert_eq!(names.map(str::to_owned).collect::<BTreeSet<_>>(), expected);
        for number in 0..SECRETS {
            let read = expect(cluster.admin(*node, Method::GET, &path(number)), 200).await;
            assert_eq!(read["data"]["data"]["number"], number, "node {node}");
        }
        let own = cluster.request(*node, Method::GET, "/v1/auth/token/lookup-self");
        expect(own.header("X-Vault-Token", token), 200).await;
    }

    // Only one check-and-set write for a version succeeds, even across nodes.
    let next = json!({"data": {}, "options": {"cas": 1}});
    expect(cluster.admin(others[0], Method::POST, &path(0)).json(&next), 200).await;
    let second = expect(cluster.admin(others[1], Method::POST, &path(0)).json(&next), 400).await;
    assert_eq!(second["errors"], json!(["check-and-set parameter did not match the current version"]));
}
