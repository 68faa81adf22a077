//! What a watcher sees, and when its stream ends.

use std::time::Duration;

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::stream::Stream;
use super::{open, put, refusal};
use crate::callers::{
    behind_proxy, from_address, issue_token, new_guess, revoke_token, token_with_permissions,
};
use crate::vault::{Vault, expect};

/// The timeout fails a test that expects a refusal but gets a stream.
fn anonymous(vault: &Vault, query: &str) -> RequestBuilder {
    vault.request(Method::GET, &format!("/v1/watch?{query}")).timeout(Duration::from_secs(20))
}

fn request(vault: &Vault, token: &str, query: &str) -> RequestBuilder {
    anonymous(vault, query).bearer_auth(token)
}

async fn set_policy(vault: &Vault, rules: &[(&str, &str)]) {
    let rules =
        rules.iter().map(|(path, granted)| format!("path {path:?} {{ capabilities = [{granted:?}] }}\n"));
    let policy = json!({"policy": rules.collect::<String>()});
    vault
        .admin(Method::PUT, "/v1/sys/policies/acl/watcher")
        .json(&policy)
        .send()
        .await
        .unwrap()
        .error_for_status()
        .unwrap();
}

async fn policy_token(vault: &Vault) -> String {
    let created =
        vault.expect(Method::POST, "/v1/auth/token/create", json!({"policies": ["watcher"]}), 200).await;
    created["auth"]["client_token"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn access_changes_apply_to_open_streams() {
    // The short idle timeout makes keep-alives frequent, and must not close a stream.
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token"), ("VAULT_API_IDLE_SECS", "1")]);
    let role = token_with_permissions(&vault, "app", &[("read", "app/*")]).await;
    set_policy(&vault, &[("secret/data/app/*", "read")]).await;
    let token = policy_token(&vault).await;
    let denied = expect(request(&vault, &token, "prefix=app/"), 403).await;
    assert!(denied["error"].as_str().unwrap().contains("list access"), "{denied}");
    let mut exact = Stream::open(request(&vault, &token, "prefix=app/db")).await;
    let mut listing = Stream::open(request(&vault, &role, "")).await;
    for name in ["app/db2", "other", "app/db"] {
        put(&vault, name).await;
    }
    assert_eq!(exact.events(1).await, ["created app/db 1"]);
    assert_eq!(listing.events(2).await, ["created app/db2 1", "created app/db 1"]);

    let expiring = issue_token(&vault, json!({"name": "brief", "role": "app", "expires_in_secs": 3})).await;
    assert_eq!(Stream::open(request(&vault, &expiring, "")).await.rest().await, [""; 0]);
    set_policy(&vault, &[("secret/data/app/*", "read"), ("secret/metadata/app/", "list")]).await;
    put(&vault, "app/db2").await;
    assert_eq!(exact.events(1).await, ["updated app/db2 2"]);
    assert_eq!(listing.events(1).await, ["updated app/db2 2"]);

    set_policy(&vault, &[("secret/data/other", "read")]).await;
    revoke_token(&vault, "app").await;
    put(&vault, "app/db").await;
    assert_eq!([exact.rest().await, listing.rest().await], [[""; 0]; 2]);
}

#[tokio::test]
async fn list_capability_alone_reports_names() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    set_policy(&vault, &[("secret/metadata/app/", "list"), ("secret/metadata/app/denied", "deny")]).await;
    let mut stream = Stream::open(request(&vault, &policy_token(&vault).await, "")).await;
    for name in ["other", "app/denied", "app/sub/db", "app/db"] {
        put(&vault, name).await;
    }
    assert_eq!(stream.events(1).await, ["created app/db 1"]);
}

#[tokio::test]
async fn address_alone_watches_exact_names() {
    let vault = Vault::start(&behind_proxy(&[
        ("VAULT_AUTH_MAX_FAILURES", "2"),
        ("VAULT_ALLOWED_HOSTS", "vault.example"),
    ]));
    let inside = |query| from_address(anonymous(&vault, query), "10.0.0.1");
    expect(inside("prefix=app/"), 403).await;
    expect(inside("prefix=app/db").header("host", "rebound.example"), 403).await;
    let mut stream = Stream::open(inside("prefix=app/db")).await;
    put(&vault, "app/db2").await;
    put(&vault, "app/db").await;
    assert_eq!(stream.events(1).await, ["created app/db 1"]);
    for status in [401, 401, 429] {
        expect(inside("prefix=app/db").bearer_auth(new_guess()), status).await;
    }
    Stream::open(inside("prefix=app/db")).await;
}

#[tokio::test]
async fn mounts_are_isolated() {
    let vault = Vault::start(&[]);
    let enable = async || vault.expect(Method::POST, "/v1/sys/mounts/team", json!({"type": "kv"}), 204).await;
    let put_in =
        async |path| vault.expect(Method::POST, &format!("/v1/{path}"), json!({"a": "b"}), 204).await;
    enable().await;
    set_policy(&vault, &[("team/db", "read")]).await;
    let token = policy_token(&vault).await;
    expect(anonymous(&vault, "mount=team&prefix=db"), 401).await;
    expect(request(&vault, &token, "mount=team&prefix=other"), 403).await;
    let mut team = Stream::open(request(&vault, &token, "mount=team&prefix=db")).await;
    let mut built_in = open(&vault, "").await;
    put(&vault, "db").await;
    put_in("cubbyhole/db").await;
    put_in("team/db").await;
    put_in("team/db").await;
    put(&vault, "last").await;
    assert_eq!(team.events(2).await, ["created db 1", "updated db 2"]);
    assert_eq!(built_in.events(2).await, ["created db 1", "created last 1"]);

    vault.expect(Method::DELETE, "/v1/sys/mounts/team", Value::Null, 204).await;
    enable().await;
    put_in("team/db").await;
    assert_eq!(team.rest().await, [""; 0]);
    assert!(
        refusal(&vault, &format!("mount=team&after={}", team.cursor), 410).await.contains("another mount")
    );
}
