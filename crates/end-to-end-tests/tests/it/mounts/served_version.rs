//! The built-in mount served as KV version 1.

use serde_json::json;

use super::{limited, start, value};
use crate::agreement::caller::Caller;
use crate::backup::{backup, restore};
use crate::callers::{issue_token, token_with_permissions};
use crate::vault::{ADMIN, Vault};

const TOKEN_READS: &[(&str, &str)] = &[("VAULT_READ_AUTH", "token")];
const TO_V1: &str = r#"POST /v1/sys/mounts/secret/tune {"options":{"version":"1"}}"#;
const TO_V2: &str = r#"POST /v1/sys/mounts/secret/tune {"options":{"version":"2"}}"#;
const ENABLE_V1: &str = r#"POST /v1/sys/mounts/secret {"type":"kv","options":{"version":"1"}}"#;

/// Writes the policy `name`, and signs in with a token of the same name.
async fn holder(vault: &Vault, admin: &Caller, name: &str, policy: &str) -> Caller {
    admin.json(&format!("PUT /v1/sys/policies/acl/{name} {}", json!({"policy": policy}))).await;
    let token = issue_token(vault, json!({"name": name, "policies": [name]})).await;
    Caller::sign_in(vault, &token).await
}

#[tokio::test]
async fn a_test_set_up_can_disable_and_enable_the_mount_repeatedly() {
    let vault = Vault::start(&[]);
    let admin = Caller::sign_in(&vault, ADMIN).await;
    for enable in [r#"POST /v1/sys/mounts/secret {"type":"kv"}"#, ENABLE_V1] {
        admin.json("DELETE /v1/sys/mounts/secret").await;
        admin.expect(enable, 204).await;
        admin.expect(r#"POST /v1/secret/config {"key":"a secret"}"#, 204).await;
    }
    assert_eq!(
        admin.json("GET /v1/sys/internal/ui/mounts/secret/a").await["data"]["options"]["version"],
        "1"
    );
    assert_eq!(admin.json("GET /v1/secret/config").await["data"], json!({"key": "a secret"}));
    assert_eq!(admin.json("LIST /v1/secret/").await["data"]["keys"], json!(["config"]));
}

#[tokio::test]
async fn only_an_admin_switches_and_no_history_is_lost() {
    let (vault, admin) = start(&[]).await;
    limited(&vault, &admin, &[("sys/mounts/*", "create update sudo")]).await.expect(TO_V1, 403).await;
    assert!(admin.expect(ENABLE_V1, 400).await.contains("vault secrets tune -version=1 secret"));
    admin.json(r#"POST /v1/secret/config {"cas_required":true}"#).await;
    assert!(admin.expect(TO_V1, 400).await.contains("cas_required"));
    admin.json(r#"POST /v1/secret/config {"cas_required":false}"#).await;
    admin.expect(TO_V1, 204).await;
    admin.expect(r#"POST /v1/secret/app/db {"key":"second"}"#, 204).await;
    admin.expect("DELETE /v1/secret/app/db", 204).await;
    admin.expect("GET /v1/secret/app/db", 404).await;
    admin.json("POST /v1/secrets/app/db/undelete {}").await;
    assert_eq!(value(&admin, "secret").await, "second");
    admin.expect(TO_V2, 200).await;
    assert_eq!(admin.json("GET /v1/secret/data/app/db?version=1").await["data"]["data"]["key"], "in-secret");
}

#[tokio::test]
async fn neither_a_switch_nor_a_restore_lifts_a_denial() {
    let (vault, admin) = start(TOKEN_READS).await;
    let reader = limited(&vault, &admin, &[("secret/*", "read"), ("secret/data/app/*", "deny")]).await;
    let file = backup(&vault).await;
    assert!(admin.expect(TO_V1, 400).await.contains("meaning: limited;"));
    limited(&vault, &admin, &[("secret/*", "deny")]).await;
    admin.expect(TO_V1, 204).await;
    limited(&vault, &admin, &[("secret/*", "read"), ("secret/app/*", "deny")]).await;
    assert!(admin.expect(TO_V2, 400).await.contains("meaning: limited;"));
    let preview = restore(&vault, "?dry_run=true", file.clone()).await.text().await.unwrap();
    assert!(preview.contains("secret/ changes its KV version"), "{preview}");
    admin.json("DELETE /v1/sys/mounts/secret").await;
    for (query, path) in [("?prefix=app/", "secret/app/db"), ("", "secret/data/app/db")] {
        assert_eq!(restore(&vault, query, file.clone()).await.status(), 204);
        admin.expect(&format!("GET /v1/{path}"), 200).await;
        reader.expect(&format!("GET /v1/{path}"), 403).await;
        reader.expect("GET /v1/secrets/app/db", 403).await;
        reader.expect("GET /v1/secrets/missing", 404).await;
    }
}

#[tokio::test]
async fn frontends_reviews_and_capabilities_agree() {
    let (vault, admin) = start(TOKEN_READS).await;
    // Signing in caches the role's ACL under version 2.
    let token = token_with_permissions(&vault, "by-role", &[("read", "app/*")]).await;
    let mut callers = vec![("by-role", Caller::sign_in(&vault, &token).await, [true, false, false])];
    admin.expect(TO_V1, 204).await;
    let rule = |path: &str, granted: &str| format!("path {path:?} {{ capabilities = [{granted:?}] }}\n");
    for (who, policy, expected) in [
        ("but-app", [rule("secret/*", "read"), rule("secret/app/*", "deny")].concat(), [false, true, true]),
        ("in-data", rule("secret/data/*", "read"), [false, true, false]),
        ("by-plus", rule("secret/+/db", "read"), [true, false, false]),
    ] {
        callers.push((who, holder(&vault, &admin, who, &policy).await, expected));
    }
    for (index, name) in ["app/db", "data/app/db", "metadata/app/db"].into_iter().enumerate() {
        admin.expect(&format!(r#"POST /v1/secret/{name} {{"key":"CANARY"}}"#), 204).await;
        for (who, caller, expected) in &callers {
            let may_read = expected[index];
            for request in [
                format!("GET /v1/secret/{name}"),
                format!("GET /v1/secrets/{name}"),
                format!("POST /ui/secrets/{name} reveal=key"),
            ] {
                assert_eq!(caller.send(&request).await.1.contains("CANARY"), may_read, "{who}: {request}");
            }
            let review = admin.json(&format!("GET /v1/admin/access?who={who}&name={name}")).await;
            assert_eq!(review["findings"][0]["allowed"], may_read, "{who} {name}");
            let found =
                caller.json(&format!(r#"POST /v1/sys/capabilities-self {{"path":"secret/{name}"}}"#)).await;
            assert_eq!(found["capabilities"].to_string().contains("read"), may_read, "{who} {name}");
        }
    }
}

#[tokio::test]
async fn parameter_constraints_apply_to_the_keys() {
    let (vault, admin) = start(&[]).await;
    admin.expect(TO_V1, 204).await;
    let policy = r#"path "secret/app/*" { capabilities = ["update"] denied_parameters = { root = [] } }"#;
    let writer = holder(&vault, &admin, "writer", policy).await;
    writer.expect(r#"POST /v1/secret/app/db {"key":"new"}"#, 204).await;
    writer.expect(r#"POST /v1/secret/app/db {"root":"new"}"#, 403).await;
    writer.expect(r#"PUT /v1/secrets/app/db {"data":{"root":"new"}}"#, 403).await;
}

#[tokio::test]
async fn the_documented_steps_never_lift_a_denial() {
    let (vault, admin) = start(TOKEN_READS).await;
    let rule =
        |path: &str, granted: &str| format!("path \"secret/{path}\" {{ capabilities = [{granted:?}] }}\n");
    let put =
        |name: &str, policy: &str| format!("PUT /v1/sys/policies/acl/{name} {}", json!({"policy": policy}));
    admin.json(&put("block", &rule("data/app/db", "deny"))).await;
    admin.json(&put("dev", &rule("data/app/*", "read"))).await;
    let token = issue_token(&vault, json!({"name": "both", "policies": ["block", "dev"]})).await;
    let reader = Caller::sign_in(&vault, &token).await;
    let closed = rule("*", "deny");
    // Each step takes the riskier order: the restriction goes first, and returns last.
    for request in [
        put("dev", &rule("data/app/*", "deny")),
        put("block", &closed),
        put("dev", &closed),
        TO_V1.to_owned(),
        put("dev", &[closed.clone(), rule("app/*", "deny")].concat()),
        put("block", &[closed.clone(), rule("app/db", "deny")].concat()),
        put("dev", &rule("app/*", "read")),
        put("block", &rule("app/db", "deny")),
    ] {
        admin.json(&request).await;
        reader.expect("GET /v1/secrets/app/db", 403).await;
    }
    reader.expect("GET /v1/secret/app/missing", 404).await;
}

#[tokio::test]
async fn a_switch_is_refused_while_a_role_could_override_a_policy() {
    let (vault, admin) = start(&[]).await;
    limited(&vault, &admin, &[("secret/*", "read list")]).await;
    admin.expect(TO_V1, 204).await;
    token_with_permissions(&vault, "rotator", &[("rotate", "app/*")]).await;
    assert!(admin.expect(TO_V2, 400).await.contains("role, would change their meaning: limited;"));
    limited(&vault, &admin, &[("*", "read"), ("secret/*", "deny")]).await;
    admin.expect(TO_V2, 200).await;
}

#[tokio::test]
async fn a_switch_names_the_secrets_that_need_version_2() {
    let (_vault, admin) = start(&[]).await;
    for name in ["a", "b", "c"] {
        admin.json(&format!("POST /v1/secret/data/{name} {}", json!({"data": {"key": "value"}}))).await;
    }
    admin.json(r#"POST /v1/secret/metadata/a {"cas_required":true}"#).await;
    admin.json(r#"POST /v1/secret/metadata/b {"delete_version_after":"1h"}"#).await;
    admin.json("DELETE /v1/secret/data/c").await;
    assert!(admin.expect(TO_V1, 400).await.contains(": a, b, c;"));
}

#[tokio::test]
async fn clients_refresh_an_automatic_secret_within_minutes() {
    let (_vault, admin) = start(&[]).await;
    admin.json(r#"POST /v1/secrets {"name":"auto","kind":"automatic","rotation_interval_secs":86400}"#).await;
    admin.expect(TO_V1, 204).await;
    assert_eq!(admin.json("GET /v1/secret/auto").await["lease_duration"], 300);
    assert_eq!(admin.json("GET /v1/secret/app/db").await["lease_duration"], 2_764_800);
}
