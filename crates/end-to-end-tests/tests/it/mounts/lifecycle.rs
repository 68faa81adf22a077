//! Enabling, upgrading, moving, disabling and recovering mounts.

use serde_json::{Value, json};

use super::{limited, start, value, wait_for_secrets};
use crate::engines::{send, token_with};
use crate::terminal::{expect_code, run};
use crate::vault::ADMIN;

#[tokio::test]
async fn reserved_and_overlapping_paths_are_refused_with_the_cause() {
    let (_vault, admin) = start(&[]).await;
    for (path, cause) in [
        ("team", "already in use at team/kv/"),
        ("team/kv/inner", "already in use at team/kv/"),
        ("old", "already in use at old/"),
        ("secret", "which has secrets"),
        ("secret/inner", "already in use at secret/"),
        ("secrets", "the native API serves /v1/secrets"),
        ("cubbyhole", "reserved"),
    ] {
        let error = admin.expect(&format!(r#"POST /v1/sys/mounts/{path} {{"type":"kv"}}"#), 400).await;
        assert!(error.contains(cause), "{path}: {error}");
    }
}

#[tokio::test]
async fn upgrade_and_move_keep_the_secrets() {
    let (vault, admin) = start(&[]).await;
    admin.json(r#"POST /v1/sys/mounts/old/tune {"options":{"version":2}}"#).await;
    assert_eq!(admin.json("GET /v1/old/data/app/db").await["data"]["data"]["key"], "in-old");
    admin.expect(r#"POST /v1/sys/mounts/old/tune {"options":{"version":"1"}}"#, 400).await;
    let reader = limited(&vault, &admin, &[("old/*", "read"), ("sys/remount", "update")]).await;
    let request = r#"POST /v1/sys/remount {"from":"old/","to":"new/place"}"#;
    reader.expect(request, 403).await;
    let id = admin.json(request).await["data"]["migration_id"].take();
    let status = admin.json(&format!("GET /v1/sys/remount/status/{}", id.as_str().unwrap())).await;
    let expected = json!({"source_mount": "old/", "target_mount": "new/place/", "status": "success"});
    assert_eq!(status["data"]["migration_info"], expected);
    assert_eq!(value(&admin, "new/place").await, "in-old");
    reader.expect("GET /v1/new/place/data/app/db", 403).await;
    admin.expect(r#"POST /v1/sys/remount {"from":"new/place","to":"team/kv/x"}"#, 400).await;
    admin.expect(r#"POST /v1/sys/remount {"from":"secret","to":"elsewhere"}"#, 400).await;
}

#[tokio::test]
async fn disabled_mount_is_recoverable_until_it_is_destroyed() {
    let (vault, admin) = start(&[]).await;
    let deleted_path = async || {
        let listed = admin.json("LIST /v1/sys/deleted-mounts").await;
        format!("/v1/sys/deleted-mounts/{}", listed["data"]["keys"][0].as_str().unwrap())
    };
    admin.expect("DELETE /v1/sys/mounts/old", 204).await;
    admin.expect("GET /v1/secrets/app/db?mount=old", 404).await;
    admin.json(r#"POST /v1/sys/mounts/old {"type":"kv"}"#).await;
    admin.expect("GET /v1/old/app/db", 404).await;
    let path = deleted_path().await;
    admin.expect(&format!("POST {path}"), 400).await;
    admin.json(&format!(r#"POST {path} {{"path":"back"}}"#)).await;
    assert_eq!(value(&admin, "back").await, "in-old");
    admin.expect(&format!("DELETE {path}"), 400).await;
    admin.json("DELETE /v1/sys/mounts/back").await;
    admin.json(&format!("DELETE {}", deleted_path().await)).await;
    wait_for_secrets(&vault, 2).await;
    admin.expect(&format!(r#"POST {path} {{"path":"back"}}"#), 400).await;
    assert_eq!(value(&admin, "team/kv").await, "in-team");
}

/// Regression: a mount whose retention had ended since the backup was purged right after the restore.
#[tokio::test]
async fn restore_restarts_the_retention_of_a_disabled_mount() {
    let (mut vault, admin) = start(&[("VAULT_DELETED_KEEP_SECS", "3")]).await;
    admin.expect("DELETE /v1/sys/mounts/old", 204).await;
    let file = crate::backup::backup(&vault).await;
    wait_for_secrets(&vault, 2).await;
    vault.terminate();
    vault.unset("VAULT_DELETED_KEEP_SECS");
    vault.resume();
    assert_eq!(crate::backup::restore(&vault, "", file).await.status(), 204);
    let admin = super::Caller::sign_in(&vault, ADMIN).await;
    let id = admin.json("LIST /v1/sys/deleted-mounts").await["data"]["keys"][0].take();
    admin.json(&format!("POST /v1/sys/deleted-mounts/{}", id.as_str().unwrap())).await;
    assert_eq!(value(&admin, "old").await, "in-old");
}

#[tokio::test]
async fn built_in_mount_is_adopted_once_and_never_emptied() {
    let (vault, admin) = start(&[]).await;
    let is_listed = async || admin.json("GET /v1/sys/mounts").await["data"]["secret/"].is_object();
    let enable = r#"POST /v1/sys/mounts/secret {"type":"kv","description":"ours","options":{"version":"2"}}"#;
    for _ in 0..2 {
        admin.expect(enable, 204).await;
        assert!(is_listed().await);
        admin.expect(enable, 400).await;
        assert_eq!(admin.json("GET /v1/sys/mounts/secret").await["data"]["description"], "ours");
        assert!(
            admin
                .expect("DELETE /v1/sys/mounts/secret", 200)
                .await
                .contains("none of its secrets was deleted")
        );
        assert_eq!(value(&admin, "secret").await, "in-secret");
        assert!(is_listed().await, "a tool that copies the listed mounts would leave its secrets behind");
    }
    admin.expect("DELETE /v1/secret/metadata/app/db", 204).await;
    assert!(!is_listed().await);
    expect_code(&run(&vault, &["mount", "list"]), 0, "key/value secret storage");
}

#[tokio::test]
async fn path_below_a_mount_describes_it_to_those_who_may_know() {
    let (vault, _) = start(&[]).await;
    let read = async |token: &str, path: &str, status| {
        send(&vault, token, &format!("GET sys/mounts/{path}"), Value::Null, status).await["data"].take()
    };
    for (below, mount) in
        [("team/kv/data/a", "team/kv"), ("old/a/tune", "old/tune"), ("auth/token/a", "auth/token")]
    {
        let mut enclosing = read(ADMIN, below, 200).await;
        assert_eq!(enclosing.as_object_mut().unwrap().remove("path").is_some(), !below.ends_with("/tune"));
        assert_eq!(enclosing, read(ADMIN, mount, 200).await);
    }
    let rules = [("sys/mounts/old/a", "read"), ("sys/mounts/secret/a", "read"), ("old/a", "read")];
    let token = token_with(&vault, "app", &rules).await;
    read(&token, "old/a", 200).await;
    read(&token, "secret/a", 400).await;
    read(ADMIN, "older", 400).await;
    assert!(!run(&vault, &["mount", "disable", "old/a", "--yes"]).status.success());
}

/// The settings of KV mounts are stored next to those of auth methods, and were deleted with one of the same name.
#[tokio::test]
async fn disabling_an_auth_method_leaves_kv_mounts_alone() {
    let (_vault, admin) = start(&[]).await;
    admin.json(r#"POST /v1/secret/config {"max_versions":3}"#).await;
    for name in ["secret", "/kv", "old"] {
        admin.json(&format!("DELETE /v1/sys/auth/{name}")).await;
    }
    assert_eq!(admin.json("GET /v1/secret/config").await["data"]["max_versions"], 3);
    assert_eq!(admin.json("GET /v1/team/kv/config").await["data"]["max_versions"], 0);
    assert_eq!(value(&admin, "old").await, "in-old");
}

#[tokio::test]
async fn subkeys_disclose_no_value() {
    let (vault, admin) = start(&[]).await;
    admin.json(r#"POST /v1/team/kv/data/a {"data":{"x":{"y":{"z":1},"e":{}},"list":[{"k":2}]}}"#).await;
    let caller = limited(&vault, &admin, &[("team/kv/subkeys/*", "read")]).await;
    for (query, expected) in [("", json!({"y": {"z": null}, "e": null})), ("?depth=1", json!(null))] {
        let found = caller.json(&format!("GET /v1/team/kv/subkeys/a{query}")).await;
        assert_eq!(found["data"]["subkeys"], json!({"x": expected, "list": null}));
    }
    caller.expect("GET /v1/team/kv/data/a", 403).await;
}
