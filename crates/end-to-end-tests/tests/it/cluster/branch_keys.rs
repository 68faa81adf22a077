//! A cluster turns branch keys on and off one node at a time.

use reqwest::Method;
use serde_json::{Value, json};

use super::writers::create_many;
use super::{Cluster, until};
use crate::emulator::Emulator;
use crate::kms::kms_settings;
use crate::vault::expect;

pub(super) const BRANCH_KEYS: &str = "VAULT_KMS_BRANCH_KEYS";

impl Cluster {
    async fn branch_keys(&self, id: u64) -> Value {
        self.kms_status(id).await["branch_keys"].take()
    }

    /// Waits until every running node has seen the end of the conversion to this mode.
    pub(super) async fn wait_branch_keys(&self, is_on: bool) {
        for id in self.running() {
            until("the conversion is complete", async || {
                let keys = self.branch_keys(id).await;
                (keys["active_key_id"].is_string() == is_on && keys["versions_to_convert"] == 0).then_some(())
            })
            .await;
        }
    }

    async fn restart_with(&mut self, id: u64, change: impl FnOnce(&mut Cluster)) {
        assert_eq!(self.terminate(id).await.code(), Some(0));
        change(self);
        self.start_node(id).await;
        self.wait_voter(id).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keeps_its_mode_while_settings_differ() {
    let emulator = Emulator::start();
    let settings = kms_settings(&emulator, &emulator.create_key());
    let mut cluster = Cluster::prepare(3);
    for id in 1..=3 {
        cluster.unset(id, "VAULT_LOCAL_MASTER_KEY");
        cluster.set(id, "VAULT_CLUSTER_SECRET", "a cluster secret that is long enough");
        cluster.set(id, "VAULT_KMS_REWRAP_MAX_PER_SEC", "0");
        cluster.set(id, BRANCH_KEYS, "true");
        settings.iter().for_each(|(name, value)| cluster.set(id, name, value));
    }
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let early = create_many(&cluster.client(), "early", 6, 3, 0).await;
    cluster.wait_branch_keys(true).await;

    // The node with the setting off wraps under the master key, and reads everything.
    let active = cluster.branch_keys(1).await["active_key_id"].take();
    cluster.restart_with(1, |cluster| cluster.set(1, BRANCH_KEYS, "false")).await;
    let written = early.merge(create_many(&cluster.client(), "mixed", 6, 3, 0).await);
    cluster.expect_equal_state(&written).await;
    cluster.make_leader(1).await;
    let replace =
        cluster.admin(2, Method::POST, "/v1/admin/kms/keys/replace").json(&json!({"branch_key": true}));
    assert!(expect(replace, 409).await.to_string().contains("node 1 "));
    cluster.nodes[&1].wait_for_log("has not adopted the leader's VAULT_KMS_BRANCH_KEYS").await;
    assert_eq!(cluster.branch_keys(1).await["active_key_id"], active);

    for id in 2..=3 {
        cluster.restart_with(id, |cluster| cluster.set(id, BRANCH_KEYS, "false")).await;
    }
    cluster.wait_branch_keys(false).await;
    cluster.expect_equal_state(&written).await;
}
