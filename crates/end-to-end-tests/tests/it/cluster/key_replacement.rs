//! The leader crashes while keys are replaced, and returns after the old ones are retired.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Cluster, until};
use crate::vault::expect;

/// Takes over 5 s, because a new key is announced before its use.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_finishes_and_absent_node_follows() {
    let mut cluster = Cluster::prepare(3);
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let leader = cluster.leader().await;
    let policy = json!({"policy": "path \"secret/*\" { capabilities = [\"read\"] }"});
    for (path, body, status) in [
        ("/v1/sys/policies/acl/readers", policy.clone(), 204),
        ("/v1/sys/mounts/transit", json!({"type": "transit"}), 204),
        ("/v1/transit/encrypt/app", json!({"plaintext": "YQ=="}), 200),
        ("/v1/admin/kms/keys/replace", json!({"mount": "transit"}), 202),
        ("/v1/admin/kms/keys/replace", json!({"integrity_key": true}), 202),
    ] {
        expect(cluster.admin(leader, Method::POST, path).json(&body), status).await;
    }
    cluster.kill(leader);
    for id in cluster.running().into_iter().chain([leader]) {
        if id == leader {
            cluster.start_node(id).await;
        }
        until("the node uses only the new keys", async || {
            let keys: Value =
                cluster.admin(id, Method::GET, "/v1/admin/kms/keys").send().await.ok()?.json().await.ok()?;
            let is_replaced = keys["integrity_key"] == json!({"generation": 1, "replacing": false});
            (is_replaced && keys["mounts"]["transit"]["replacing"] == false && keys["compacting"] == false)
                .then_some(())
        })
        .await;
        let read = expect(cluster.admin(id, Method::GET, "/v1/sys/policies/acl/readers"), 200).await;
        assert_eq!(read["data"]["policy"], policy["policy"]);
        expect(cluster.admin(id, Method::GET, "/v1/transit/keys/app"), 200).await;
    }
}
