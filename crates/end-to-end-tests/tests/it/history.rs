//! Version history, rollback, and map and binary values.

use std::time::Duration;

use hyperion_vault_api::client::{Client, ClientConfig};
use hyperion_vault_api::history::{Material, VersionState};
use hyperion_vault_api::secrets::UpdateSecretRequest;
use hyperion_vault_api::text::SecretText;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::callers::{behind_proxy, from_address, new_guess, token_with_permissions};
use crate::vault::{ADMIN, Vault, expect};

const PATCH: &str = "application/merge-patch+json";

async fn create(vault: &Vault, body: Value) -> Value {
    vault.expect(Method::POST, "/v1/secrets", body, 201).await
}

async fn put(vault: &Vault, name: &str, body: Value) -> Value {
    vault.expect(Method::PUT, &format!("/v1/secrets/{name}"), body, 200).await
}

/// Creates a manual secret in which each version's value is its version number.
async fn with_versions(vault: &Vault, name: &str, versions: u64) {
    create(vault, json!({"name": name, "kind": "manual", "value": "1"})).await;
    for version in 2..=versions {
        assert_eq!(put(vault, name, json!({"value": version.to_string()})).await["version"], version);
    }
}

async fn history(vault: &Vault, name: &str) -> Vec<Value> {
    let path = format!("/v1/versions/{name}?past=true");
    vault.expect(Method::GET, &path, Value::Null, 200).await.as_array().unwrap().clone()
}

/// Returns the numbers of the versions in `state`.
async fn versions_in(vault: &Vault, name: &str, state: &str) -> Vec<u64> {
    let all = history(vault, name).await;
    all.iter().filter(|version| version["state"] == state).map(|v| v["version"].as_u64().unwrap()).collect()
}

fn client(vault: &Vault) -> Client {
    Client::new(ClientConfig {
        addresses: vec![format!("http://{}", vault.address())],
        token: Some(secret(ADMIN)),
        authorities: None,
        identity: None,
        try_for: Duration::from_secs(10),
    })
    .unwrap()
}

fn secret(text: &str) -> SecretText {
    SecretText::new(Zeroizing::new(text.to_owned()))
}

#[tokio::test]
async fn past_version_requires_token_and_allowed_address() {
    let vault = Vault::start(&behind_proxy(&[]));
    with_versions(&vault, "db/a", 3).await;
    let reader = token_with_permissions(&vault, "reader", &[("read", "db/*")]).await;
    let writer = token_with_permissions(&vault, "writer", &[("update", "db/*")]).await;
    let read_past = |token: Option<&str>, from: &str| -> RequestBuilder {
        let request = from_address(vault.request(Method::GET, "/v1/secrets/db/a?version=1"), from);
        match token {
            Some(token) => request.bearer_auth(token),
            None => request,
        }
    };
    let read = expect(read_past(Some(&reader), "10.0.0.1"), 200).await;
    assert_eq!((&read["version"], &read["value"]), (&json!(1), &json!("1")));
    for token in [None, Some(writer.as_str()), Some("hvt_a-guess")] {
        expect(read_past(token, "10.0.0.1"), 404).await;
    }
    expect(read_past(Some(&reader), "192.0.2.1"), 403).await;
    let verify = from_address(vault.request(Method::POST, "/v1/secrets/db/a/verify"), "10.0.0.1");
    assert_eq!(expect(verify.json(&json!({"value": "1"})), 200).await["valid"], false);
}

/// Otherwise reads of past versions would allow unlimited token guessing.
#[tokio::test]
async fn past_version_token_guesses_trigger_lockout() {
    let vault = Vault::start(&[("VAULT_AUTH_MAX_FAILURES", "3")]);
    with_versions(&vault, "a", 2).await;
    let read_past = |token: &str| vault.request(Method::GET, "/v1/secrets/a?version=1").bearer_auth(token);
    for _ in 0..3 {
        expect(read_past(&new_guess()), 404).await;
    }
    expect(read_past(&new_guess()), 429).await;
    expect(read_past(ADMIN), 429).await;
    assert_eq!(expect(vault.request(Method::GET, "/v1/secrets/a"), 200).await["value"], "2");
}

#[tokio::test]
async fn applies_version_retention_limits() {
    let vault = Vault::start(&[]);
    with_versions(&vault, "manual", 13).await;
    assert_eq!(versions_in(&vault, "manual", "past").await, (3..=12).collect::<Vec<_>>());
    let body = json!({"name": "auto", "kind": "automatic", "rotation_interval_secs": 3600});
    create(&vault, body).await;
    vault.expect(Method::POST, "/v1/secrets/auto/rotate", Value::Null, 200).await;
    assert_eq!(versions_in(&vault, "auto", "past").await, [0; 0]);

    assert_eq!(put(&vault, "manual", json!({"versions_max": 2})).await["versions_max"], 2);
    put(&vault, "manual", json!({"value": "14"})).await;
    assert_eq!(versions_in(&vault, "manual", "past").await, [12, 13]);
    let by_default = put(&vault, "manual", json!({"versions_max": null})).await;
    assert_eq!(by_default.get("versions_max"), None);
    let over = json!({"versions_max": 101});
    vault.expect(Method::PUT, "/v1/secrets/manual", over, 400).await;
    let none = json!({"name": "none", "kind": "manual", "value": "1", "versions_max": 0});
    create(&vault, none).await;
    put(&vault, "none", json!({"value": "2"})).await;
    assert_eq!(versions_in(&vault, "none", "past").await, [0; 0]);
}

#[tokio::test]
async fn history_records_authors() {
    let vault = Vault::start(&[]);
    let writer = token_with_permissions(&vault, "writer", &[("*", "a")]).await;
    create(&vault, json!({"name": "a", "kind": "manual", "value": "1", "grace_period_secs": 3600})).await;
    let change = vault.request(Method::PUT, "/v1/secrets/a").bearer_auth(&writer);
    expect(change.json(&json!({"value": "2"})), 200).await;
    put(&vault, "a", json!({"value": "3", "grace_period_secs": 0})).await;
    let all = history(&vault, "a").await;
    let authors: Vec<_> = all
        .iter()
        .map(|version| (version["state"].as_str().unwrap(), version["created_by"].as_str()))
        .collect();
    let admin = Some("bootstrap-admin");
    assert_eq!(authors, [("grace", admin), ("past", Some("writer")), ("current", admin)]);
    let live = vault.expect(Method::GET, "/v1/versions/a", Value::Null, 200).await;
    let live: Vec<_> = live.as_array().unwrap().iter().map(|version| &version["version"]).collect();
    assert_eq!(live, [1, 3]);
    let typed = client(&vault).history("a", false).await.unwrap();
    assert_eq!(typed[1].state, VersionState::Past);
}

#[tokio::test]
async fn scheduled_rotation_is_attributed_to_scheduler() {
    let vault = Vault::start(&[("VAULT_ROTATION_POLL_SECS", "1")]);
    let body = json!({"name": "a", "kind": "automatic", "rotation_interval_secs": 1, "versions_max": 5});
    create(&vault, body).await;
    let started = tokio::time::Instant::now();
    while history(&vault, "a").await.len() < 2 {
        assert!(started.elapsed() < Duration::from_secs(20), "timed out waiting for a rotation");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(history(&vault, "a").await[1]["created_by"], "system:rotation");
}

#[tokio::test]
async fn rollback_creates_new_version() {
    let vault = Vault::start(&[]);
    with_versions(&vault, "a", 3).await;
    let path = "/v1/secrets/a/rollback";
    let rolled_back = vault.expect(Method::POST, path, json!({"version": 1}), 200).await;
    assert_eq!(rolled_back["version"], 4);
    let read = expect(vault.request(Method::GET, "/v1/secrets/a"), 200).await;
    assert_eq!((&read["version"], &read["value"]), (&json!(4), &json!("1")));
    assert_eq!(versions_in(&vault, "a", "past").await, [1, 2, 3]);
    vault.expect(Method::POST, path, json!({"version": 4}), 409).await;
    vault.expect(Method::POST, path, json!({"version": 9}), 404).await;
    let stale = vault.admin(Method::POST, path).header("if-match", "\"3\"");
    expect(stale.json(&json!({"version": 2})), 412).await;
    assert_eq!(client(&vault).roll_back("a", 2, None).await.unwrap().version, 5);
}

#[tokio::test]
async fn destroys_single_past_version() {
    let vault = Vault::start(&[]);
    with_versions(&vault, "a", 3).await;
    for (version, status) in [(3, 409), (9, 404), (1, 204), (1, 404)] {
        let path = format!("/v1/secrets/a?version={version}");
        vault.expect(Method::DELETE, &path, Value::Null, status).await;
    }
    vault.expect(Method::DELETE, "/v1/secrets/none?version=1", Value::Null, 404).await;
    assert_eq!(versions_in(&vault, "a", "past").await, [2]);
    assert_eq!(versions_in(&vault, "a", "destroyed").await, [1]);
}

#[tokio::test]
async fn map_preserves_number_formatting() {
    let vault = Vault::start(&[]);
    let written = r#"{"id": 12345678901234567890123, "rate": 1.50, "host": "db"}"#;
    let body = format!(r#"{{"name": "m", "kind": "manual", "data": {written}}}"#);
    let post = vault.admin(Method::POST, "/v1/secrets").header("content-type", "application/json");
    let response = post.body(body).send().await.unwrap();
    assert_eq!(response.status(), 201);
    let read = vault.request(Method::GET, "/v1/secrets/m").send().await.unwrap().text().await.unwrap();
    assert!(read.contains(&format!(r#""data":{written}"#)), "{read}");
    let read: Value = serde_json::from_str(&read).unwrap();
    assert_eq!((&read["format"], &read["value"]), (&json!("opaque"), &json!(written)));
    for (field, value) in [("host", "db"), ("rate", "1.50"), ("id", "12345678901234567890123")] {
        let member = vault.request(Method::GET, &format!("/v1/secrets/m?field={field}"));
        let member = expect(member, 200).await;
        assert_eq!((&member["value"], member.get("data")), (&json!(value), None));
    }
    expect(vault.request(Method::GET, "/v1/secrets/m?field=none"), 404).await;
    let verify = vault.request(Method::POST, "/v1/secrets/m/verify").json(&json!({"value": written}));
    assert_eq!(expect(verify, 200).await["valid"], true);

    let Material::Map(value) = client(&vault).read_secret("m", None).await.unwrap().material else {
        panic!("not a map")
    };
    assert_eq!(value.expose(), written);
    let Material::Map(map) = client(&vault).read_secret("m", None).await.unwrap().material else {
        panic!("not a map")
    };
    assert_eq!(map.expose(), written);
}

#[tokio::test]
async fn patch_merges_map_keys() {
    let vault = Vault::start(&[]);
    create(&vault, json!({"name": "m", "kind": "manual", "data": {"a": 1, "b": {"c": 2, "d": 3}}})).await;
    create(&vault, json!({"name": "text", "kind": "manual", "value": "v"})).await;
    let patch = |name: &str, kind: &str, body: &str| {
        let request = vault.admin(Method::PATCH, &format!("/v1/secrets/{name}"));
        request.header("content-type", kind).body(body.to_owned())
    };
    let changed = expect(patch("m", PATCH, r#"{"a": null, "b": {"c": 9}, "e": "f"}"#), 200).await;
    assert_eq!(changed["version"], 2);
    let read = expect(vault.request(Method::GET, "/v1/secrets/m"), 200).await;
    assert_eq!(read["data"], json!({"b": {"c": 9, "d": 3}, "e": "f"}));
    expect(patch("m", "application/json", r#"{"a": 1}"#), 415).await;
    for body in ["", "[]", "{}", r#"{"a": 1, "a": 2}"#, r#"{"a": 1"#] {
        expect(patch("m", PATCH, body), 400).await;
    }
    expect(patch("text", PATCH, r#"{"a": 1}"#), 400).await;
    expect(patch("none", PATCH, r#"{"a": 1}"#), 404).await;
    expect(patch("m", PATCH, r#"{"a": 1}"#).header("if-match", "\"1\""), 412).await;
    assert_eq!(expect(vault.request(Method::GET, "/v1/secrets/m"), 200).await["version"], 2);
}

#[tokio::test]
async fn rejects_invalid_maps() {
    let vault = Vault::start(&[]);
    create(&vault, json!({"name": "m", "kind": "manual", "data": {"a": 1}})).await;
    for extra in [json!({"data": [1]}), json!({"data": "{}"}), json!({"data": {}, "value": "v"})] {
        let mut body = json!({"name": "bad", "kind": "manual"});
        body.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        vault.expect(Method::POST, "/v1/secrets", body, 400).await;
    }
    let automatic =
        json!({"name": "bad", "kind": "automatic", "rotation_interval_secs": 60, "data": {"a": 1}});
    vault.expect(Method::POST, "/v1/secrets", automatic, 400).await;
    vault.expect(Method::PUT, "/v1/secrets/m", json!({"value": "v"}), 400).await;
    let twice = vault.admin(Method::PUT, "/v1/secrets/m").header("content-type", "application/json");
    let refused = expect(twice.body(r#"{"data": {"canary": 1, "canary": 2}}"#), 400).await;
    assert!(!refused.to_string().contains("canary"), "{refused}");
}

#[tokio::test]
async fn returns_binary_values_as_base64() {
    let vault = Vault::start(&[]);
    let bytes = create(&vault, json!({"name": "b", "kind": "manual", "value_base64": "/wD+"})).await;
    assert_eq!((&bytes["value"], &bytes["encoding"]), (&json!("/wD+"), &json!("base64")));
    let text = create(&vault, json!({"name": "t", "kind": "manual", "value_base64": "dGV4dA=="})).await;
    assert_eq!((&text["value"], text.get("encoding")), (&json!("text"), None));
    vault.expect(Method::PUT, "/v1/secrets/b", json!({"value_base64": "no base64"}), 400).await;
    let longest = Material::Bytes(Zeroizing::new(vec![0xff; 1 << 20]));
    client(&vault).update_secret("b", &UpdateSecretRequest::default().with_value(&longest)).await.unwrap();
    let Material::Bytes(read) = client(&vault).read_secret("b", None).await.unwrap().material else {
        panic!("expected a binary value")
    };
    assert!(read.len() == 1 << 20 && read.iter().all(|byte| *byte == 0xff));
}

#[tokio::test]
async fn custom_metadata_is_limited_and_replaced() {
    let vault = Vault::start(&[]);
    let body = json!({"name": "a", "kind": "manual", "value": "v", "custom_metadata": {"team": "shop"}});
    create(&vault, body).await;
    let listed = vault.expect(Method::GET, "/v1/secrets?prefix=a", Value::Null, 200).await;
    assert_eq!(listed[0]["custom_metadata"], json!({"team": "shop"}));
    let change = json!({"value": "w", "custom_metadata": {"owner": "platform"}});
    let changed = put(&vault, "a", change).await;
    assert_eq!(
        (&changed["version"], &changed["custom_metadata"]),
        (&json!(2), &json!({"owner": "platform"}))
    );
    let stale = vault.admin(Method::PUT, "/v1/secrets/a").header("if-match", "\"1\"");
    expect(stale.json(&json!({"custom_metadata": {}})), 412).await;
    assert_eq!(put(&vault, "a", json!({"custom_metadata": {}})).await.get("custom_metadata"), None);
    let many: serde_json::Map<_, _> = (0..65).map(|number| (number.to_string(), json!("v"))).collect();
    vault.expect(Method::PUT, "/v1/secrets/a", json!({"custom_metadata": many}), 400).await;
}

#[tokio::test]
async fn substring_search_respects_permissions() {
    let vault = Vault::start(&[]);
    for name in ["shop/db/main", "shop/cache", "blog/db", "DB"] {
        create(&vault, json!({"name": name, "kind": "manual", "value": "v"})).await;
    }
    let shop = token_with_permissions(&vault, "shop", &[("rotate", "shop/*")]).await;
    for (token, names) in [(ADMIN, &["DB", "blog/db", "shop/db/main"][..]), (&shop, &["shop/db/main"])] {
        let found = vault.request(Method::GET, "/v1/secrets?contains=db").bearer_auth(token);
        let found = expect(found, 200).await;
        let found: Vec<_> = found.as_array().unwrap().iter().map(|secret| &secret["name"]).collect();
        assert_eq!(found, names);
    }
    assert_eq!(client(&vault).list_secrets("", "cache").await.unwrap().len(), 1);
}

#[tokio::test]
async fn reads_and_paginates_unicode_names() {
    let vault = Vault::start(&[]);
    let names = ["a b", "a%41", "a+b", "a?b#c&d", "a\"b", "äöü/ß", "секрет", "密钥/🔑"];
    for name in names {
        create(&vault, json!({"name": name, "kind": "manual", "value": name})).await;
        let read = client(&vault).read_secret(name, None).await.unwrap();
        assert_eq!(read.name, name);
    }
    let (mut all, mut after) = (Vec::new(), String::new());
    loop {
        let page = vault.admin(Method::GET, &format!("/v1/secrets?limit=1&after={after}"));
        let page = page.send().await.unwrap();
        let next = page.headers().get("x-next-after").map(|name| name.to_str().unwrap().to_owned());
        all.extend(page.json::<Vec<Value>>().await.unwrap().iter().map(|secret| secret["name"].clone()));
        let Some(next) = next else { break };
        after = next;
    }
    let mut expected: Vec<_> = names.into();
    expected.sort_unstable();
    assert_eq!(all, expected);
}

#[tokio::test]
async fn rotation_keeps_a_supplied_value_unless_a_limit_of_zero_was_chosen() {
    let vault = Vault::start(&[]);
    for (name, of_mount, own, status) in [
        ("default", 0, None, 200),
        ("own", 5, Some(0), 404),
        ("mount", 1, None, 404),
        ("raised", 1, Some(1), 200),
    ] {
        vault.expect(Method::POST, "/v1/secret/config", json!({"max_versions": of_mount}), 204).await;
        let secret = json!({"name": name, "kind": "automatic", "value": "typed", "versions_max": own,
            "rotation_interval_secs": 86_400, "grace_period_secs": 0});
        vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
        vault.expect(Method::POST, &format!("/v1/secrets/{name}/rotate"), Value::Null, 200).await;
        vault.expect(Method::GET, &format!("/v1/secret/data/{name}?version=1"), Value::Null, status).await;
    }
}
