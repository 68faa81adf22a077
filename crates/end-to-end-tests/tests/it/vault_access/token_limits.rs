//! Limits of the mount, role and parent hold for a new token.

use reqwest::Method;
use serde_json::json;

use super::{Api, token};
use crate::vault::{ADMIN, expect};

const CREATE: &str = "auth/token/create";

#[tokio::test]
async fn use_limited_token_creates_no_tokens() {
    let api = Api::start().await;
    api.set("auth/token/roles/job", json!({"orphan": true})).await;
    let parent = api.auth(CREATE, json!({"num_uses": 3})).await;
    for suffix in ["", "/job", "-orphan"] {
        api.post(token(&parent), &format!("{CREATE}{suffix}"), json!({}), 400).await;
    }
}

/// Regression: a root token with one use issued a permanent admin token through the native API.
#[tokio::test]
async fn use_limited_token_issues_no_named_tokens() {
    let api = Api::start().await;
    for (uses, status) in [(1, 400), (3, 400), (0, 201)] {
        let parent = api.auth(CREATE, json!({"num_uses": uses, "ttl": 600})).await;
        let request = api.0.request(Method::POST, "/v1/tokens").bearer_auth(token(&parent));
        expect(request.json(&json!({"name": "lasting", "role": "admin"})), status).await;
    }
}

#[tokio::test]
async fn expiring_root_token_creates_no_permanent_one() {
    let api = Api::start().await;
    let root = api.auth(CREATE, json!({"explicit_max_ttl": 600})).await;
    assert_eq!((&root["policies"], &root["lease_duration"]), (&json!(["root"]), &json!(600)));
    api.post(token(&root), "auth/token/create-orphan", json!({}), 400).await;
    api.post(token(&root), CREATE, json!({"no_parent": true}), 400).await;
}

#[tokio::test]
async fn child_gets_the_default_policy_only_from_its_parent() {
    let api = Api::start().await;
    api.limited(&[(CREATE, "update")]).await;
    let parent = api.auth(CREATE, json!({"policies": "limited", "no_default_policy": true})).await;
    api.post(token(&parent), CREATE, json!({"policies": "default"}), 400).await;
    let child = api.post(token(&parent), CREATE, json!({"policies": "limited"}), 200).await;
    assert_eq!(child["auth"]["policies"], json!(["limited"]));
}

#[tokio::test]
async fn request_cannot_loosen_a_token_role() {
    let api = Api::start().await;
    let role = json!({"renewable": false, "token_num_uses": 2, "token_no_default_policy": true});
    api.set("auth/token/roles/job", role).await;
    let request = json!({"policies": "shop,default", "renewable": true, "num_uses": 1000});
    let auth = api.auth("auth/token/create/job", request).await;
    assert_eq!(json!([auth["policies"], auth["renewable"], auth["num_uses"]]), json!([["shop"], false, 2]));
}

#[tokio::test]
async fn secret_id_cannot_widen_the_cidrs_of_its_role() {
    let api = Api::start().await;
    let network = "127.0.0.0/16";
    let role = json!({"role_id": "shop", "secret_id_bound_cidrs": network, "token_bound_cidrs": network});
    api.set("auth/approle/role/shop", role).await;
    for field in ["cidr_list", "token_bound_cidrs"] {
        api.post(ADMIN, "auth/approle/role/shop/secret-id", json!({field: "0.0.0.0/0"}), 400).await;
    }
    let login = api.secret_id(json!({"token_bound_cidrs": "127.0.0.0/24"})).await;
    api.auth("auth/approle/login", login.clone()).await;
    api.set("auth/approle/role/shop", json!({"token_bound_cidrs": "127.0.0.1/32"})).await;
    api.post("", "auth/approle/login", login, 400).await;
}

#[tokio::test]
async fn tuned_maximum_bounds_ttl_and_period() {
    let api = Api::start().await;
    const DAY: u64 = 86_400;
    for (field, max) in [("ttl", 60 * DAY), ("period", 60 * DAY), ("period", 600)] {
        for mount in ["token", "approle"] {
            api.set(&format!("sys/auth/{mount}/tune"), json!({"max_lease_ttl": max})).await;
        }
        api.set("auth/approle/role/shop", json!({"role_id": "shop", field: 90 * DAY})).await;
        let login = api.auth("auth/approle/login", api.secret_id(json!({})).await).await;
        let child = api.auth(CREATE, json!({"policies": "shop", field: 90 * DAY})).await;
        for auth in [login, child] {
            assert_eq!(auth["lease_duration"], max, "{field}");
            let renewed = api.auth("auth/token/renew", json!({"token": token(&auth)})).await;
            assert!((max - 60..=max).contains(&renewed["lease_duration"].as_u64().unwrap()), "{renewed}");
        }
    }
}
