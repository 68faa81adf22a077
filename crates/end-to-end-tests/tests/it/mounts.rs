//! KV mounts and cubbyholes.

mod cubbyhole;
mod isolation;
mod lifecycle;
mod moves;
mod served_version;

use serde_json::{Value, json};

use crate::agreement::caller::Caller;
use crate::vault::{ADMIN, Vault};

/// Starts a vault with a version 2 mount at `team/kv` and a version 1 mount at `old`. The secret `app/db` exists in
/// both and in the built-in mount, with the value `in-MOUNT`.
async fn start(settings: &[(&str, &str)]) -> (Vault, Caller) {
    let vault = Vault::start(settings);
    let admin = Caller::sign_in(&vault, ADMIN).await;
    for request in [
        r#"POST /v1/sys/mounts/team/kv {"type":"kv-v2"}"#,
        r#"POST /v1/sys/mounts/old {"type":"kv"}"#,
        r#"POST /v1/secret/data/app/db {"data":{"key":"in-secret"}}"#,
        r#"POST /v1/team/kv/data/app/db {"data":{"key":"in-team"}}"#,
        r#"POST /v1/old/app/db {"key":"in-old"}"#,
    ] {
        admin.json(request).await;
    }
    (vault, admin)
}

/// Signs in with a new token whose policy has these paths and space-separated capabilities.
async fn limited(vault: &Vault, admin: &Caller, rules: &[(&str, &str)]) -> Caller {
    let rules = rules.iter().map(|(path, granted)| {
        format!("path {path:?} {{ capabilities = {:?} }}\n", Vec::from_iter(granted.split(' ')))
    });
    admin
        .json(&format!("PUT /v1/sys/policies/acl/limited {}", json!({"policy": rules.collect::<String>()})))
        .await;
    let created = admin.json(r#"POST /v1/auth/token/create {"policies":["limited"]}"#).await;
    Caller::sign_in(vault, created["auth"]["client_token"].as_str().unwrap()).await
}

/// Reads `app/db` through the native API.
async fn value(caller: &Caller, mount: &str) -> Value {
    caller.json(&format!("GET /v1/secrets/app/db?mount={mount}")).await["data"]["key"].take()
}

/// Waits until the vault stores this many secrets, in all mounts.
async fn wait_for_secrets(vault: &Vault, count: u64) {
    let is_reached = async {
        loop {
            let backup = crate::backup::backup(vault).await;
            let header: Value = serde_json::from_str(backup.lines().next().unwrap()).unwrap();
            if header.to_string().contains(&format!("\"secrets\":{count},")) {
                return;
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), is_reached).await.expect("secrets are purged");
}
