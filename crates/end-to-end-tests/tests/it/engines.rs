//! Secrets engines and leases.

mod access;
pub(crate) mod aws;
mod conformance;
mod database;
mod disable;
pub(crate) mod identity_tokens;
mod leases;
mod ssh;
mod transit;

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

pub(crate) use self::conformance::registered;
use crate::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server};
use crate::vault::{ADMIN, Vault, expect};

/// Sends `line`, a method and a path below `/v1/`, and checks the status. Returns the JSON body or null.
pub(crate) async fn send(vault: &Vault, token: &str, line: &str, body: Value, status: u16) -> Value {
    let (method, path) = line.split_once(' ').unwrap();
    let request =
        vault.request(method.parse().unwrap(), &format!("/v1/{path}")).header("x-vault-token", token);
    expect(if body.is_null() { request } else { request.json(&body) }, status).await
}

pub(crate) async fn mount(vault: &Vault, path: &str, kind: &str) {
    send(vault, ADMIN, &format!("POST sys/mounts/{path}"), json!({"type": kind}), 204).await;
}

/// Disables the mounts, ends their retention period, and waits until a purge of each has begun.
pub(crate) async fn purge(vault: &Vault, paths: &[&str]) {
    for path in paths {
        send(vault, ADMIN, &format!("DELETE sys/mounts/{path}"), Value::Null, 204).await;
    }
    let disabled = send(vault, ADMIN, "LIST sys/deleted-mounts", Value::Null, 200).await;
    for id in disabled["data"]["keys"].as_array().unwrap() {
        send(vault, ADMIN, &format!("DELETE sys/deleted-mounts/{}", id.as_str().unwrap()), Value::Null, 204)
            .await;
    }
    wait_until("the mounts are purged", async || {
        let records = audit_records(vault, "mount.purge").await;
        paths.iter().all(|path| records.iter().any(|record| record["name"] == *path))
    })
    .await;
}

/// Returns the settings of a database connection as the server's superuser, which allow every role.
pub(crate) fn superuser_connection(server: &Server) -> Value {
    json!({
        "plugin_name": "postgresql-database-plugin",
        "connection_url": format!("postgresql://{}/postgres?sslmode=disable", server.host()),
        "username": SUPERUSER,
        "password": SUPERUSER_PASSWORD,
        "allowed_roles": "*",
    })
}

/// Writes a policy with these paths and space-separated capabilities, and returns a token that has it and `default`.
pub(crate) async fn token_with(vault: &Vault, policy: &str, rules: &[(&str, &str)]) -> String {
    let rules = rules.iter().map(|(path, granted)| {
        format!("path {path:?} {{ capabilities = {:?} }}\n", Vec::from_iter(granted.split(' ')))
    });
    write_policy(vault, policy, &rules.collect::<String>()).await;
    create_token(vault, ADMIN, json!({"policies": [policy]})).await
}

/// The status depends on whether the server warns about tokenless reads.
async fn write_policy(vault: &Vault, name: &str, text: &str) {
    let request = vault.admin(Method::PUT, &format!("/v1/sys/policies/acl/{name}"));
    request.json(&json!({"policy": text})).send().await.unwrap().error_for_status().unwrap();
}

pub(crate) async fn create_token(vault: &Vault, parent: &str, options: Value) -> String {
    let created = send(vault, parent, "POST auth/token/create", options, 200).await;
    created["auth"]["client_token"].as_str().unwrap().to_owned()
}

/// Polls `is_reached` for up to a minute.
pub(crate) async fn wait_until(description: &str, is_reached: impl AsyncFn() -> bool) {
    let polling = async {
        while !is_reached().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), polling).await.expect(description);
}

/// Returns the audit records with this action, oldest first.
pub(crate) async fn audit_records(vault: &Vault, action: &str) -> Vec<Value> {
    let path = format!("/v1/admin/audit?action={action}&limit=1000");
    let page = expect(vault.admin(Method::GET, &path), 200).await;
    page["records"].as_array().unwrap().iter().rev().cloned().collect()
}
