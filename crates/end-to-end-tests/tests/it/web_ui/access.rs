//! The Access page, and the forms that assign roles and policies.

use serde_json::json;

use super::tab::Tab;
use crate::callers::create_role;
use crate::vault::Vault;

#[tokio::test]
async fn released_addresses_show_their_lists() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    for (show, title) in [
        ("people", "People"),
        ("groups", "Groups"),
        ("machines", "Login roles"),
        ("roles", "Roles"),
        ("policies", "Policies"),
        ("tokens", "Tokens"),
        ("logins", "Service tokens"),
        ("methods", "Auth methods"),
        ("mounts", "Mounts"),
    ] {
        tab.open(&format!("/ui/access?show={show}"))
            .await
            .shows(&format!(r#"<h2>{title}</h2><div class="row">"#));
    }
    tab.open("/ui/access?show=tokens&after=named:a").await.shows("token=bootstrap-admin");
    tab.open("/ui/access?show=tokens&after=named:c").await.lacks("token=bootstrap-admin");
}

#[tokio::test]
async fn saving_an_old_role_grants_nothing_new() {
    let vault = Vault::start(&[]);
    create_role(&vault, "old", &[("read", "/secret/*")]).await;
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/roles/old").await.shows("grants nothing");
    tab.press("add", &[]).await.press("save", &[("path", "/secret/a")]).await.press("save", &[]).await;
    let role = tab.api.json("GET /v1/roles/old").await;
    assert_eq!(role["permissions"], json!([{"action": "read", "path": "/secret/*"}]));
    assert_eq!(role["path_permissions"], json!([{"action": "read", "path": "/secret/a"}]));
}

#[tokio::test]
async fn assigns_roles_and_policies_and_revokes_a_token() {
    let vault = Vault::start(&[]);
    create_role(&vault, "shop", &[("read", "orders")]).await;
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/new-policy").await.press("save", &[("name", "team")]).await;
    tab.api.expect("POST /ui/group save=&name=staff&roles=shop&policies=team", 303).await;
    tab.open("/ui/group?name=staff").await.shows("read:orders").shows("/ui/policies/team");
    tab.api.expect("POST /ui/new-token name=ci", 400).await;
    tab.api.expect("POST /ui/new-token name=ci&role=shop&policy=team", 200).await;
    tab.open("/ui/access?token=ci").await.shows("read:orders").shows("/ui/policies/team");
    tab.press("revoke=ci", &[]).await.lacks("token=ci");
    assert!(tab.api.json("GET /v1/tokens/ci").await["revoked_at"].is_string());
}

#[tokio::test]
async fn session_inherits_an_admin_role_only_from_a_login() {
    let vault = Vault::start(&[]);
    let api = Tab::admin(&vault).await.api;
    api.json(r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#).await;
    api.json(r#"POST /v1/auth/userpass/users/ada {"password":"p"}"#).await;
    let login = api.json(r#"POST /v1/auth/userpass/login/ada {"password":"p"}"#).await["auth"].take();
    api.expect("POST /ui/group save=&name=admins&roles=admin&members=userpass/ada", 303).await;
    let ada = Tab::new(&vault, login["client_token"].as_str().unwrap()).await.api;
    ada.expect("GET /ui/access", 200).await;
    let child = ada.json("POST /v1/auth/token/create {}").await["auth"].take();
    Tab::new(&vault, child["client_token"].as_str().unwrap()).await.api.expect("GET /ui/access", 403).await;
}
