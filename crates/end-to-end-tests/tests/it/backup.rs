//! Backup and restore over HTTP, into the same server or a different one.

mod clouds;
mod damage;
mod imported_crls;
mod kinds;
mod levels;
mod replacement;
mod schedule;
mod scope;
mod snapshot;
mod steps;
mod token_uses;
mod undo;
mod volume;

use std::collections::BTreeMap;

use hyperion_vault_api::backup::{BACKUP_MEDIA_TYPE, KMS_KEY_IDS_HEADER};
use reqwest::{Method, Response};
use serde_json::{Value, json};

use crate::audit_log::records;
use crate::vault::{ADMIN, Vault, expect};

/// Creates or updates a manual secret.
pub(crate) async fn put(vault: &Vault, name: &str, value: &str) {
    let body = json!({"name": name, "kind": "manual", "value": value, "grace_period_secs": 3_600});
    let created = vault.admin(Method::POST, "/v1/secrets").json(&body).send().await.unwrap();
    if created.status() == 409 {
        vault.expect(Method::PUT, &format!("/v1/secrets/{name}"), json!({"value": value}), 200).await;
    } else {
        assert_eq!(created.status(), 201);
    }
}

/// Returns all secrets (with values and versions), roles and tokens, keyed by API path.
pub(crate) async fn content(vault: &Vault) -> BTreeMap<String, Value> {
    let mut content = BTreeMap::new();
    for list in ["/v1/secrets", "/v1/roles", "/v1/tokens"] {
        for mut item in fetch_list(vault, list).await {
            let name = item["name"].as_str().unwrap().to_owned();
            item.as_object_mut().unwrap().remove("last_used_at");
            if list == "/v1/secrets" {
                item["value"] = expect(vault.request(Method::GET, &format!("/v1/secrets/{name}")), 200).await;
                item["versions"] =
                    vault.expect(Method::GET, &format!("/v1/versions/{name}"), Value::Null, 200).await;
            }
            content.insert(format!("{list}/{name}"), item);
        }
    }
    content
}

async fn fetch_list(vault: &Vault, path: &str) -> Vec<Value> {
    vault.expect(Method::GET, path, Value::Null, 200).await.as_array().unwrap().clone()
}

pub(crate) async fn backup(vault: &Vault) -> String {
    let response = vault.admin(Method::GET, "/v1/backup").send().await.unwrap();
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["content-type"], BACKUP_MEDIA_TYPE);
    response.text().await.unwrap()
}

/// Returns the feature level in the header of a backup.
pub(crate) fn stated_level(backup: &str) -> u32 {
    let header: Value = serde_json::from_str(backup.lines().next().unwrap()).unwrap();
    header["feature_level"].as_u64().unwrap().try_into().unwrap()
}

pub(crate) async fn restore(vault: &Vault, query: &str, backup: impl Into<reqwest::Body>) -> Response {
    let request = vault.admin(Method::POST, &format!("/v1/restore{query}"));
    request.header("content-type", BACKUP_MEDIA_TYPE).body(backup).send().await.unwrap()
}

/// Restores the whole backup, and asserts that this succeeds.
pub(crate) async fn restore_whole(vault: &Vault, backup: &str) {
    assert_eq!(restore(vault, "", backup.to_owned()).await.status(), 204);
}

/// Asserts the response status and returns the error message.
pub(crate) async fn refusal(response: Response, status: u16) -> String {
    let got = response.status();
    let body: Value = response.json().await.unwrap_or_default();
    assert_eq!(got, status, "{body}");
    body["error"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn backup_round_trips() {
    let vault = Vault::start(&[]);
    for (name, value) in [("app/a", "one"), ("app/b", "two"), ("app/a", "three"), ("z", "four")] {
        put(&vault, name, value).await;
    }
    vault
        .expect(
            Method::POST,
            "/v1/roles",
            json!({"name": "ops", "permissions": [{"action": "read", "path": "app/*"}]}),
            201,
        )
        .await;
    vault.expect(Method::POST, "/v1/tokens", json!({"name": "service", "role": "ops"}), 201).await;
    let (before, file) = (content(&vault).await, backup(&vault).await);
    put(&vault, "app/a", "later").await;
    put(&vault, "app/new", "later").await;
    vault.expect(Method::DELETE, "/v1/secrets/z", Value::Null, 204).await;
    let restored = restore(&vault, "", file).await;
    assert_eq!(restored.status(), 204);
    let key_ids = restored.headers()[KMS_KEY_IDS_HEADER].to_str().unwrap();
    assert!(key_ids.starts_with("local:"), "{key_ids}");
    assert_eq!(content(&vault).await, before);
    // The restored server accepts writes.
    put(&vault, "app/a", "five").await;
    assert_eq!(expect(vault.request(Method::GET, "/v1/secrets/app/a"), 200).await["value"], "five");
}

#[tokio::test]
async fn backup_has_header_and_no_plaintext() {
    let vault = Vault::start(&[]);
    put(&vault, "app/a", "the value itself").await;
    let file = backup(&vault).await;
    let lines: Vec<Value> = file.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines[0]["hyperion_vault_backup"], 3);
    assert_eq!(lines[0]["counts"], json!({"secrets": 1, "versions": 1, "roles": 1, "tokens": 1}));
    let mut kinds: Vec<_> = lines[1..].iter().map(|line| line["type"].as_str().unwrap()).collect();
    kinds.dedup_by(|one, other| one == other && *one == "access record");
    assert_eq!(kinds, ["role", "token", "bootstrap", "secret", "history", "version", "access record", "end"]);
    assert_eq!(lines[4]["name"], "app/a");
    assert_eq!((&lines[6]["name"], &lines[6]["version"]), (&json!("app/a"), &json!(1)));
    for secret in ["the value itself", ADMIN] {
        let encodings = [secret.to_owned(), hex::encode(secret)];
        assert!(encodings.iter().all(|text| !file.contains(text)));
    }
}

#[tokio::test]
async fn backup_excludes_later_writes() {
    let vault = Vault::start(&[]);
    put(&vault, "a", "one").await;
    let response = vault.admin(Method::GET, "/v1/backup").send().await.unwrap();
    let index: u64 = response.headers()["x-vault-index"].to_str().unwrap().parse().unwrap();
    put(&vault, "b", "two").await;
    let file = response.text().await.unwrap();
    let header: Value = serde_json::from_str(file.lines().next().unwrap()).unwrap();
    assert!(header["log_index"].as_u64().unwrap() <= index);
    assert!(!file.contains(r#""name":"b""#));
}

#[tokio::test]
async fn audits_backup_and_restore() {
    let vault = Vault::start(&[]);
    let file = backup(&vault).await;
    assert_eq!(restore(&vault, "?dry_run=true", file.clone()).await.status(), 200);
    assert_eq!(restore(&vault, "", file).await.status(), 204);
    refusal(restore(&vault, "", "{}").await, 400).await;
    let all = records(&vault);
    let summaries: Vec<_> = all
        .iter()
        .filter(|record| record["action"].as_str().unwrap().starts_with("backup."))
        .map(|record| {
            format!("{} {} {}", record["action"], record["outcome"], record["detail"]).replace('"', "")
        })
        .collect();
    let expected = [
        "backup.take ok null",
        "backup.restore ok dry run",
        "backup.restore ok null",
        "backup.restore invalid null",
    ];
    assert_eq!(summaries, expected);
    assert!(
        all.iter().all(|record| record["action"] != "backup.take" || record["actor"] == "bootstrap-admin")
    );
}

#[tokio::test]
async fn dry_run_reports_changes_without_applying_them() {
    let vault = Vault::start(&[]);
    for name in ["gone", "kept", "moved"] {
        put(&vault, name, "one").await;
    }
    vault.expect(Method::POST, "/v1/tokens", json!({"name": "before", "role": "admin"}), 201).await;
    let file = backup(&vault).await;
    put(&vault, "moved", "two").await;
    put(&vault, "new", "two").await;
    vault.expect(Method::DELETE, "/v1/secrets/gone", Value::Null, 204).await;
    vault.expect(Method::POST, "/v1/roles", json!({"name": "later"}), 201).await;
    vault.expect(Method::DELETE, "/v1/tokens/before", Value::Null, 204).await;
    let policy = json!({"policy": "path \"secret/data/a\" { capabilities = [\"read\"] }"});
    vault.expect(Method::POST, "/v1/sys/policies/acl/later", policy, 204).await;
    for (path, body) in [
        ("sys/auth/ci", json!({"type": "approle"})),
        ("auth/ci/role/shop", json!({"token_policies": "later"})),
    ] {
        vault.expect(Method::POST, &format!("/v1/{path}"), body, 204).await;
    }
    let before = content(&vault).await;
    let plan: Value = restore(&vault, "?dry_run=true", file.clone()).await.json().await.unwrap();
    let names = |names: &[&str]| json!({"count": names.len(), "names": names});
    let secrets =
        json!({"added": names(&["gone"]), "changed": names(&["moved"]), "removed": names(&["new"])});
    assert_eq!(plan["secrets"], secrets);
    assert_eq!(plan["roles"]["removed"], names(&["later"]));
    assert_eq!(plan["tokens"], json!({"added": names(&[]), "changed": names(&[]), "removed": names(&[])}));
    assert_eq!(plan["policies"]["removed"], names(&["later"]));
    assert_eq!(plan["settings"]["removed"], names(&["auth/ci", "auth/ci/role/shop"]));
    assert_eq!(plan["kms_keys"][0]["usable"], true);
    assert_eq!(plan["backup"]["secrets"], 3);
    assert_eq!(content(&vault).await, before);
    let plan: Value = restore(&vault, "?dry_run=true&revive_tokens=true", file).await.json().await.unwrap();
    assert_eq!(plan["tokens"]["changed"], names(&["before"]));
}
