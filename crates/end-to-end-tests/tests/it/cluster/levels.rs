//! The cluster uses the highest feature level that all members support, and serves only from the floor on.

use hyperion_vault_core::state::{FEATURE_FLOOR, FEATURE_LEVEL};
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::json;

use super::Cluster;
use super::writers::create_many;
use crate::vault::expect;

const FEATURE_LEVEL_OVERRIDE: &str = "HYPERION_VAULT_PRETEND_FEATURE_LEVEL";

impl Cluster {
    /// Starts three of the four nodes of a new cluster, and waits until they accept the admin's token.
    async fn start_without_fourth() -> Cluster {
        let mut cluster = Cluster::prepare(4);
        (1..=3).for_each(|id| cluster.spawn(id));
        for id in 1..=3 {
            let is_known = async || cluster.status(id).await.filter(|status| status.members().len() == 4);
            until("the cluster has formed", is_known).await;
        }
        cluster
    }

    async fn expect_awaited(&self, reason: &str) {
        let secret = json!({"name": "early", "kind": "manual", "value": "x"});
        until(reason, async || {
            let refused = self.admin(1, Method::POST, "/v1/secrets").json(&secret).send().await.unwrap();
            assert_eq!(refused.status(), 503);
            let has_code = refused.headers()["x-vault-error-code"] == "members_awaited";
            (has_code && refused.text().await.unwrap().contains(reason)).then_some(())
        })
        .await;
        assert_eq!(self.request(1, Method::GET, "/servingz").send().await.unwrap().status(), 503);
    }

    async fn restart_at(&mut self, id: u64, level: u32) {
        assert_eq!(self.terminate(id).await.code(), Some(0));
        self.set(id, FEATURE_LEVEL_OVERRIDE, &level.to_string());
        self.start_node(id).await;
        self.wait_status("the level is raised", |status| status.feature_level() == Some(level.into())).await;
    }
}

/// Takes over 5 s, because a new cluster first waits for its last node, which then starts three times.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oldest_member_limits_feature_level() {
    let mut cluster = Cluster::start_without_fourth().await;
    cluster.expect_awaited("node 4 does not respond").await;
    assert!(!cluster.is_ready(1).await);

    cluster.set(4, FEATURE_LEVEL_OVERRIDE, &(FEATURE_FLOOR - 1).to_string());
    cluster.start_node(4).await;
    cluster.expect_awaited("node 4 runs an older release").await;
    // A rolling upgrade goes on to the next node.
    cluster.wait_ready(1).await;

    cluster.restart_at(4, FEATURE_FLOOR).await;
    let written = create_many(&cluster.client(), "at-floor", 6, 3, 0).await;
    cluster.restart_at(4, FEATURE_LEVEL).await;
    let written = written.merge(create_many(&cluster.client(), "newest", 6, 3, 0).await);
    cluster.expect_equal_state(&written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_cluster_serves_once_a_node_that_never_started_is_removed() {
    let cluster = Cluster::start_without_fourth().await;
    cluster.expect_awaited("`hyperion-vault cluster remove 4`").await;
    let removed = cluster.admin(2, Method::DELETE, "/v1/admin/cluster/nodes/4").send().await.unwrap();
    assert_eq!(removed.status(), 204);
    let secret = json!({"name": "early", "kind": "manual", "value": "x"});
    expect(cluster.admin(2, Method::POST, "/v1/secrets").json(&secret), 201).await;
}
