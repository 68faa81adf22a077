//! Secrets with the same name in different mounts stay apart in every frontend, the audit log and backups.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use serde_json::{Value, json};

use super::{limited, start, value};
use crate::agreement::caller::Caller;
use crate::backup::{backup, refusal, restore};
use crate::terminal::run;
use crate::vault::{ADMIN, MASTER_KEY, Vault, expect};

#[tokio::test]
async fn policy_for_one_mount_reaches_no_other() {
    let (vault, admin) = start(&[("VAULT_READ_AUTH", "token")]).await;
    let rules = [("team/kv/data/*", "read"), ("team/kv/metadata/*", "read list")];
    let reader = limited(&vault, &admin, &rules).await;
    assert_eq!(value(&reader, "team/kv").await, "in-team");
    assert_eq!(reader.json("GET /v1/team/kv/data/app/db").await["data"]["data"]["key"], "in-team");
    let page = reader.expect("POST /ui/mounts/team/kv/-/secrets/ copy=app/db", 200).await;
    assert!(page.contains("in-team") && page.contains(r#"href="/ui/mounts/team/kv/-/secrets/app/db""#));
    assert!(!page.contains("/ui/mounts/old/"), "the selector lists only mounts that the user can use");
    for request in [
        "GET /v1/secrets/app/db",
        "GET /v1/secrets/app/db?mount=old",
        "GET /v1/secrets?mount=missing",
        "GET /v1/old/app/db",
        "GET /v1/secret/data/app/db",
        "GET /v1/team/kv/subkeys/app/db",
        "GET /ui/mounts/old/-/secrets/app/db",
        "DELETE /v1/secrets/app/db?mount=team/kv",
        r#"POST /v1/team/kv/config {"max_versions":1}"#,
        "DELETE /v1/sys/mounts/team/kv",
    ] {
        reader.expect(request, 403).await;
    }
    admin.expect("GET /v1/secrets?mount=missing", 404).await;
    admin.expect("GET /v1/roles?mount=old", 400).await;
}

#[tokio::test]
async fn version_1_policies_name_secrets_directly() {
    let (vault, admin) = start(&[]).await;
    let writer = limited(&vault, &admin, &[("old/app/*", "read create list"), ("old/data/*", "read")]).await;
    assert_eq!(value(&writer, "old").await, "in-old");
    writer.expect(r#"POST /v1/old/app/new {"ttl":"1h"}"#, 204).await;
    assert_eq!(writer.json("GET /v1/old/app/new").await["lease_duration"], 3_600);
    assert_eq!(writer.json("LIST /v1/old/app").await["data"]["keys"], json!(["db", "new"]));
    assert_eq!(writer.json("GET /v1/secrets?mount=old").await.as_array().unwrap().len(), 2);
    for request in [r#"POST /v1/old/app/db {"a":"b"}"#, r#"PUT /v1/secrets/app/db?mount=old {"data":{}}"#] {
        writer.expect(request, 403).await;
    }
    admin.expect(r#"POST /v1/old/app/db {"key":"newer"}"#, 204).await;
    writer.expect("GET /v1/secrets/app/db?mount=old&version=1", 404).await;
}

#[tokio::test]
async fn roles_and_tokenless_reads_cover_only_the_built_in_mount() {
    let (vault, admin) = start(&[("VAULT_READ_AUTH", "none")]).await;
    expect(vault.request(Method::GET, "/v1/secrets/app/db"), 200).await;
    expect(vault.request(Method::GET, "/v1/secrets/app/db?mount=old"), 401).await;
    let batch =
        vault.request(Method::POST, "/v1/batch/secrets?mount=old").json(&json!({"names": ["app/db"]}));
    expect(batch, 401).await;
    admin.json(r#"POST /v1/roles {"name":"all","permissions":[{"action":"*","path":"*"}]}"#).await;
    let token = admin.json(r#"POST /v1/tokens {"name":"all","role":"all"}"#).await;
    let holder = Caller::sign_in(&vault, token["token"].as_str().unwrap()).await;
    for request in
        ["GET /v1/secrets/app/db?mount=team/kv", "GET /v1/team/kv/data/app/db", "GET /v1/old/app/db"]
    {
        holder.expect(request, 403).await;
    }
    assert_eq!(admin.json("GET /v1/secrets").await.as_array().unwrap().len(), 1);
    assert_eq!(admin.json("GET /v1/secrets?prefix=%02").await, json!([]));
}

#[tokio::test]
async fn native_api_cli_and_audit_log_address_one_mount() {
    let (vault, admin) = start(&[]).await;
    admin.json(r#"POST /v1/secrets/app/db/move?mount=team/kv {"to":"app/moved"}"#).await;
    admin.json("DELETE /v1/secrets/app/moved?mount=team/kv&recoverable=true").await;
    assert_eq!(admin.json("GET /v1/deleted").await, json!([]));
    assert_eq!(admin.json("GET /v1/deleted?mount=team/kv").await[0]["name"], "app/moved");
    admin.expect("POST /v1/secrets/app/moved/undelete {}", 404).await;
    admin.json("POST /v1/secrets/app/moved/undelete?mount=team/kv {}").await;
    assert_eq!(value(&admin, "secret").await, "in-secret");
    let output = run(&vault, &["secret", "get", "--mount", "team/kv", "app/moved"]);
    assert!(String::from_utf8_lossy(&output.stdout).contains("in-team"), "{output:?}");
    let records = admin.json("GET /v1/admin/audit?name=app/db&action=secret.update&mount=old").await;
    let mounts: Vec<_> =
        records["records"].as_array().unwrap().iter().map(|record| &record["mount"]).collect();
    assert_eq!(mounts, [&json!("old")]);
}

#[tokio::test]
async fn restore_replaces_one_mount_or_brings_all_to_another_cluster() {
    let (vault, admin) = start(&[]).await;
    let file = backup(&vault).await;
    for mount in ["secret", "team/kv", "old"] {
        admin.json(&format!(r#"PUT /v1/secrets/app/db?mount={mount} {{"data":{{"key":"later"}}}}"#)).await;
    }
    let plan: Value =
        restore(&vault, "?mount=team/kv&dry_run=true", file.clone()).await.json().await.unwrap();
    assert_eq!(plan["secrets"]["changed"]["names"], json!(["team/kv:app/db"]));
    refusal(restore(&vault, "?mount=secret", file.clone()).await, 400).await;
    for query in ["?mount=team/kv", "?prefix=app/"] {
        assert_eq!(restore(&vault, query, file.clone()).await.status(), 204);
    }
    for (mount, expected) in [("secret", "in-secret"), ("team/kv", "in-team"), ("old", "later")] {
        assert_eq!(value(&admin, mount).await, expected);
    }
    let other = Vault::start(&[]);
    let other_admin = Caller::sign_in(&other, ADMIN).await;
    other_admin.json(r#"POST /v1/sys/mounts/own {"type":"kv"}"#).await;
    other_admin.json(r#"POST /v1/own/a {"a":"b"}"#).await;
    assert!(refusal(restore(&other, "", file.clone()).await, 400).await.contains("already has secrets"));
    assert_eq!(restore(&other, "?other_cluster=true", file).await.status(), 204);
    assert_eq!(other_admin.json("GET /v1/old/app/db").await["data"]["key"], "in-old");
    other_admin.expect("GET /v1/own/a", 404).await;
}

#[tokio::test]
async fn rewrap_covers_enabled_and_disabled_mounts() {
    let (mut vault, admin) = start(&[("VAULT_CLUSTER_SECRET", &STANDARD.encode([7; 32]))]).await;
    admin.json("DELETE /v1/sys/mounts/old").await;
    vault.kill();
    vault.set("VAULT_LOCAL_MASTER_KEY", &STANDARD.encode([9; 32]));
    vault.set("VAULT_LOCAL_PREVIOUS_KEYS", MASTER_KEY);
    vault.resume();
    crate::terminal::expect_code(&run(&vault, &["kms", "rewrap"]), 0, "");
    vault.kill();
    vault.unset("VAULT_LOCAL_PREVIOUS_KEYS");
    vault.resume();
    let admin = Caller::sign_in(&vault, ADMIN).await;
    let deleted = admin.json("LIST /v1/sys/deleted-mounts").await;
    admin
        .json(&format!("POST /v1/sys/deleted-mounts/{}", deleted["data"]["keys"][0].as_str().unwrap()))
        .await;
    assert_eq!(
        (value(&admin, "old").await, value(&admin, "team/kv").await),
        (json!("in-old"), json!("in-team"))
    );
}
