//! Fixed examples of policies that one frontend used to interpret differently.

use serde_json::json;

use super::caller::Caller;
use super::fixture::{CANARY, Fixture, State};
use super::policy::{self, ALL, Rules};
use crate::callers::token_with_permissions;
use crate::vault::expect;

const WRITE: &str = r#"PUT /v1/secrets/app/db {"data":{"key":"new"}}"#;
const SAVE: &str =
    "POST /ui/edit/app/db seen=2&description=new&pair_key=added&pair_value=new&pair_value_kept=";

async fn start(state: State, rules: &[(&str, &str)]) -> (Fixture, Caller) {
    let fixture = Fixture::start().await;
    fixture.prepare(state).await;
    let caller = fixture.holder(&Rules::of(rules)).await;
    (fixture, caller)
}

async fn role_holder(fixture: &Fixture, action: &str) -> Caller {
    Caller::sign_in(
        &fixture.vault,
        &token_with_permissions(&fixture.vault, action, &[(action, "app/db")]).await,
    )
    .await
}

/// Regression test: `secret/*` matches `secret/rotate/`, so a rotation returned a denied value.
#[tokio::test]
async fn deny_on_the_data_path_covers_native_only_operations() {
    let (fixture, caller) =
        start(State::Automatic, &[("secret/*", ALL), ("secret/data/app/*", "deny")]).await;
    for request in [
        "POST /v1/secrets/app/db/rotate",
        "POST /ui/secrets/app/db rotate=1",
        "DELETE /v1/secrets/app/db?recoverable=true",
        "POST /v1/secrets/app/db/undelete {}",
        r#"PUT /v1/secrets/app/db {"generator":{"length":24}}"#,
        r#"POST /v1/secrets/app/db/rollback {"version":1}"#,
        r#"POST /v1/secrets/app/db/verify {"value":"guess"}"#,
        r#"POST /v1/secrets/app/db/move {"to":"lab/db"}"#,
    ] {
        caller.expect(request, 403).await;
    }
    let rotated = role_holder(&fixture, "rotate").await.json("POST /v1/secrets/app/db/rotate").await;
    assert_eq!(rotated["version"], fixture.admin.json("GET /v1/secrets/app/db").await["version"]);
    assert_eq!(rotated.get("value"), None);
}

/// Regression test: signing in created a session without a use limit.
#[tokio::test]
async fn token_use_limit_is_shared_across_frontends() {
    let (fixture, _) = start(State::Map, &[("secret/*", "read")]).await;
    let token = fixture.token(json!({"policies": [policy::NAME], "num_uses": 3})).await;
    let caller = Caller::sign_in(&fixture.vault, &token).await;
    caller.expect("GET /v1/secrets/app/db", 200).await;
    assert!(caller.expect("POST /ui/secrets/app/db reveal=key", 200).await.contains(CANARY));
    caller.expect("POST /ui/secrets/app/db reveal=key", 401).await;
    caller.expect("GET /v1/secrets/app/db", 401).await;
    caller.expect(&format!("POST /ui/sign-in token={}", caller.token()), 401).await;
}

/// With a use-limited token in the cookie, sign-in authenticated that one and created a session for the token in the form.
#[tokio::test]
async fn sign_in_authenticates_the_token_in_the_form() {
    let (fixture, _) = start(State::Absent, &[("secret/*", "read")]).await;
    let limited = fixture.token(json!({"policies": [policy::NAME], "num_uses": 9})).await;
    let mut caller = Caller::sign_in(&fixture.vault, &limited).await;
    caller.cookie = format!("vault_session={limited}");
    let bound = fixture
        .admin
        .json(r#"POST /v1/tokens {"name":"bound","role":"admin","allowed_ips":["10.0.0.1"]}"#)
        .await;
    caller.expect(&format!("POST /ui/sign-in token={}", bound["token"].as_str().unwrap()), 401).await;
}

/// Regression test: `versions_max: 0` required no metadata capability.
#[tokio::test]
async fn writing_data_does_not_allow_erasing_history() {
    let (fixture, caller) = start(State::Map, &[("secret/data/*", "create update")]).await;
    let erase = r#"PUT /v1/secrets/app/db {"data":{"key":"new"},"versions_max":0}"#;
    caller.expect(erase, 403).await;
    caller.expect(WRITE, 200).await;
    fixture.admin.expect("GET /v1/secrets/app/db?version=1", 200).await;
    role_holder(&fixture, "update").await.expect(erase, 200).await;
}

/// Regression test: permission to read metadata was enough to list.
#[tokio::test]
async fn list_authorization_for_policies_and_roles() {
    let (fixture, caller) = start(State::Map, &[("secret/*", "read")]).await;
    assert_eq!(caller.json("GET /v1/secrets?prefix=app/d").await, json!([]));
    assert!(!caller.expect("GET /ui/secrets/", 200).await.contains("app/db"));
    assert_eq!(caller.json("GET /v1/secrets?prefix=app/db").await[0]["name"], "app/db");
    assert_eq!(role_holder(&fixture, "rotate").await.json("GET /v1/secrets").await[0]["name"], "app/db");
}

/// Regression test: the native API ignored `cas_required`.
#[tokio::test]
async fn cas_required_binds_everyone_in_the_native_api() {
    let (fixture, caller) = start(State::CheckAndSet, &[("secret/data/*", "update")]).await;
    assert!(caller.expect(WRITE, 400).await.contains("If-Match"));
    for (version, status) in [("*", 400), ("\"1\"", 412), ("\"2\"", 200)] {
        expect(caller.build(WRITE).header("if-match", version), status).await;
    }
    let by_role = role_holder(&fixture, "update").await;
    by_role.expect(WRITE, 400).await;
    fixture.admin.expect(WRITE, 400).await;
    expect(by_role.build(WRITE).header("if-match", "\"3\""), 200).await;

    fixture.prepare(State::Map).await;
    fixture.admin.json(r#"POST /v1/secret/config {"cas_required":true}"#).await;
    caller.expect(WRITE, 400).await;
}

/// The web UI needed metadata capabilities to open and delete a secret, and `patch` to save a map.
#[tokio::test]
async fn data_capabilities_are_enough_in_the_web_ui() {
    let rules = [("secret/data/*", "read update delete"), ("secret/undelete/*", "update")];
    let (fixture, caller) = start(State::Map, &rules).await;
    assert!(caller.expect("GET /ui/secrets/app/db", 200).await.contains(r#"value="delete""#));
    caller.expect(SAVE, 303).await;
    caller.expect("POST /ui/secrets/app/db do=delete&seen=3", 303).await;
    caller.expect("GET /v1/secrets/app/db", 404).await;
    // As after `kv delete`, the history stays and is not scheduled for purging.
    fixture.admin.expect("GET /v1/secret/data/app/db?version=1", 200).await;

    let page = caller.expect("GET /ui/secrets/app/db", 200).await;
    let id = page.split(r#"name="undelete" value=""#).nth(1).unwrap().split('"').next().unwrap();
    caller.expect(&format!("POST /ui/secrets/app/db undelete={id}"), 303).await;
    assert_eq!(
        caller.json("GET /v1/secrets/app/db").await["data"],
        json!({"key": "CANARY-2", "added": "new"})
    );

    caller.expect("POST /ui/secrets/app/db do=delete&seen=3", 303).await;
    caller.expect("GET /ui/edit/app/db", 200).await;
    caller.expect(&SAVE.replace("seen=2", "seen=3"), 303).await;
    assert_eq!(caller.json("GET /v1/secrets/app/db").await["data"], json!({"added": "new"}));
}

/// Settings and keys were saved by two commands, and the first stayed when the second was refused.
#[tokio::test]
async fn refused_save_changes_nothing() {
    let (fixture, caller) =
        start(State::Absent, &[("secret/data/*", ALL), ("secret/metadata/*", "read")]).await;
    let half = "x".repeat(600_000);
    for value in ["small", &half] {
        caller.json(&format!("POST /v1/secret/data/app/db {}", json!({"data": {"key": value}}))).await;
    }
    let before = fixture.admin.json("GET /v1/secrets").await;
    let too_large = SAVE.replace("pair_value=new", &format!("pair_value={half}"));
    for (request, status) in [(too_large, 400), (format!("{SAVE}&versions_max=0"), 403)] {
        assert_eq!(caller.send(&request).await.0, status);
        assert_eq!(fixture.admin.json("GET /v1/secrets").await, before);
    }
}

#[tokio::test]
async fn rotation_respects_narrower_data_rule() {
    let (fixture, caller) = start(State::Automatic, &[("secret/*", ALL)]).await;
    caller.expect("POST /v1/secrets/app/db/rotate", 200).await;
    for granted in ["read", "create update"] {
        let caller = fixture.holder(&Rules::of(&[("secret/*", ALL), ("secret/data/app/*", granted)])).await;
        caller.expect("POST /v1/secrets/app/db/rotate", 403).await;
        caller.expect("POST /ui/secrets/app/db rotate=1", 403).await;
    }
}

/// The caller could otherwise undelete and read the versions at the destination.
#[tokio::test]
async fn copying_deleted_versions_requires_undelete_on_source() {
    const COPY: &str = r#"POST /v1/secrets/app/db/copy {"to":"lab/db","history":true}"#;
    let (fixture, caller) =
        start(State::VersionDeleted, &[("secret/*", ALL), ("secret/undelete/app/*", "deny")]).await;
    let token = token_with_permissions(&fixture.vault, "copier", &[("read", "app/*"), ("*", "lab/*")]).await;
    Caller::sign_in(&fixture.vault, &token).await.expect(COPY, 403).await;
    // The move is within the paths of the policy's rules, so it lifts none.
    for (action, request) in [("copy", COPY), ("move", r#"POST /v1/secrets/app/db/move {"to":"app/new"}"#)] {
        assert!(caller.expect(request, 403).await.contains("deleted versions"));
        caller.send(&format!("POST /ui/{action}/app/db to=lab/db&history=")).await;
        fixture.admin.expect("GET /v1/secrets/lab/db", 404).await;
    }
    fixture.admin.json(r#"POST /v1/secret/destroy/app/db {"versions":[1]}"#).await;
    caller.json(COPY).await;
}

#[tokio::test]
async fn data_deny_blocks_undelete_except_in_vault_api() {
    let (fixture, caller) =
        start(State::VersionDeleted, &[("secret/*", ALL), ("secret/data/app/*", "deny")]).await;
    caller.expect("POST /v1/secrets/app/db/undelete?version=1 {}", 403).await;
    // As in OpenBao, only the rule for the request's own path applies.
    caller.expect(r#"POST /v1/secret/undelete/app/db {"versions":[1]}"#, 204).await;
    fixture.admin.expect("GET /v1/secrets/app/db?version=1", 200).await;
}

#[tokio::test]
async fn padded_policy_name_does_not_bypass_deny() {
    let (_fixture, caller) =
        start(State::Absent, &[("sys/*", ALL), ("sys/policies/acl/tested", "deny")]).await;
    let body = json!({"policy": Rules::of(&[("*", ALL)]).text()});
    for (name, status) in [("%20tested", 403), ("tested%20", 403), ("other", 204)] {
        caller.expect(&format!("PUT /v1/sys/policies/acl/{name} {body}"), status).await;
    }
}
