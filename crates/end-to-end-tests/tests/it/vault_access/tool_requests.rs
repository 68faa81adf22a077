//! Regression tests for requests that Vault accepts from tools, and for what it tells them.

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::Api;
use crate::vault::{ADMIN, expect};

fn form(api: &Api, token: &str, path: &str, body: &str) -> RequestBuilder {
    let request = api.0.request(Method::POST, &format!("/v1/{path}")).header("x-vault-token", token);
    request.header("content-type", "application/x-www-form-urlencoded").body(body.to_owned())
}

/// Ceph sends its token twice, and got 403.
#[tokio::test]
async fn repeated_tokens_must_be_equal() {
    let api = Api::start().await;
    let bearer = format!("Bearer {ADMIN}");
    let joined = format!("{ADMIN}, {ADMIN}");
    let mixed = format!("{ADMIN}, other");
    let token = ("x-vault-token", ADMIN);
    let authorization = ("authorization", bearer.as_str());
    for (headers, status) in [
        (vec![token, token], 200),
        (vec![token, authorization], 200),
        (vec![authorization, authorization], 200),
        (vec![("x-vault-token", joined.as_str())], 200),
        (vec![("x-vault-token", mixed.as_str())], 403),
        (vec![token, ("x-vault-token", "other")], 403),
        (vec![("x-vault-token", "other"), token], 403),
    ] {
        let mut request = api.0.request(Method::GET, "/v1/sys/mounts");
        for (name, value) in headers {
            request = request.header(name, value);
        }
        expect(request, status).await;
    }
}

#[tokio::test]
async fn forms_are_read_like_json() {
    let api = Api::start().await;
    api.set("auth/userpass/users/ada", json!({"password": "correct horse&ü"})).await;
    let login = || form(&api, "", "auth/userpass/login/ada", "password=correct+horse%26%C3%BC");
    expect(login(), 200).await;
    expect(login().header("origin", "https://elsewhere.example"), 400).await;

    expect(form(&api, ADMIN, "sys/mounts/old", r#" {"type":"kv","description":"a=b"}"#), 204).await;
    expect(form(&api, ADMIN, "old/db", "a=1&a=2&b=x%0D%0A=&c"), 204).await;
    for malformed in
        ["a=%zz", "a=%ff", "a=\0", "word", "{a=1", r#"'{"a":"b="}'"#, "a=1&".repeat(1_025).as_str()]
    {
        expect(form(&api, ADMIN, "old/db", malformed), 400).await;
    }
    let stored = api.send(ADMIN, "GET", "old/db", Value::Null, 200).await;
    assert_eq!(stored["data"], json!({"a": "1,2", "b": "x\r\n=", "c": ""}));

    let token = api.limited(&[("old/*", "update")]).await;
    let policy = r#"path "old/*" { capabilities = ["update"] denied_parameters = { a = ["no"] } }"#;
    api.set("sys/policies/acl/limited", json!({"policy": policy})).await;
    for (body, status) in [("a=yes", 204), ("%61=no", 403), ("a=yes&a=no", 403)] {
        expect(form(&api, &token, "old/db", body), status).await;
    }
}

#[tokio::test]
async fn token_without_access_cannot_tell_what_is_mounted() {
    let api = Api::start().await;
    for kind in ["kv", "kv-v2", "transit"] {
        api.set(&format!("sys/mounts/{kind}"), json!({"type": kind})).await;
    }
    let token = api.limited(&[("granted/*", "read")]).await;
    for method in ["GET", "LIST", "SCAN", "POST", "PATCH", "DELETE"] {
        for rest in ["", "/data/a", "/data/a*", "/metadata/a", "/keys/a", "/login"] {
            let mut refusals = Vec::new();
            for mount in ["missing", "kv", "kv-v2", "transit", "auth/missing", "auth/userpass"] {
                let refusal = api.send(&token, method, &format!("{mount}{rest}"), Value::Null, 403).await;
                refusals.push(refusal.to_string().replace(mount, "MOUNT"));
            }
            refusals.dedup();
            assert_eq!(refusals.len(), 1, "{method} {rest}: {refusals:?}");
        }
    }
    api.send(&token, "GET", "granted/a", Value::Null, 404).await;
}

/// The tuning showed 32 days for logins of one hour, and writing it back made them last that long.
#[tokio::test]
async fn tuning_reports_the_ttl_that_applies() {
    let api = Api::start().await;
    api.set("auth/approle/role/shop", json!({"role_id": "shop"})).await;
    api.send(ADMIN, "GET", "sys/mounts/cubbyhole/tune", Value::Null, 200).await;
    let login = ("auth/approle/login", api.secret_id(json!({})).await);
    let creation = ("auth/token/create", json!({"policies": "default"}));
    for (mount, (path, body), max, expected) in [
        ("approle", &login, 0, 3_600),
        ("approle", &login, 600, 600),
        ("token", &creation, 0, 2_764_800),
        ("token", &creation, 600, 600),
    ] {
        let tune = format!("sys/auth/{mount}/tune");
        api.set(&tune, json!({"default_lease_ttl": 0, "max_lease_ttl": max})).await;
        for _ in 0..2 {
            let tuning = api.send(ADMIN, "GET", &tune, Value::Null, 200).await["data"].take();
            assert_eq!(tuning["default_lease_ttl"], expected);
            let ttl = api.auth(path, body.clone()).await["lease_duration"].as_u64().unwrap();
            assert!(ttl.abs_diff(expected) < 30, "{mount}: {ttl}");
            api.set(&tune, tuning).await;
        }
    }
}
