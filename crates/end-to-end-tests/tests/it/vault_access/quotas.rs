//! Rate limit quotas through every frontend. Intervals are an hour, so the machine's speed doesn't matter.

use reqwest::Method;
use serde_json::{Value, json};

use super::Api;
use crate::agreement::caller::Caller;
use crate::audit_log::find_record;
use crate::backup::{backup, put, restore};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::ADMIN;

impl Api {
    async fn quota(&self, name: &str, path: &str, rate: u32) {
        self.set(
            &format!("sys/quotas/rate-limit/{name}"),
            json!({"path": path, "rate": rate, "interval": "1h"}),
        )
        .await;
    }
}

/// Returns how many requests are served before the first 429, up to ten.
async fn served(caller: &Caller, request: &str) -> u32 {
    for count in 0..10 {
        if caller.send(request).await.0 == 429 {
            return count;
        }
    }
    10
}

async fn start() -> (Api, Caller) {
    let api = Api::start().await;
    let admin = Caller::sign_in(&api.0, ADMIN).await;
    (api, admin)
}

#[tokio::test]
async fn most_specific_quota_applies_and_administration_is_exempt() {
    let (api, admin) = start().await;
    for (path, rate) in
        ["", "secret", "secret/data/a*", "secret/data/ab*", "secret/data/ab"].into_iter().zip(1..)
    {
        api.quota(&format!("q{rate}"), path, rate).await;
    }
    for (path, rate) in
        ["roles", "secret/data/b", "secrets/a", "secret/data/abc", "secret/data/%61b/"].into_iter().zip(1..)
    {
        assert_eq!(served(&admin, &format!("GET /v1/{path}")).await, rate, "{path}");
    }
    for path in ["/nothing", "/ui/audit", "/v1/sys/mounts", "/v1/secrets/a?mount=a&mount=b"] {
        admin.expect(&format!("GET {path}"), 429).await;
    }
    let refused = api.0.request(Method::GET, "/v1/secret/data/b").send().await.unwrap();
    let header = |name: &str| refused.headers().get(name).map(|value| value.to_str().unwrap());
    assert!((3_000..=3_600).contains(&header("retry-after").unwrap().parse::<u32>().unwrap()));
    assert_eq!(header("x-ratelimit-limit"), None);
    assert_eq!(find_record(&api.0, header("x-request-id").unwrap())["detail"], "rate limit quota exceeded");
    assert!(
        admin.expect("GET /metrics", 200).await.contains("hyperion_vault_rate_limited_requests_total 10\n")
    );

    let config =
        json!({"rate_limit_exempt_paths": "secret/data/b", "enable_rate_limit_response_headers": true});
    api.set("sys/quotas/config", config).await;
    admin.expect("GET /v1/secrets/b", 404).await;
    admin.expect("GET /v1/sys/health", 200).await;
    let refused = admin.build("GET /v1/secrets/c").send().await.unwrap();
    assert_eq!(
        ["x-ratelimit-limit", "x-ratelimit-remaining"].map(|name| &refused.headers()[name]),
        ["2", "0"]
    );
    admin.expect("DELETE /v1/sys/quotas/rate-limit/q1", 204).await;
    assert_eq!(served(&admin, "GET /v1/roles").await, 10);
}

#[tokio::test]
async fn every_frontend_counts_once_against_the_same_quota() {
    let (api, admin) = start().await;
    put(&api.0, "app/db", "value").await;
    put(&api.0, "other", "value").await;
    api.set("sys/mounts/old", json!({"type": "kv"})).await;
    api.set("old/db", json!({"value": "x"})).await;
    api.set("sys/mounts/transit", json!({"type": "transit"})).await;
    admin.json("POST /v1/transit/keys/k {}").await;
    api.set("auth/userpass/users/ada", json!({"password": "long-enough"})).await;
    for (path, request) in [
        ("secret/data/app/db", "GET /v1/secrets/app%2Fdb"),
        ("secret/data/app/db", r#"PUT /v1/secrets/app/db {"value":"x"}"#),
        ("secret/data/app/db", r#"POST /v1/batch/secrets {"names":["other","app/db"]}"#),
        ("secret/data/app/db", "POST /ui/secrets/app/db do=download"),
        ("secret/data/app/db", "POST /ui/secrets/app/ do=download"),
        ("secret/data/copy", r#"POST /v1/secrets/other/copy {"to":"copy"}"#),
        ("secret/data/new", r#"POST /v1/secrets {"name":"new","kind":"manual","value":"x"}"#),
        ("secret/metadata/app", "GET /v1/secrets?prefix=app/"),
        ("secret/metadata/app", "GET /ui/secrets/app/"),
        ("old/db", "GET /v1/secrets/db?mount=/old/"),
        ("old/db", "POST /ui/mounts/old/-/secrets/db do=download"),
        ("transit/keys/k", "GET /ui/engines/transit?name=k"),
        ("sys/wrapping/wrap", r#"POST /v1/shares {"value":"x"}"#),
        ("sys/policies/acl/default", "GET /ui/policies/default"),
        ("auth/token/create", r#"POST /v1/tokens {"name":"t","role":"admin"}"#),
        ("auth/userpass/login/ada", "POST /ui/sign-in with=password&username=ADA&password=long-enough"),
    ] {
        let in_vault_api = format!("GET /v1/{path}");
        api.quota("q", path, 1).await;
        assert_eq!(served(&admin, &in_vault_api).await, 1, "{path}");
        admin.expect(request, 429).await;
        api.quota("q", path, 2).await;
        let (status, body) = admin.send(request).await;
        assert!(status < 400, "{request}: {status} {body}");
        assert_eq!(served(&admin, &in_vault_api).await, 1, "{request}");
    }
    for (rate, left) in [(5, 2), (2, 0)] {
        api.quota("q", "secret/", rate).await;
        admin.json(r#"POST /v1/batch/secrets {"names":["other","app/db","new"]}"#).await;
        assert_eq!(served(&admin, "GET /v1/secrets/other").await, left);
    }
}

#[tokio::test]
async fn role_quota_replaces_the_quota_of_its_mount() {
    let (api, admin) = start().await;
    api.set("auth/approle/role/shop", json!({"role_id": "shop"})).await;
    let issuer = JwtIssuer::generate();
    api.set("sys/auth/jwt", json!({"type": "jwt"})).await;
    api.set(
        "auth/jwt/config",
        json!({"jwt_validation_pubkeys": [issuer.public_key_pem()], "default_role": "shop"}),
    )
    .await;
    let role = json!({"role_type": "jwt", "user_claim": "sub", "bound_subject": "a", "bound_audiences": "v"});
    admin.json(&format!("POST /v1/auth/jwt/role/shop {role}")).await;
    let jwt = json!({"jwt": issuer.sign(json!({"sub": "a", "aud": "v"}))});
    for (mount, login) in [("auth/approle", api.secret_id(json!({})).await), ("auth/jwt", jwt)] {
        api.quota("mount", mount, 1).await;
        api.set(
            "sys/quotas/rate-limit/role",
            json!({"path": mount, "role": "shop", "rate": 3, "interval": "1h"}),
        )
        .await;
        let unknown = json!({"role_id": "x", "role": "x", "secret_id": "x", "jwt": "x"});
        assert_eq!(served(&admin, &format!("POST /v1/{mount}/login {unknown}")).await, 1);
        for status in [200, 200, 200, 429] {
            admin.expect(&format!("POST /v1/{mount}/login {login}"), status).await;
        }
    }
}

/// Regression test: a quota that limits the role `CI` in OpenBao had no effect.
#[tokio::test]
async fn role_matches_in_any_case_and_prefers_its_own() {
    let (api, admin) = start().await;
    api.set("auth/approle/role/CI", json!({"role_id": "ci"})).await;
    for (role, rate) in [("ci", 2), ("CI", 3)] {
        let quota = json!({"path": "auth/approle", "role": role, "rate": rate, "interval": "1h"});
        api.set(&format!("sys/quotas/rate-limit/{role}"), quota).await;
        let login = r#"POST /v1/auth/approle/login {"role_id":"ci","secret_id":"x"}"#;
        assert_eq!(served(&admin, login).await, rate);
    }
}

#[tokio::test]
async fn quota_follows_its_mount_and_is_restored() {
    let (api, admin) = start().await;
    api.set("sys/mounts/kv", json!({"type": "kv"})).await;
    api.quota("kv", "kv/a*", 2).await;
    api.quota("login", "auth/approle", 2).await;
    let saved = backup(&api.0).await;
    api.post(ADMIN, "sys/remount", json!({"from": "kv", "to": "team/kv"}), 200).await;
    assert_eq!(admin.json("GET /v1/sys/quotas/rate-limit/kv").await["data"]["path"], "team/kv/a*");
    assert_eq!(served(&admin, "GET /v1/team/kv/a").await, 2);

    for (path, kind) in [("sys/mounts/team/kv", "kv"), ("sys/auth/approle", "approle")] {
        admin.json(&format!("DELETE /v1/{path}")).await;
        api.set(path, json!({"type": kind})).await;
    }
    admin.expect("LIST /v1/sys/quotas/rate-limit", 404).await;
    assert_eq!(served(&admin, "GET /v1/team/kv/a").await, 10);
    api.quota("later", "team/kv/a*", 1).await;
    let id = admin.json("LIST /v1/sys/deleted-mounts").await["data"]["keys"][0].take();
    api.set(&format!("sys/deleted-mounts/{}", id.as_str().unwrap()), json!({"path": "back"})).await;
    admin.expect("GET /v1/back/a", 429).await;

    assert!(restore(&api.0, "", saved).await.status().is_success());
    assert_eq!(admin.json("LIST /v1/sys/quotas/rate-limit").await["data"]["keys"], json!(["kv", "login"]));
    assert_eq!(served(&admin, "LIST /v1/auth/approle/role").await, 2);
}

#[tokio::test]
async fn writes_need_their_capability_and_valid_fields() {
    let api = Api::start().await;
    let path = "sys/quotas/rate-limit/mine";
    let token = api.limited(&[(path, "update")]).await;
    api.quota("taken", "secret", 5).await;
    for (body, cause) in [
        (json!({}), "'rate'"),
        (json!({"rate": "inf"}), "'rate'"),
        (json!({"rate": 1, "interval": -1}), "interval"),
        (json!({"rate": 1, "path": "nothing/"}), "invalid mount path"),
        (json!({"rate": 1, "path": "/secret/"}), "taken"),
        (json!({"rate": 1, "path": "secret/*/a"}), "only at its end"),
        (json!({"rate": 1, "path": "auth/userpass", "role": "a"}), "login roles"),
        (json!({"rate": 1, "group_by": "entity_then_ip"}), "group_by"),
        (json!({"rate": 1, "pth": "secret"}), "unknown field pth"),
        (json!({"rate": 1, "intervall": "1h"}), "did you mean interval?"),
    ] {
        let errors = api.post(&token, path, body, 400).await.to_string();
        assert!(errors.contains(cause), "{errors}");
    }
    api.post(&token, path, json!({"rate": 500, "group_by": "none"}), 204).await;
    let read = api.send(ADMIN, "GET", path, Value::Null, 200).await["data"].take();
    assert_eq!((&read["rate"], &read["group_by"]), (&json!(500), &json!("none")));
    api.post(&token, path, read, 204).await;
    for (method, path) in [("GET", path), ("DELETE", path), ("POST", "sys/quotas/config")] {
        api.send(&token, method, path, Value::Null, 403).await;
    }
}
