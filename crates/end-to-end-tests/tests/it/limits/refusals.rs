//! A storm of refusals does not fill the audit log.

use reqwest::Method;
use serde_json::{Value, json};

use super::metric;
use crate::vault::{Vault, expect};

async fn search(vault: &Vault, filter: &str) -> Vec<Value> {
    let path = format!("/v1/admin/audit?limit=1000&{filter}");
    vault.expect(Method::GET, &path, Value::Null, 200).await["records"].as_array().unwrap().clone()
}

#[tokio::test]
async fn repeated_refusals_are_counted_in_every_frontend() {
    let vault = Vault::start(&[("VAULT_AUTH_MAX_FAILURES", "1"), ("VAULT_TRUST_PROXY", "true")]);
    let get = |path, address| vault.request(Method::GET, path).header("x-forwarded-for", address);
    expect(get("/v1/secrets/a", "10.0.0.3"), 403).await;
    let storms = [
        ("/v1/secret/data/a", "10.0.0.1", 403),
        ("/ui/secrets/", "10.0.0.2", 401),
        ("/v1/secrets/a", "10.0.0.3", 429),
    ];
    for (path, address, status) in storms {
        for _ in 0..130 {
            expect(get(path, address), status).await;
        }
        let mut records = search(&vault, "actor=anonymous").await;
        records.retain(|record| record["client"] == address && record["status"] == status);
        assert_eq!(records.iter().filter(|record| record["count"].is_null()).count(), 100, "{path}");
        assert_eq!(records.iter().filter_map(|record| record["count"].as_u64()).sum::<u64>(), 30, "{path}");
    }
    assert_eq!(metric(&vault, "audit_counted_refusals_total").await, 90);
}

#[tokio::test]
async fn a_disclosure_with_an_error_status_keeps_its_record() {
    let vault = Vault::start(&[]);
    vault.expect(Method::POST, "/v1/sys/mounts/transit", json!({"type": "transit"}), 204).await;
    let sealed = vault.expect(Method::POST, "/v1/transit/encrypt/k", json!({"plaintext": "eA=="}), 200).await;
    let items = json!([{"ciphertext": sealed["data"]["ciphertext"]}, {"ciphertext": "bad"}]);
    let batch = json!({"batch_input": items, "partial_failure_response_code": 403});
    for _ in 0..110 {
        let opened = vault.expect(Method::POST, "/v1/transit/decrypt/k", batch.clone(), 403).await;
        assert_eq!(opened["data"]["batch_results"][0]["plaintext"], "eA==");
    }
    assert_eq!(search(&vault, "action=transit.decrypt").await.len(), 110);
}
