//! Requests and policies that were written for Vault work, and grant no more than there.

use reqwest::Method;
use serde_json::{Value, json};

use crate::engines::{create_token, send, token_with};
use crate::vault::{ADMIN, Vault, expect};

#[tokio::test]
async fn metrics_need_read_on_their_path() {
    let vault = Vault::start(&[]);
    let scraper = token_with(&vault, "scraper", &[("sys/metrics", "read")]).await;
    let request = || vault.request(Method::GET, "/v1/sys/metrics?format=prometheus");
    expect(request(), 403).await;
    expect(request().bearer_auth(token_with(&vault, "other", &[("sys/mounts", "read")]).await), 403).await;
    let text = request().bearer_auth(&scraper).send().await.unwrap().text().await.unwrap();
    assert!(text.contains("disk_free_bytes") && text.ends_with("# EOF\n"), "{text}");
    let summary = send(&vault, &scraper, "GET sys/metrics", Value::Null, 200).await;
    let is_refusal_count = |gauge: &Value| gauge["Labels"]["status"] == "403" && gauge["Value"] == 2.0;
    assert!(summary["Gauges"].as_array().unwrap().iter().any(is_refusal_count), "{summary}");
    send(&vault, &scraper, "GET sys/metrics?format=xml", Value::Null, 400).await;
}

#[tokio::test]
async fn subscribe_and_a_doubled_slash_change_no_decision() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let policy = r#"
        path "secret/*" { capabilities = ["subscribe", "read"], subscribe_event_types = ["kv*"] }
        path "secret/data/events" { capabilities = ["subscribe"] }
        path "secret/data/merged" { capabilities = ["subscribe"] }
        path "secret/data/merged" { capabilities = ["read"] }
        path "secret/data/denied" { capabilities = ["deny"] }"#;
    send(&vault, ADMIN, "PUT sys/policies/acl/app", json!({"policy": policy}), 204).await;
    let token = create_token(&vault, ADMIN, json!({"policies": ["app"]})).await;
    for (name, status) in [("open", 200), ("events", 403), ("merged", 200), ("denied", 403)] {
        send(&vault, ADMIN, &format!("POST /secret/data/{name}"), json!({"data": {"a": "b"}}), 200).await;
        for slash in ["", "/"] {
            send(&vault, &token, &format!("GET {slash}secret/data/{name}?version=1"), Value::Null, status)
                .await;
        }
    }
}
