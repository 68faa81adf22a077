//! Records maps, binary values, versions in every state and recoverable deletions.

use reqwest::Method;
use serde_json::{Value, json};

use crate::released::exchange::{Exchange, ReplayClient};
use crate::vault::Vault;

/// Secrets whose whole history is recorded.
const NAMES: [&str; 6] = ["app/config", "app/copy", "app/moved", "app/bytes", "app/clé +1", "app/no-version"];

pub(super) async fn fill(vault: &Vault) {
    for revision in 1..=5 {
        let body =
            json!({"data": {"revision": revision, "url": "db://shop", "nested": {"list": [true, null]}}});
        vault.expect(Method::POST, "/v1/secret/data/app/config", body, 200).await;
    }
    for (path, body, status) in [
        ("secret/config", json!({"max_versions": 20}), 204),
        ("secret/delete/app/config", json!({"versions": [2]}), 204),
        ("secret/destroy/app/config", json!({"versions": [3]}), 204),
        ("secrets/app/config/rollback", json!({"version": 1}), 200),
        ("secrets/app/config/copy", json!({"to": "app/copy", "history": true}), 200),
        (
            "secret/metadata/app/config",
            json!({"cas_required": true, "custom_metadata": {"owner": "shop"}}),
            204,
        ),
        ("secret/metadata/app/no-version", json!({"max_versions": 3, "delete_version_after": "48h"}), 204),
        ("secret/data/app/before-move", json!({"data": {"key": "first"}}), 200),
        ("secret/data/app/before-move", json!({"data": {"key": "second"}}), 200),
        ("secrets/app/before-move/move", json!({"to": "app/moved"}), 200),
        (
            "secrets",
            json!({"name": "app/bytes", "kind": "manual", "value_base64": "AP/+", "versions_max": 2}),
            201,
        ),
        ("secrets", json!({"name": "app/clé +1", "kind": "manual", "data": {"key": "value"}}), 201),
        ("secrets", json!({"name": "app/deleted", "kind": "manual", "value": "recoverable"}), 201),
    ] {
        vault.expect(Method::POST, &format!("/v1/{path}"), body, status).await;
    }
    vault.expect(Method::DELETE, "/v1/secrets/app/deleted?recoverable=true", Value::Null, 204).await;
}

/// Reads every version through both APIs.
pub(super) async fn record(vault: &ReplayClient) -> Vec<Exchange> {
    let get = async |path: &str| Exchange::get(format!("/v1/{path}")).with_token("admin").record(vault).await;
    let mut recorded = vec![get("deleted").await, get("secrets/app/config?field=url").await];
    for path in ["secret/config", "secret/metadata/app?list=true", "secret/data/shop/mail"] {
        recorded.push(get(path).await.keep_data());
    }
    for name in NAMES {
        let history = get(&format!("versions/{name}?past=true")).await;
        for entry in history.response.as_array().into_iter().flatten() {
            let version = &entry["version"];
            recorded.push(get(&format!("secrets/{name}?version={version}")).await);
            recorded.push(get(&format!("secret/data/{name}?version={version}")).await.keep_data());
        }
        recorded.extend([history, get(&format!("secret/metadata/{name}")).await.keep_data()]);
    }
    recorded
}

/// Recovers the deleted secret and the deleted version, and reads them.
pub(super) async fn record_undeletes(vault: &ReplayClient) -> Vec<Exchange> {
    let mut recorded = Vec::new();
    for request in [
        Exchange::post("/v1/secrets/app/deleted/undelete", json!({})),
        Exchange::get("/v1/secrets/app/deleted"),
        Exchange::post("/v1/secret/undelete/app/config", json!({"versions": [2]})),
        Exchange::get("/v1/secrets/app/config?version=2"),
    ] {
        let exchange = request.with_token("admin").once().record(vault).await;
        recorded.push(exchange.keep("", &["name", "version", "value"]));
    }
    recorded
}
