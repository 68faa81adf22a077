//! Recursive listing of KV mounts.

use serde_json::{Value, json};

use super::Api;
use crate::vault::ADMIN;

#[tokio::test]
async fn a_scan_needs_its_capability_and_omits_hidden_folders() {
    let api = Api::start().await;
    api.set("sys/mounts/old", json!({"type": "kv"})).await;
    for (data, root, status) in [("secret/data", "secret/metadata", 200), ("old", "old", 204)] {
        for name in ["a/b", "a/c/d", "a/hr/pay/ada", "a/hr0", "z"] {
            api.post(ADMIN, &format!("{data}/{name}"), json!({"data": {"k": "v"}}), status).await;
        }
        let all = api.send(ADMIN, "GET", &format!("{root}?scan=true"), Value::Null, 200).await;
        assert_eq!(all["data"]["keys"], json!(["a/b", "a/c/d", "a/hr/pay/ada", "a/hr0", "z"]));
        let none = api.send(ADMIN, "SCAN", &format!("{root}/none"), Value::Null, 200).await;
        assert_eq!(none["data"], json!({}));

        let folder = format!("{root}/a");
        let below = format!("{root}/a/*");
        let hidden = format!("{root}/a/hr/");
        let lister = api.limited(&[(&below, "list read sudo")]).await;
        let refusal = api.send(&lister, "SCAN", &folder, Value::Null, 403).await;
        assert!(refusal.to_string().contains("needs scan"), "{refusal}");
        for (rules, keys) in [
            (vec![(&*below, "scan"), (&*hidden, "deny")], json!(["b", "c/d", "hr0"])),
            (vec![(&*folder, "scan")], json!(["b", "hr0"])),
            (vec![(&*folder, "scan"), (&*below, "list")], json!(["b", "c/d", "hr/pay/ada", "hr0"])),
        ] {
            let scanner = api.limited(&rules).await;
            let found = api.send(&scanner, "SCAN", &folder, Value::Null, 200).await;
            assert_eq!(found["data"]["keys"], keys);
            assert_eq!(found["warnings"].is_null(), keys[2] == "hr/pay/ada", "{found}");
            api.send(&scanner, "SCAN", root, Value::Null, 403).await;
        }
    }
    api.send(&api.limited(&[("missing/*", "scan")]).await, "SCAN", "missing/a", Value::Null, 404).await;
    for path in ["cubbyhole", "secret/data/z", "sys/policies/acl"] {
        api.send(ADMIN, "SCAN", path, Value::Null, 405).await;
    }
}
