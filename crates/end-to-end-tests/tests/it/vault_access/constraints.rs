//! Parameter constraints apply to every route of the Vault API, and other frontends can't get around them.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Api, token};
use crate::vault::{ADMIN, expect};

const POLICY: &str = r#"
path "secret/data/*" {
  capabilities = ["create", "update", "patch", "read"]
  required_parameters = ["options"]
}
path "secret/data/latest" {
  capabilities = ["read"]
  denied_parameters = { "version" = [] }
}
path "team/kv/*" {
  capabilities = ["create", "update"]
  denied_parameters = { "admin" = [] }
}
path "auth/approle/role/*" {
  capabilities = ["create", "update"]
  allowed_parameters = { "token_policies" = ["shop-*"] }
}"#;

#[tokio::test]
async fn enforced_or_denied_on_every_frontend() {
    let api = Api::start().await;
    api.set("sys/policies/acl/limited", json!({"policy": POLICY})).await;
    api.post(ADMIN, "secret/data/latest", json!({"data": {}}), 200).await;
    api.set("sys/mounts/team/kv", json!({"type": "kv"})).await;
    let auth = api.auth("auth/token/create", json!({"policies": "limited"})).await;
    for (method, path, body, status) in [
        ("POST", "secret/data/db", json!({"data": {}}), 403),
        ("POST", "secret/data/db", json!({"data": {}, "options": {"cas": 0}}), 200),
        ("GET", "secret/data/latest", Value::Null, 200),
        ("GET", "secret/data/latest?%76ersion=1", Value::Null, 403),
        ("POST", "team/kv/db", json!({"user": "a"}), 204),
        ("POST", "team/kv/db", json!({"admin": "a"}), 403),
        ("POST", "auth/approle/role/a", json!({"token_policies": "shop-db"}), 204),
        ("POST", "auth/approle/role/a/", json!({"token_policies": "shop-db,ops"}), 403),
        ("POST", "auth/approle/role/a", json!({"policies": "ops"}), 403),
    ] {
        api.send(token(&auth), method, path, body, status).await;
    }
    let native = |method, path| api.0.request(method, path).bearer_auth(token(&auth));
    expect(native(Method::PUT, "/v1/secrets/db").json(&json!({"data": {"a": "b"}})), 403).await;
    expect(native(Method::PUT, "/v1/secrets/db?mount=team/kv").json(&json!({"data": {"admin": "a"}})), 403)
        .await;
    expect(native(Method::GET, "/v1/secrets/latest?version=1"), 403).await;
    let editor =
        api.0.request(Method::GET, "/ui/edit/db").header("cookie", format!("vault_session={}", token(&auth)));
    assert_eq!(editor.send().await.unwrap().status(), 403);
}
