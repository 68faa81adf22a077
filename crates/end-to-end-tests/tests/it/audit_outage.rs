//! While the audit disk is full, the server rejects reads and writes. It recovers once space is freed.

use std::time::Duration;

use hyperion_vault_audit::verify;
use reqwest::Method;
use reqwest::header::RETRY_AFTER;
use serde_json::{Value, json};

use crate::audit_log::records_at;
use crate::callers::{issue_token, token_with_permissions};
use crate::small_disk::SmallDisk;
use crate::vault::{Vault, expect};

const VALUE: &str = "the-value-that-must-not-leave";

async fn vault_on(disk: &SmallDisk) -> Vault {
    let path = disk.path().join("audit.jsonl");
    let settings = [("VAULT_AUDIT_PATH", path.to_str().unwrap()), ("VAULT_ROTATION_POLL_SECS", "1")];
    let vault = Vault::start(&settings);
    let kept = json!({"name": "kept", "kind": "manual", "value": VALUE});
    vault.expect(Method::POST, "/v1/secrets", kept, 201).await;
    let auto = json!({"name": "auto", "kind": "automatic", "rotation_interval_secs": 1});
    vault.expect(Method::POST, "/v1/secrets", auto, 201).await;
    token_with_permissions(&vault, "ops", &[]).await;
    vault
}

/// Sends requests until an audit write fails.
async fn fill_audit_log(vault: &Vault) {
    for _ in 0..200 {
        let response = vault.request(Method::GET, "/nothing").send().await.unwrap();
        if response.status() == 503 {
            return;
        }
        assert_eq!(response.status(), 404);
    }
    panic!("disk did not fill up");
}

/// Asserts that reads and writes return 503, and returns their request IDs.
async fn assert_all_unavailable(vault: &Vault) -> Vec<String> {
    let new = json!({"name": "new", "kind": "manual", "value": "v"});
    let mut ids = Vec::new();
    for (method, path, body) in [
        (Method::GET, "/v1/secrets/kept", Value::Null),
        (Method::POST, "/v1/batch/secrets", json!({"names": ["kept"]})),
        (Method::POST, "/v1/secrets/kept/verify", json!({"value": VALUE})),
        (Method::GET, "/v1/secrets", Value::Null),
        (Method::GET, "/v1/versions/kept", Value::Null),
        (Method::POST, "/v1/secrets", new),
        (Method::PUT, "/v1/secrets/kept", json!({"value": "changed"})),
        (Method::PUT, "/v1/secrets/kept", json!({"description": "changed"})),
        (Method::DELETE, "/v1/secrets/kept", Value::Null),
        (Method::POST, "/v1/secrets/auto/rotate", Value::Null),
        (Method::GET, "/v1/roles", Value::Null),
        (Method::POST, "/v1/roles", json!({"name": "new"})),
        (Method::PUT, "/v1/roles/ops/permissions", json!({"permissions": [{"action": "*", "path": "*"}]})),
        (Method::POST, "/v1/tokens", json!({"name": "new", "role": "admin"})),
        (Method::GET, "/v1/tokens", Value::Null),
        (Method::DELETE, "/v1/tokens/ops", Value::Null),
        (Method::GET, "/v1/admin/audit", Value::Null),
        (Method::GET, "/metrics", Value::Null),
        (Method::GET, "/v1/nowhere", Value::Null),
    ] {
        let mut request = vault.admin(method.clone(), path);
        if !body.is_null() {
            request = request.json(&body);
        }
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), 503, "{method} {path}");
        assert!(response.headers().contains_key(RETRY_AFTER), "{method} {path}");
        ids.push(response.headers()["x-request-id"].to_str().unwrap().to_owned());
        let body: Value = response.json().await.unwrap();
        assert_eq!(body.as_object().unwrap().keys().collect::<Vec<_>>(), ["error"], "{method} {path}");
        assert!(!body.to_string().contains(VALUE));
    }
    ids
}

async fn probe(vault: &Vault, path: &str) -> (u16, String) {
    let response = vault.request(Method::GET, path).send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

/// Asserts that no request of [`assert_all_unavailable`] took effect.
async fn check_unchanged(vault: &Vault) {
    let kept = expect(vault.request(Method::GET, "/v1/secrets/kept"), 200).await;
    assert_eq!((&kept["value"], &kept["version"]), (&json!(VALUE), &json!(1)));
    expect(vault.request(Method::GET, "/v1/secrets/new"), 404).await;
    let secrets = vault.expect(Method::GET, "/v1/secrets?prefix=kept", Value::Null, 200).await;
    assert_eq!(secrets[0]["description"], Value::Null);
    vault.expect(Method::GET, "/v1/roles/new", Value::Null, 404).await;
    let ops = vault.expect(Method::GET, "/v1/roles/ops", Value::Null, 200).await;
    assert_eq!(ops["permissions"], json!([]));
    let tokens = vault.expect(Method::GET, "/v1/tokens", Value::Null, 200).await;
    let names: Vec<_> = tokens.as_array().unwrap().iter().map(|token| &token["name"]).collect();
    assert_eq!(names, ["bootstrap-admin", "ops"]);
    assert!(tokens.as_array().unwrap().iter().all(|token| token["revoked_at"].is_null()), "{tokens}");
}

#[tokio::test]
async fn audit_outage_blocks_reads_and_writes() {
    let Some(disk) = SmallDisk::mount(256) else { return };
    let mut vault = vault_on(&disk).await;
    disk.fill();
    fill_audit_log(&vault).await;
    let refused = assert_all_unavailable(&vault).await;
    let (status, reason) = probe(&vault, "/readyz").await;
    assert_eq!((status, reason.contains("audit")), (503, true), "{reason}");
    assert_eq!(probe(&vault, "/healthz").await, (200, "ok".to_owned()));
    // Long enough for a rotation to fall due during the outage.
    tokio::time::sleep(Duration::from_millis(1_500)).await;

    disk.free();
    let ready = async {
        while probe(&vault, "/readyz").await.0 != 200 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(5), ready)
        .await
        .expect("readiness should recover without client traffic");
    check_unchanged(&vault).await;
    let token = issue_token(&vault, json!({"name": "after", "role": "admin"})).await;
    expect(vault.request(Method::GET, "/v1/secrets").bearer_auth(token), 200).await;

    assert_eq!(vault.terminate().code(), Some(0));
    let path = disk.path().join("audit.jsonl");
    verify(&path, None).unwrap();
    let trail = records_at(&path);
    assert!(trail.iter().any(|record| record["action"] == "audit.recovered"));
    assert!(trail.iter().all(|record| !refused.iter().any(|id| record["request_id"] == *id)));

    // Every rotation must have an audit record, so none can have run during the outage.
    vault.set("VAULT_AUDIT_PATH", vault.audit_path().to_str().unwrap());
    vault.set("VAULT_ROTATION_POLL_SECS", "3600");
    let rotations = trail
        .iter()
        .filter(|record| record["action"] == "secret.rotate" && record["outcome"] == "ok")
        .count();
    vault.resume();
    // The record is written before the rotation commits, so wait for the counts to converge.
    let settled = async {
        while current_version(&vault).await != rotations + rotations_since_restart(&vault) + 1 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(5), settled)
        .await
        .expect("every rotation should have an audit record");
}

async fn current_version(vault: &Vault) -> usize {
    let auto = vault.expect(Method::GET, "/v1/versions/auto", Value::Null, 200).await;
    let current = auto.as_array().unwrap().iter().find(|version| version["current"] == true).unwrap();
    usize::try_from(current["version"].as_u64().unwrap()).unwrap()
}

fn rotations_since_restart(vault: &Vault) -> usize {
    let records = crate::audit_log::records(vault);
    records.iter().filter(|record| record["action"] == "secret.rotate" && record["outcome"] == "ok").count()
}
