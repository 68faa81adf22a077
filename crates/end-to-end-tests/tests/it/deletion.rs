//! Soft deletion, undelete and purging.

use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::{Value, json};

use crate::audit_log::records;
use crate::callers::token_with_permissions;
use crate::vault::{ADMIN, Vault, expect};

const RECOVERABLY: &str = "recoverable=true";

async fn create(vault: &Vault, name: &str, value: &str) {
    let body = json!({"name": name, "kind": "manual", "value": value, "grace_period_secs": 3_600});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
}

async fn delete(vault: &Vault, name: &str) {
    vault.expect(Method::DELETE, &format!("/v1/secrets/{name}?{RECOVERABLY}"), Value::Null, 204).await;
}

async fn undelete(vault: &Vault, name: &str, body: Value, status: u16) -> Value {
    vault.expect(Method::POST, &format!("/v1/secrets/{name}/undelete"), body, status).await
}

async fn deleted(vault: &Vault) -> Vec<Value> {
    vault.expect(Method::GET, "/v1/deleted", Value::Null, 200).await.as_array().unwrap().clone()
}

async fn value(vault: &Vault, path: &str) -> Value {
    expect(vault.request(Method::GET, &format!("/v1/secrets/{path}")), 200).await["value"].clone()
}

#[tokio::test]
async fn undelete_restores_history() {
    let vault = Vault::start(&[]);
    create(&vault, "db/a", "one").await;
    vault.expect(Method::PUT, "/v1/secrets/db/a", json!({"value": "two"}), 200).await;
    delete(&vault, "db/a").await;
    expect(vault.request(Method::GET, "/v1/secrets/db/a"), 404).await;
    let verify = vault.request(Method::POST, "/v1/secrets/db/a/verify").json(&json!({"value": "two"}));
    assert_eq!(expect(verify, 200).await["valid"], false);
    assert_eq!(vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await, json!([]));

    let [kept] = &deleted(&vault).await[..] else { panic!("expected one deleted secret") };
    let mut fields: Vec<_> = kept.as_object().unwrap().keys().map(String::as_str).collect();
    fields.sort_unstable();
    assert_eq!(fields, ["deleted_at", "deleted_by", "id", "kept_until", "name", "version"]);
    assert_eq!(
        [&kept["name"], &kept["version"], &kept["deleted_by"]],
        [&json!("db/a"), &json!(2), &json!("bootstrap-admin")]
    );
    assert!(kept["deleted_at"].as_str() < kept["kept_until"].as_str(), "{kept}");

    let restored = undelete(&vault, "db/a", json!({}), 200).await;
    assert_eq!((&restored["name"], &restored["version"]), (&json!("db/a"), &json!(2)));
    assert_eq!(
        (value(&vault, "db/a").await, value(&vault, "db/a?version=1").await),
        (json!("two"), json!("one"))
    );
    assert_eq!(deleted(&vault).await, [] as [Value; 0]);
}

#[tokio::test]
async fn deleted_name_is_reusable_and_recoverable() {
    let vault = Vault::start(&[]);
    for value in ["first", "second"] {
        create(&vault, "a", value).await;
        delete(&vault, "a").await;
    }
    let kept = deleted(&vault).await;
    assert_eq!(kept.len(), 2);
    undelete(&vault, "a", json!({}), 200).await;
    assert_eq!(value(&vault, "a").await, "second", "expected the most recently deleted secret");
    let first = deleted(&vault).await.remove(0);
    let taken = undelete(&vault, "a", json!({"id": first["id"]}), 409).await;
    assert!(taken["error"].as_str().unwrap().contains("exists"), "{taken}");
    vault.expect(Method::DELETE, "/v1/secrets/a", Value::Null, 204).await;
    undelete(&vault, "a", json!({"id": first["id"]}), 200).await;
    assert_eq!(value(&vault, "a").await, "first");
    undelete(&vault, "a", json!({"id": first["id"]}), 404).await;
    undelete(&vault, "a", json!({"id": "first"}), 400).await;
}

/// Regression test: the record used to name the current version instead.
#[tokio::test]
async fn audits_destroyed_versions() {
    let vault = Vault::start(&[]);
    create(&vault, "a", "1").await;
    for value in ["2", "3", "4"] {
        vault.expect(Method::PUT, "/v1/secrets/a", json!({"value": value}), 200).await;
    }
    vault.expect(Method::DELETE, "/v1/secrets/a?version=2", Value::Null, 204).await;
    let several = vault.request(Method::POST, "/v1/secret/destroy/a").header("x-vault-token", ADMIN);
    expect(several.json(&json!({"versions": [1, 3]})), 204).await;
    let all = records(&vault);
    let audited: Vec<_> = all
        .iter()
        .filter(|record| record["action"] == "secret.destroy_versions")
        .map(|record| (&record["version"], &record["secrets"]))
        .collect();
    let each = json!([{"name": "a", "version": 1}, {"name": "a", "version": 3}]);
    assert_eq!(audited, [(&json!(2), &Value::Null), (&Value::Null, &each)]);
}

#[tokio::test]
async fn audits_deleted_and_undeleted_version() {
    let vault = Vault::start(&[]);
    create(&vault, "a", "1").await;
    vault.expect(Method::PUT, "/v1/secrets/a", json!({"value": "2"}), 200).await;
    let delete = vault.request(Method::POST, "/v1/secret/delete/a").header("x-vault-token", ADMIN);
    expect(delete.json(&json!({"versions": [1]})), 204).await;
    vault.expect(Method::POST, "/v1/secrets/a/undelete?version=1", json!({}), 200).await;
    let all = records(&vault);
    let last: Vec<_> =
        all.iter().rev().take(2).map(|record| (&record["action"], &record["version"])).collect();
    let one = json!(1);
    assert_eq!(last, [(&json!("secret.undelete"), &one), (&json!("secret.delete_versions"), &one)]);
}

#[tokio::test]
async fn delete_is_permanent_by_default() {
    let vault = Vault::start(&[]);
    for (name, query) in [("a", ""), ("b", "?recoverable=false")] {
        create(&vault, name, "v").await;
        vault.expect(Method::DELETE, &format!("/v1/secrets/{name}{query}"), Value::Null, 204).await;
        undelete(&vault, name, json!({}), 404).await;
    }
    assert_eq!(deleted(&vault).await, [] as [Value; 0]);
    vault.expect(Method::DELETE, "/v1/secrets/a?recoverable=perhaps", Value::Null, 400).await;
}

#[tokio::test]
async fn delete_honors_if_match() {
    let vault = Vault::start(&[]);
    create(&vault, "a", "one").await;
    vault.expect(Method::PUT, "/v1/secrets/a", json!({"value": "two"}), 200).await;
    let path = format!("/v1/secrets/a?{RECOVERABLY}");
    let delete_if_match = async |tag: &str, status| {
        expect(vault.admin(Method::DELETE, &path).header("If-Match", tag), status).await
    };
    let stale = delete_if_match("\"1\"", 412).await;
    assert_eq!(stale["error"], "If-Match does not match the current version (2)");
    assert_eq!(value(&vault, "a").await, "two");
    delete_if_match("\"2\"", 204).await;
    assert_eq!(deleted(&vault).await.len(), 1);
}

#[tokio::test]
async fn purges_after_retention() {
    let vault = Vault::start(&[("VAULT_DELETED_KEEP_SECS", "1")]);
    create(&vault, "a", "v").await;
    delete(&vault, "a").await;
    until("the secret is purged", async || deleted(&vault).await.is_empty().then_some(())).await;
    undelete(&vault, "a", json!({}), 404).await;
    let records = records(&vault);
    let purged = records.iter().find(|record| record["action"] == "secret.purge").unwrap();
    assert_eq!((&purged["name"], &purged["actor"]), (&json!("a"), &json!("system:purge")));
}

/// Several deleted secrets share one name, so the name alone cannot be the cursor.
#[tokio::test]
async fn deleted_list_is_paginated_and_filtered() {
    let vault = Vault::start(&[]);
    let names = ["app/a", "app/a", "app/a", "app/b", "other"];
    for name in names {
        create(&vault, name, "v").await;
        delete(&vault, name).await;
    }
    let page = async |token: &str, query: &str| {
        let response = vault.request(Method::GET, &format!("/v1/deleted?{query}")).bearer_auth(token);
        let response = response.send().await.unwrap();
        assert_eq!(response.status(), 200, "{query}");
        let next = response.headers().get("x-next-after").map(|next| next.to_str().unwrap().to_owned());
        (response.json::<Vec<Value>>().await.unwrap(), next)
    };
    let token = token_with_permissions(&vault, "app", &[("rotate", "app/*")]).await;
    for limit in 1..=5 {
        let (mut all, mut after) = (Vec::new(), String::new());
        loop {
            let (items, next) = page(&token, &format!("limit={limit}&after={after}")).await;
            assert!(items.len() == limit || next.is_none(), "{limit}");
            all.extend(items.into_iter().map(|item| (item["name"].clone(), item["id"].clone())));
            let Some(next) = next else { break };
            after = next;
        }
        assert_eq!(all.iter().map(|(name, _)| name).collect::<Vec<_>>(), names[..4], "{limit}");
        all.dedup();
        assert_eq!(all.len(), 4, "each secret should be listed once");
    }
    let (filtered, _) = page(ADMIN, "prefix=o").await;
    assert_eq!(filtered.len(), 1);
    vault.expect(Method::GET, "/v1/deleted?after=app/a", Value::Null, 400).await;
}
