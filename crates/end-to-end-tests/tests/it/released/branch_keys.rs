//! A cluster keeps using the branch key of a release, and can move its versions to a new one.

use std::path::Path;

use reqwest::Method;
use serde_json::{Value, json};

use super::nodes::Nodes;
use super::stored::Manifest;
use super::{STORED, assert_compatible, is_read_of_value};
use crate::engines::wait_until;
use crate::vault::Vault;

pub(super) const SETTING: &str = "VAULT_KMS_BRANCH_KEYS";
const STATUS: &str = "/v1/admin/kms/status";

async fn status(vault: &Vault) -> Value {
    vault.expect(Method::GET, STATUS, Value::Null, 200).await["branch_keys"].take()
}

/// Waits until every version is under a branch key other than `former`.
pub(super) async fn wait_for_key_after(vault: &Vault, former: &Value) {
    wait_until("a new branch key wraps every version", async || {
        let status = status(vault).await;
        status["active_key_id"] != *former && status["versions_to_convert"] == 0
    })
    .await;
}

pub(super) async fn assert_used_and_replaceable(release: &Path, manifest: &Manifest, nodes: &Nodes) {
    let recorded = manifest.exchanges.iter().find(|exchange| exchange.path == STATUS).unwrap();
    let key = &recorded.response["branch_keys"]["active_key_id"];
    assert!(key.is_string(), "{}", recorded.response);
    for node in nodes.all() {
        let status = status(node).await;
        assert!(status["active_key_id"] == *key && status["versions_to_convert"] == 0, "{status}");
    }
    let replace = nodes.node(0).admin(Method::POST, "/v1/admin/kms/keys/replace");
    replace.json(&json!({"branch_key": true})).send().await.unwrap().error_for_status().unwrap();
    wait_for_key_after(nodes.node(2), key).await;
    let reads =
        Vec::from_iter(manifest.exchanges.iter().filter(|exchange| is_read_of_value(exchange)).cloned());
    assert_compatible(STORED, release, &manifest.client(nodes.node(2)).repeat(&reads).await);
}
