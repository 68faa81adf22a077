//! Access that ends by itself.

use std::time::Duration;

use hyperion_vault_api::time::parse_rfc3339;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_platform::SystemClock;
use serde_json::{Value, json};

use super::company::{Company, PROJECTS};
use super::{grant, in_shop};
use crate::agreement::caller::Caller;
use crate::backup::{backup, restore};

const READ: &str = "GET /v1/secrets/shop/prod";
const WRITE: &str = r#"PATCH /v1/secrets/shop/prod {"A":"b"}"#;
const HOUR_SECS: u64 = 3_600;

fn lend(name: &str, level: &str, secs: u64) -> String {
    let kind = if name.ends_with("-team") { "group" } else { "person" };
    let body = json!({"kind": kind, "name": name, "access": {"prod": level}, "duration_secs": secs, "reason": "INC-7"});
    in_shop("temporary-access", &body)
}

async fn active(owner: &Caller, project: &str) -> Vec<Value> {
    let all = owner.json(&format!("GET {PROJECTS}/{project}/temporary-access")).await;
    all.as_array().unwrap().iter().filter(|grant| grant["active"] == true).cloned().collect()
}

/// Returns the names that were read, newest first.
async fn reads(owner: &Caller, project: &str, grant: &Value) -> Vec<Value> {
    let found =
        owner.json(&format!("GET {PROJECTS}/{project}/audit?grant={}", grant["id"].as_str().unwrap())).await;
    found["records"].as_array().unwrap().iter().map(|record| record["name"].clone()).collect()
}

#[tokio::test]
async fn it_expires_for_cached_tokens_children_and_watches() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let policy = r#"path "auth/token/create" { capabilities = ["update"] }"#;
    company.post("sys/policies/acl/parent", json!({"policy": policy})).await;
    company.post("auth/userpass/users/alan", json!({"token_policies": ["parent"]})).await;
    let alan = company.sign_in("alan").await;
    ada.json(&lend("alan", "read", HOUR_SECS)).await;
    alan.expect(r#"POST /v1/auth/token/create {"roles":["shop-prod-read"]}"#, 400).await;
    let child = alan.json("POST /v1/auth/token/create {}").await["auth"]["client_token"].take();
    let child = child.as_str().unwrap();
    let watch = alan.build("GET /v1/watch?prefix=shop/prod").send().await.unwrap();
    assert_eq!(watch.status(), 200);
    let reviews = ["?name=shop/prod", "?name=shop/prod&who=alan", "/holders?role=shop-prod-read"];
    for review in reviews {
        let text = company.admin.expect(&format!("GET /v1/admin/access{review}"), 200).await;
        assert!(text.contains("given by userpass/ada") && text.contains("INC-7"), "{text}");
    }

    // A repeated grant replaces the end. Nothing is written between these reads and the refusals.
    let given = ada.json(&lend("alan", "read", 2)).await[0].take();
    alan.expect(READ, 200).await;
    assert_eq!(company.read(child, "shop/prod").await, 200);
    let end = parse_rfc3339(given["ends_at"].as_str().unwrap()).unwrap();
    tokio::time::sleep(Duration::from_millis(end.ms_since(SystemClock.now()) + 10)).await;
    alan.expect(READ, 403).await;
    assert_eq!(company.read(child, "shop/prod").await, 403);
    company.admin.json(WRITE).await;
    let events = tokio::time::timeout(Duration::from_secs(20), watch.text()).await.unwrap().unwrap();
    assert!(!events.contains("shop/prod"), "{events}");
    for review in reviews {
        let text = company.admin.expect(&format!("GET /v1/admin/access{review}"), 200).await;
        assert!(!text.contains("INC-7"), "{text}");
    }
    company.admin.json(READ).await;
    assert_eq!(reads(&ada, "shop", &given).await, ["shop/prod", "shop/prod"]);
    let foreign = format!("GET {PROJECTS}/shop-eu/audit?grant={}", given["id"].as_str().unwrap());
    company.sign_in("bea").await.expect(&foreign, 404).await;
}

#[tokio::test]
async fn it_neither_shortens_nor_becomes_lasting_access() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    for secs in [0, 91 * 24 * HOUR_SECS] {
        ada.expect(&lend("alan", "read", secs), 400).await;
    }
    for (change, read, write, running) in [
        (grant("person", "alan", "read"), 200, 403, 0),
        (lend("alan", "read", 60), 200, 403, 1),
        (lend("alan", "write", 60), 200, 200, 2),
        (grant("person", "alan", "read"), 200, 200, 1),
        (lend("alan", "none", 0), 200, 403, 0),
        (lend("alan", "write", 60), 200, 200, 1),
        (grant("person", "alan", "none"), 403, 403, 0),
        (lend("alan", "read", 60), 200, 403, 1),
    ] {
        ada.json(&change).await;
        let found = (alan.send(READ).await.0, alan.send(WRITE).await.0, active(&ada, "shop").await.len());
        assert_eq!(found, (read, write, running), "{change}");
    }
    alan.expect(&lend("alan", "read", HOUR_SECS), 403).await;

    // A role's rule is more specific than those of this policy.
    let policy = r#"path "secret/data/*" { capabilities = ["read", "update", "patch"] }"#;
    company.post("sys/policies/acl/writer", json!({"policy": policy})).await;
    company.post("auth/userpass/users/bob", json!({"token_policies": ["writer"]})).await;
    ada.json(&lend("bob", "read", 60)).await;
    let bob = company.sign_in("bob").await;
    bob.expect(WRITE, 200).await;
    bob.expect(r#"POST /v1/secret/data/shop/prod {"data":{"A":"c"}}"#, 200).await;
    for step in ["offboard", "enable"] {
        company.post(&format!("admin/people/{step}"), json!({"name": "bob"})).await;
    }
    assert!(active(&ada, "shop").await.iter().all(|grant| grant["name"] != "userpass/bob"));

    let rules = json!([{"action": "*", "path": "own/*"}]);
    company.post("roles", json!({"name": "own", "permissions": rules})).await;
    let id = alan.json("GET /v1/auth/token/lookup-self").await["data"]["entity_id"].take();
    let path = format!("identity/entity/id/{}", id.as_str().unwrap());
    assert!(!company.admin.expect(&format!("GET /v1/{path}"), 200).await.contains("shop-prod-read"));
    company.post(&path, json!({"roles": ["own"]})).await;
    alan.expect(READ, 200).await;
    let target = json!({"type": "postgres", "hosts": [company.vault.address().to_string()], "login_secret": "shop/prod"});
    let secret = json!({"name": "own/db", "kind": "automatic", "username": "app",
        "rotation_interval_secs": HOUR_SECS, "target": target});
    assert!(alan.expect(&format!("POST /v1/secrets {secret}"), 403).await.contains("temporary access"));

    company.admin.json("DELETE /v1/roles/shop-prod-read").await;
    company.admin.expect(r#"POST /v1/roles {"name":"shop-prod-read","is_admin":true}"#, 409).await;
    alan.expect("GET /v1/roles", 403).await;
    alan.expect(READ, 403).await;
    ada.expect(&lend("alan", "read", 60), 409).await;
}

#[tokio::test]
async fn it_follows_renames_and_links_but_no_restore_or_new_environment() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    ada.json(&lend("alan", "read", HOUR_SECS)).await;
    ada.json(&lend("bea-team", "read", HOUR_SECS)).await;
    company.sign_in("bea").await.expect(READ, 200).await;
    let file = backup(&company.vault).await;
    ada.json(&lend("alan", "none", 0)).await;
    // Without the group, the cluster knows as little about its grant as a new one would.
    company.admin.json("DELETE /v1/identity/group/name/bea-team").await;
    for query in ["", "?revive_tokens=true"] {
        assert_eq!(restore(&company.vault, query, file.clone()).await.status(), 204);
        for name in ["alan", "bea"] {
            company.sign_in(name).await.expect(READ, 403).await;
        }
    }

    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    let given = ada.json(&lend("alan", "read", HOUR_SECS)).await[0].take();
    alan.expect(READ, 200).await;
    alan.expect("GET /v1/secrets/shared", 200).await;
    company.post("admin/projects/shop/rename", json!({"environment": "prod", "to": "live"})).await;
    alan.expect("GET /v1/secrets/shop/live", 200).await;
    company.post("admin/projects/shop/rename", json!({"to": "store"})).await;
    company.post("sys/auth/staff", json!({"type": "userpass"})).await;
    company.post("auth/staff/users/turing", json!({"password": "a-long-password"})).await;
    company.post("admin/people/link", json!({"name": "staff/turing", "other": "userpass/alan"})).await;
    alan.expect("GET /v1/secrets/store/live", 200).await;
    let [running] = active(&ada, "store").await.try_into().unwrap();
    assert_eq!((&running["ends_at"], &running["environment"]), (&given["ends_at"], &json!("live")));

    company.post("admin/projects/store/delete", json!({"environment": "live"})).await;
    ada.json(&format!("PUT {PROJECTS}/store {}", json!({"environments": [{"name": "live"}]}))).await;
    alan.expect("GET /v1/secrets/store/live", 403).await;
    assert!(active(&ada, "store").await.is_empty());
    assert_eq!(reads(&ada, "store", &given).await, ["store/live", "shop/live", "shop/prod"]);
}
