//! Wrapping tokens are revoked and authorized like other tokens.

use reqwest::Method;
use serde_json::{Value, json};

use super::Api;
use crate::vault::{ADMIN, expect};

async fn wrap(api: &Api) -> Value {
    let request = api.0.admin(Method::POST, "/v1/sys/wrapping/wrap").header("x-vault-wrap-ttl", "600");
    expect(request.json(&json!({"a": "b"})), 200).await["wrap_info"].take()
}

#[tokio::test]
async fn revoked_wrapping_token_does_not_unwrap() {
    let api = Api::start().await;
    for route in ["revoke", "revoke-accessor", "revoke-self"] {
        let wrapped = wrap(&api).await;
        let token = wrapped["token"].as_str().unwrap();
        let found = api.post(ADMIN, "auth/token/lookup-accessor", wrapped.clone(), 200).await;
        assert_eq!(found["data"]["policies"], json!(["response-wrapping"]));
        let caller = if route == "revoke-self" { token } else { ADMIN };
        api.post(caller, &format!("auth/token/{route}"), wrapped.clone(), 204).await;
        api.post(token, "sys/wrapping/unwrap", json!({}), 400).await;
    }
}

#[tokio::test]
async fn rewrap_needs_a_client_token_with_the_capability() {
    let api = Api::start().await;
    let wrapped = wrap(&api).await;
    let other = api.limited(&[("sys/wrapping/unwrap", "deny")]).await;
    for caller in ["", wrapped["token"].as_str().unwrap(), &other] {
        api.post(caller, "sys/wrapping/rewrap", wrapped.clone(), 403).await;
    }
    api.post(&other, "sys/wrapping/unwrap", wrapped.clone(), 403).await;
    let allowed = api.limited(&[("sys/wrapping/rewrap", "update")]).await;
    api.post(&allowed, "sys/wrapping/rewrap", wrapped, 200).await;
}

#[tokio::test]
async fn unwrap_and_rewrap_honor_the_wrap_ttl_header() {
    let api = Api::start().await;
    for (route, requested, ttl, creation_path) in [
        ("unwrap", "900", 900, "sys/wrapping/unwrap"),
        ("rewrap", "90", 90, "sys/wrapping/wrap"),
        ("rewrap", "900", 600, "sys/wrapping/wrap"),
    ] {
        let old = wrap(&api).await;
        let request = api.0.admin(Method::POST, &format!("/v1/sys/wrapping/{route}"));
        let mut response = expect(request.header("x-vault-wrap-ttl", requested).json(&old), 200).await;
        let new = response["wrap_info"].take();
        assert_eq!(
            json!([response["data"], new["ttl"], new["creation_path"]]),
            json!([null, ttl, creation_path])
        );
        api.post(ADMIN, "sys/wrapping/unwrap", old, 400).await;
        assert_eq!(api.post(ADMIN, "sys/wrapping/unwrap", new, 200).await["data"], json!({"a": "b"}));
    }
}

#[tokio::test]
async fn accessor_list_includes_wrapping_tokens_but_not_shares() {
    let api = Api::start().await;
    let (kept, used) = (wrap(&api).await, wrap(&api).await);
    api.post(ADMIN, "sys/wrapping/unwrap", used, 200).await;
    api.0.expect(Method::POST, "/v1/shares", json!({"value": "v"}), 201).await;
    let listed = api.send(ADMIN, "LIST", "auth/token/accessors", Value::Null, 200).await;
    assert_eq!(listed["data"]["keys"], json!([kept["accessor"]]));
}
