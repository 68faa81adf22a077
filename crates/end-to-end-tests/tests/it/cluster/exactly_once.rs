//! Operations take effect once despite concurrent requests and leader changes.

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::Cluster;
use crate::vault::expect;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_opens_once_across_nodes() {
    let cluster = Cluster::start(3).await;
    for round in 0..6 {
        let request = cluster.admin(round % 3 + 1, Method::POST, "/v1/shares").json(&json!({"value": "v"}));
        let body = json!({"code": expect(request, 201).await["code"]});
        let open = |id: u64| cluster.request(id, Method::POST, "/v1/shares/open").json(&body).send();
        let responses = join_all([1, 2, 3].map(open)).await;
        let mut statuses: Vec<_> =
            responses.into_iter().map(|response| response.unwrap().status().as_u16()).collect();
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 404, 404], "round {round}");
    }
}

/// The leader is killed while the versions are being copied.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_survives_leader_change() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let queried_node = cluster.others(&[leader])[0];
    let value = |version: u64| version.to_string().repeat(30_000);
    let body = json!({"name": "a", "kind": "manual", "value": value(1), "grace_period_secs": 86_400});
    expect(cluster.admin(queried_node, Method::POST, "/v1/secrets").json(&body), 201).await;
    for version in 2..=20 {
        let change =
            cluster.admin(queried_node, Method::PUT, "/v1/secrets/a").json(&json!({"value": value(version)}));
        expect(change, 200).await;
    }
    let relocate = cluster.admin(queried_node, Method::POST, "/v1/secrets/a/move").json(&json!({"to": "b"}));
    let moving = tokio::spawn(relocate.send());
    cluster.kill(leader);
    let status = moving.await.unwrap().unwrap().status().as_u16();
    if status == 503 {
        // The request timed out. The move has either completed or can be retried.
        cluster.leader_among(&cluster.others(&[leader])).await;
        let again = cluster.admin(queried_node, Method::POST, "/v1/secrets/a/move").json(&json!({"to": "b"}));
        let again = again.send().await.unwrap().status().as_u16();
        assert!([200, 404, 409].contains(&again), "{again}");
    } else {
        assert_eq!(status, 200);
    }
    for version in [1, 11, 20] {
        let path = format!("/v1/secrets/b?version={version}&consistency=linearizable");
        assert_eq!(
            expect(cluster.request(queried_node, Method::GET, &path), 200).await["value"],
            value(version)
        );
    }
    expect(cluster.request(queried_node, Method::GET, "/v1/secrets/a"), 404).await;
    let listed = expect(cluster.admin(queried_node, Method::GET, "/v1/deleted"), 200).await;
    assert_eq!(listed, Value::Array(Vec::new()), "a move must not leave a deleted secret");
}
