//! Listing, downloading, moving and deleting folders.

use futures::future::join_all;
use serde_json::json;

use super::put;
use super::tab::Tab;
use crate::audit_log::records;
use crate::callers::token_with_permissions;
use crate::vault::Vault;

/// Regression test: above 50 secrets, filters ignored subfolders, and every folder was listed twice on one page.
#[tokio::test]
async fn large_vault_is_paged_and_filtered_at_all_levels() {
    let vault = Vault::start(&[]);
    let names: Vec<_> = (0..120).map(|number| format!("team-{number:03}/prod/key")).collect();
    join_all(names.iter().map(|name| put(&vault, name, "value"))).await;
    put(&vault, "top", "value").await;
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/secrets/").await.shows("/team-049/").lacks("/team-050/").shows("90 more at this level");
    assert!(tab.html.len() < 50_000, "{}", tab.html.len());
    tab.open("/ui/secrets/?after=100").await.shows("/team-119/").shows("/ui/secrets/top").lacks("Next page");
    tab.open("/ui/secrets/team-119/prod/").await.shows(r#"/team-119/prod/" aria-current"#);

    tab.open("/ui/secrets/team-007/prod/key").await.press("do=delete", &[]).await;
    tab.open("/ui/secrets/").await.shows("?show=deleted");
    for folder in ["", "team-007/"] {
        tab.open(&format!("/ui/secrets/{folder}?show=deleted")).await.shows("team-007/prod/key");
    }
    tab.open("/ui/secrets/team-00/?show=deleted").await.lacks("team-007/prod/key");
    tab.open("/ui/secrets/?show=today").await.shows("/ui/secrets/team-000/prod/key");
}

#[tokio::test]
async fn moves_and_deletes_folder_in_mount() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"POST /v1/sys/mounts/kv {"type":"kv-v2"}"#).await;
    let create = |name: &str| {
        format!("POST /v1/secrets?mount=kv {}", json!({"name": name, "kind": "manual", "value": name}))
    };
    for name in ["app/a", "app/sub/b", "apple/c", "taken/sub/b"] {
        tab.api.json(&create(name)).await;
    }
    let names = async |tab: &Tab| {
        let listed = tab.api.json("GET /v1/secrets?mount=kv").await;
        json!(listed.as_array().unwrap().iter().map(|secret| &secret["name"]).collect::<Vec<_>>())
    };
    tab.open("/ui/mounts/kv/-/secrets/app/").await.shows("/ui/mounts/kv/-/move-folder/app/");
    tab.open("/ui/mounts/kv/-/move-folder/app/").await;
    tab.press("", &[("to", "taken")]).await.expect(400, "taken/sub/b already exists");
    assert_eq!(names(&tab).await, json!(["app/a", "app/sub/b", "apple/c", "taken/sub/b"]));
    tab.press("", &[("to", r"new\app")]).await;
    assert_eq!(tab.path, "/ui/mounts/kv/-/secrets/new%5Capp/");
    assert_eq!(names(&tab).await, json!(["apple/c", r"new\app/a", r"new\app/sub/b", "taken/sub/b"]));

    // A secret that the confirmation did not list must not be deleted.
    tab.open("/ui/mounts/kv/-/delete-folder/taken/").await;
    tab.api.json(&create("taken/late")).await;
    tab.press("", &[]).await.expect(409, "Delete 2 secrets");
    tab.press("", &[]).await.shows("taken/late").shows("Restore");
    assert_eq!(names(&tab).await, json!(["apple/c", r"new\app/a", r"new\app/sub/b"]));

    let records = records(&vault);
    let changes = records.iter().filter(|record| record["status"] == 303 && record["mount"] == "kv");
    let changes: Vec<_> =
        changes.map(|record| format!("{} {}", record["action"], record["name"]).replace('"', "")).collect();
    assert_eq!(
        changes,
        [
            "secret.move app/a",
            "secret.move app/sub/b",
            "secret.delete taken/late",
            "secret.delete taken/sub/b"
        ]
    );
}

#[tokio::test]
async fn folder_actions_need_permission_for_every_secret() {
    let vault = Vault::start(&[]);
    for name in ["app/own", "app/other"] {
        put(&vault, name, "value").await;
    }
    let token =
        token_with_permissions(&vault, "dev", &[("*", "app/own"), ("*", "new/*"), ("update", "app/other")])
            .await;
    let mut tab = Tab::new(&vault, &token).await;
    tab.open("/ui/secrets/app/").await.lacks("-folder/");
    // Regression test: the download omitted unreadable secrets without saying so.
    tab.press("do=download", &[]).await.expect(403, "app/other").lacks("OWN=");
    for action in ["move", "delete"] {
        let path = format!("/ui/{action}-folder/app/");
        let seen = tab.open(&path).await.html.split(r#"name="seen" value=""#).nth(1).unwrap();
        let request = format!("POST {path} to=new&seen={}", seen.split('"').next().unwrap());
        assert!(tab.api.expect(&request, 403).await.contains(&format!("permission to {action} app/other")));
    }
    assert_eq!(super::read_secret(&vault, "app/own").await, "value");
}

/// Regression test: the form named only the rotations that the user could list, and the deletion broke the others.
#[tokio::test]
async fn deleting_a_folder_warns_of_rotations_that_the_user_cannot_see() {
    let vault = Vault::start(&[("VAULT_ROTATION_ENABLED", "false")]);
    let admin = Tab::admin(&vault).await;
    let login = json!({"name": "db/login", "kind": "manual", "username": "rotator", "password": "p"});
    admin.api.json(&format!("POST /v1/secrets {login}")).await;
    let mut tab = Tab::new(&vault, &token_with_permissions(&vault, "dev", &[("*", "db/*")]).await).await;
    tab.open("/ui/delete-folder/db/").await.lacks("fail to rotate");

    let target = json!({"type": "postgres", "hosts": ["127.0.0.1:1"], "login_secret": "db/login"});
    let rotated = json!({"name": "billing", "kind": "automatic", "username": "app", "password": "p",
        "rotation_interval_secs": 86_400, "target": target});
    admin.api.json(&format!("POST /v1/secrets {rotated}")).await;
    tab.press("", &[]).await.expect(409, "their database settings: 1 other secret.").lacks("billing");
    admin.api.json("GET /v1/secrets/db/login").await;
    tab.press("", &[]).await.shows("Restore");
}
