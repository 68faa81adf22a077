//! The cluster uses the highest feature level that all members support.

use hyperion_vault_core::state::FEATURE_LEVEL;
use reqwest::Method;
use serde_json::json;

use super::Cluster;
use super::writers::create_many;

const FEATURE_LEVEL_OVERRIDE: &str = "HYPERION_VAULT_PRETEND_FEATURE_LEVEL";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oldest_member_limits_feature_level() {
    let newest = u64::from(FEATURE_LEVEL);
    let mut cluster = Cluster::prepare(3);
    cluster.set(3, FEATURE_LEVEL_OVERRIDE, "1");
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let mut written = create_many(&cluster.client(), "at-1", 20, 3, 0).await;
    for id in cluster.running() {
        let status = cluster.status(id).await.unwrap();
        let node_levels: Vec<_> = (1..=3).map(|id| status.node(id)["feature_level"].as_u64()).collect();
        assert_eq!(
            (status.feature_level(), node_levels),
            (Some(1), vec![Some(newest), Some(newest), Some(1)])
        );
    }

    // Requests that need a higher level are rejected with an explanation.
    let map = json!({"name": "map", "kind": "manual", "data": {"a": 1}});
    let refused = cluster.client().send(Method::POST, "/v1/secrets", &[], &map).await.unwrap();
    assert_eq!(refused.status, 409, "{}", refused.body);
    assert!(refused.body["error"].as_str().unwrap().contains("upgrade all nodes"), "{}", refused.body);

    assert_eq!(cluster.terminate(3).await.code(), Some(0));
    cluster.unset(3, FEATURE_LEVEL_OVERRIDE);
    cluster.start_node(3).await;
    cluster.wait_status("the level is raised", |status| status.feature_level() == Some(newest)).await;
    written = written.merge(create_many(&cluster.client(), "at-2", 20, 3, 0).await);
    cluster.expect_equal_state(&written).await;
    for id in cluster.running() {
        assert_eq!(cluster.status(id).await.unwrap().feature_level(), Some(newest), "node {id}");
    }
}
