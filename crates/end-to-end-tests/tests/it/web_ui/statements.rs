//! The web UI's messages are true, and its results are complete or say that they are not.

use std::process::Command;

use futures::{StreamExt, stream};
use hyperion_vault_fixtures::executable;
use reqwest::Method;
use serde_json::{Value, json};

use super::csrf::form;
use super::put;
use super::tab::Tab;
use crate::callers::create_role;
use crate::validators::root;
use crate::vault::{ADMIN, Vault};

/// Regression test: the empty screen recommended a command that does not exist.
#[test]
fn recommended_commands_exist() {
    let mut commands = Vec::new();
    let mut paths = vec![root().join("crates/web/templates")];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let html = std::fs::read_to_string(path).unwrap();
        let found = html.split("<code>hyperion-vault ").skip(1).map(|rest| rest.split('<').next().unwrap());
        commands.extend(found.map(str::to_owned));
    }
    assert!(commands.len() > 1);
    for command in commands {
        let words =
            command.split(' ').take_while(|word| word.starts_with(|first: char| first.is_ascii_lowercase()));
        let help = Command::new(executable::path()).arg("help").args(words).output().unwrap();
        assert!(help.status.success(), "{command}");
    }
}

/// Regression test: signing in under a rejected host name was reported as a failed CSRF check.
#[tokio::test]
async fn explains_rejected_host_name() {
    let vault = Vault::start(&[("VAULT_ALLOWED_HOSTS", "vault.test")]);
    for (method, path) in
        [(Method::GET, "/ui/sign-in"), (Method::POST, "/ui/sign-in"), (Method::POST, "/ui/once")]
    {
        let request =
            vault.request(method, path).header("host", "other.test").header("origin", "http://other.test");
        let response = form(request, &format!("token={ADMIN}")).send().await.unwrap();
        assert_eq!(response.status(), 403);
        assert!(response.text().await.unwrap().contains("VAULT_ALLOWED_HOSTS"), "{path}");
    }
}

/// Regression test: API requests were attributed only to a token accessor.
#[tokio::test]
async fn names_the_person_behind_api_requests() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/db", "one").await;
    create_role(&vault, "shop", &[("*", "shop/*")]).await;
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
    tab.api
        .json(r#"POST /v1/auth/userpass/users/ada {"password":"a long password","token_roles":"shop"}"#)
        .await;
    let login = tab.api.json(r#"POST /v1/auth/userpass/login/ada {"password":"a long password"}"#).await;
    let [token, entity] = ["client_token", "entity_id"].map(|name| login["auth"][name].as_str().unwrap());
    tab.api.json(&format!(r#"POST /v1/identity/entity/id/{entity} {{"name":"Lovelace"}}"#)).await;
    let as_ada = |method| vault.request(method, "/v1/secrets/shop/db").bearer_auth(token);
    crate::vault::expect(as_ada(Method::GET), 200).await;
    crate::vault::expect(as_ada(Method::PUT).json(&json!({"value": "two"})), 200).await;
    for name in ["ada", "lovelace"] {
        tab.open(&format!("/ui/audit?action=read&actor={name}"))
            .await
            .shows(">userpass/ada<")
            .shows("/ui/secrets/shop/db");
    }
    tab.open("/ui/audit?action=read&person=ada").await.shows(">userpass/ada<");
    tab.open("/ui/audit?action=read&person=ad").await.lacks(">userpass/ada<");
    tab.open("/ui/secrets/shop/db").await.shows("by userpass/ada");
    tab.open("/ui/reads/shop/db").await.shows("<b>userpass/ada</b>");
    // A secret that no longer exists has no page to link to.
    tab.api.json("DELETE /v1/secrets/shop/db").await;
    tab.open("/ui/audit?actor=ada").await.shows("shop/db").lacks("/ui/secrets/shop/db");
}

/// Regression test: the download stopped after 10,000 records. Writing that many takes a few seconds.
#[tokio::test]
async fn audit_download_is_complete() {
    const RECORDS: usize = 10_100;
    let vault = Vault::start(&[]);
    let read = async |_| {
        vault.request(Method::GET, "/v1/secrets/missing").send().await.unwrap().bytes().await.unwrap()
    };
    stream::iter(0..RECORDS).map(read).buffer_unordered(16).count().await;
    let file = Tab::admin(&vault).await.api.expect("GET /ui/audit.jsonl?name=missing", 200).await;
    let numbers =
        file.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["seq"].as_u64().unwrap());
    let numbers: Vec<u64> = numbers.collect();
    assert_eq!(
        (numbers.len(), numbers.iter().collect::<std::collections::BTreeSet<_>>().len()),
        (RECORDS, RECORDS)
    );
}

/// Regression test: Copy, Share and Download were offered for a deleted version, and the history ignored the mount's limit.
#[tokio::test]
async fn secret_page_reflects_deleted_version_and_mount() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"POST /v1/secret/config {"max_versions":20}"#).await;
    for name in ["deleted", "destroyed"] {
        tab.api.json(&format!(r#"POST /v1/secret/data/app/{name} {{"data":{{"key":"value"}}}}"#)).await;
    }
    tab.api.json("DELETE /v1/secret/data/app/deleted").await;
    tab.api.json(r#"POST /v1/secret/destroy/app/destroyed {"versions":[1]}"#).await;
    for (path, text) in
        [("deleted", "is deleted"), ("destroyed", "has no current value"), ("", "/app/deleted")]
    {
        tab.open(&format!("/ui/secrets/app/{path}")).await.shows(text);
        tab.lacks(r#"name="copy""#).lacks(r#"name="reveal""#).lacks("?secret=").lacks(r#"value="download""#);
    }
    tab.open("/ui/secrets/app/deleted").await.shows("19 past versions are kept");
    tab.api.json(r#"POST /v1/sys/mounts/old {"type":"kv"}"#).await;
    tab.api.json(r#"POST /v1/old/db {"key":"value"}"#).await;
    tab.open("/ui/mounts/old/-/secrets/db").await.shows("Past versions aren’t kept");
}

#[tokio::test]
async fn project_offers_no_export_of_an_environment_without_a_value() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    for name in ["dev", "deleted"] {
        tab.api.json(&format!(r#"POST /v1/secret/data/app/{name} {{"data":{{"KEY":"value"}}}}"#)).await;
    }
    tab.api.json("DELETE /v1/secret/data/app/deleted").await;
    tab.api.json(r#"POST /v1/secret/metadata/app/empty {"max_versions":3}"#).await;
    tab.open("/ui/compare?project=app&export=open").await.shows("Download dev");
    tab.lacks("Download deleted").lacks("Download empty");
}
