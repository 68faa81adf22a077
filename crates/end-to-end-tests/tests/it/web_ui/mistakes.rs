//! A slip in a form, or a colleague's deletion, loses nothing, and the page says how to go on.

use reqwest::Method;
use serde_json::{Value, json};

use super::browser::Browser;
use super::tab::Tab;
use super::{assert_accessible, put, read_secret, sign_in};
use crate::callers::token_with_permissions;
use crate::vault::{ADMIN, Vault};

const EDITOR: &str = "/ui/edit/tools/config";
const DELETE: &str = "DELETE /v1/secrets/tools/config?recoverable=true";

async fn start_with_map() -> Vault {
    let vault = Vault::start(&[]);
    let map = json!({"name": "tools/config", "kind": "manual", "data": {"API_KEY": "key", "BUILD": "1"}});
    vault.expect(Method::POST, "/v1/secrets", map, 201).await;
    vault
}

async fn stored(vault: &Vault) -> Value {
    vault.expect(Method::GET, "/v1/secrets/tools/config", Value::Null, 200).await["data"].take()
}

/// Regression test: Replace could not be cancelled and emptied the key, and a save after a deletion lost the input.
#[tokio::test]
async fn edit_survives_a_wrong_replace_and_a_deletion() {
    let vault = start_with_map().await;
    let mut browser = Browser::start(1280, 800);
    sign_in(&mut browser, &vault, ADMIN);
    browser.open(&format!("http://{}{EDITOR}", vault.address()));
    browser.click("Replace Value of API_KEY");
    browser.wait_for_text("Keep the stored value");
    browser.click("Replace Value of BUILD");
    browser.fill("#pair_value-1", "2");
    browser.click("Save");
    browser.wait_for_text("The value of API_KEY would become empty");
    assert_accessible(&mut browser);
    browser.click("Keep the stored value");
    browser.wait_for("!document.querySelector('#pair_value-0')");

    Tab::admin(&vault).await.api.json(DELETE).await;
    browser.click("Save");
    browser.wait_for_text("bootstrap-admin deleted this secret while you were editing");
    browser.click("Restore and save");
    browser.wait_for_text("config saved");
    assert_eq!(stored(&vault).await, json!({"API_KEY": "key", "BUILD": "2"}));
}

#[tokio::test]
async fn replace_is_cancelled_after_a_rename_and_can_empty_a_key() {
    let vault = start_with_map().await;
    let mut tab = Tab::admin(&vault).await;
    tab.open(EDITOR).await.press("change=1", &[("pair_key", "NUMBER")]).await;
    tab.press("keep=1", &[("pair_value", "typo")]).await.press("change=0", &[]).await;
    tab.press("save", &[]).await.expect(400, "would become empty").press("save", &[]).await;
    assert_eq!(stored(&vault).await, json!({"API_KEY": "", "NUMBER": "1"}));

    put(&vault, "single", "old").await;
    tab.open("/ui/edit/single").await.press("change=value", &[]).await;
    tab.press("keep=value", &[("value", "typo")]).await.press("save", &[]).await;
    assert_eq!(read_secret(&vault, "single").await, "old");
}

#[tokio::test]
async fn input_is_kept_for_someone_who_cannot_restore() {
    let vault = start_with_map().await;
    let admin = Tab::admin(&vault).await.api;
    let token = token_with_permissions(&vault, "writer", &[("read", "tools/*"), ("update", "tools/*")]).await;
    let mut tab = Tab::new(&vault, &token).await;
    tab.open(EDITOR).await.press("change=1", &[]).await;
    admin.json(DELETE).await;
    tab.press("save", &[("pair_value", "typed")]).await.expect(404, "once the secret is back");
    tab.lacks("Restore and save");
    admin.json("POST /v1/secrets/tools/config/undelete {}").await;
    tab.press("save", &[]).await;
    assert_eq!(stored(&vault).await, json!({"API_KEY": "key", "BUILD": "typed"}));
}

/// Regression test: the save seemed to succeed, changed nothing and lost the input.
#[tokio::test]
async fn input_is_kept_if_a_secret_of_another_format_takes_the_name() {
    let vault = start_with_map().await;
    let mut tab = Tab::admin(&vault).await;
    tab.open(EDITOR).await.press("change=1", &[]).await;
    tab.api.json(DELETE).await;
    put(&vault, "tools/config", "theirs").await;
    tab.press("save", &[("pair_value", "my-input")]).await.expect(400, "another format");
    tab.expect(400, "my-input");
    assert_eq!(read_secret(&vault, "tools/config").await, "theirs");
}

/// Regression test: the history called versions deleted that could still be read.
#[tokio::test]
async fn history_says_when_a_lower_limit_applies() {
    let vault = Vault::start(&[]);
    put(&vault, "db", "0").await;
    let mut tab = Tab::admin(&vault).await;
    let write = r#"PUT /v1/secrets/db {"value":"next"}"#;
    for _ in 0..3 {
        tab.api.json(write).await;
    }
    tab.open("/ui/edit/db").await.press("save", &[("versions_max", "2")]).await;
    tab.shows("still has 3 past versions. The next write permanently deletes those over the limit of 2.");
    tab.api.json(write).await;
    tab.open("/ui/secrets/db").await.shows("2 past versions are kept").lacks("?compare=2");
}

/// Regression test: these roles were created, and granted nothing.
#[tokio::test]
async fn role_form_suggests_the_path_that_was_meant() {
    let vault = Vault::start(&[]);
    put(&vault, "team/db", "value").await;
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"POST /v1/sys/mounts/payroll {"type":"kv-v2"}"#).await;
    for (path, suggestion) in [
        ("", "such as team/*"),
        ("team", "enter team/*."),
        ("team/", "enter team/*."),
        ("secret/team/*", "enter team/*."),
        ("secret/data/team/*", "enter team/*."),
        ("/team/*", "enter team/*."),
        ("/secret/team", "enter /secret/team/*."),
        ("/secret/data/team/*", "enter /secret/team/*."),
        ("payroll/*", "enter /payroll/*."),
        ("team/later", "enter /secret/team/later."),
    ] {
        tab.open("/ui/new-role").await.press("save", &[("name", "team"), ("path", path)]).await;
        tab.expect(400, suggestion);
    }
    let paths =
        ["team/db", "team/*", "later/*", "*", "/secret/team/later", "/payroll/*", "/transit/encrypt/a"];
    for (number, path) in paths.into_iter().enumerate() {
        let name = format!("role-{number}");
        tab.open("/ui/new-role").await.press("save", &[("name", &name), ("path", path)]).await.shows(&name);
    }

    tab.open("/ui/roles/role-0").await.press("save", &[("path", "team")]).await.expect(400, "enter team/*.");
    tab.api.json("DELETE /v1/roles/role-0").await;
    tab.press("save", &[("path", "team/*")]).await.expect(404, "someone deleted this role");
    tab.press("save", &[]).await;
    assert_eq!(tab.api.json("GET /v1/roles/role-0").await["permissions"][0]["path"], "team/*");
}

#[tokio::test]
async fn deleted_secret_whose_name_is_in_use_says_how_to_get_it_back() {
    let vault = Vault::start(&[]);
    put(&vault, "api-key", "old").await;
    let mut tab = Tab::admin(&vault).await;
    tab.api.json("DELETE /v1/secrets/api-key?recoverable=true").await;
    put(&vault, "api-key", "new").await;
    tab.open("/ui/secrets/?show=deleted").await.shows("This name is in use").lacks("name=\"undelete\"");
    tab.api.json(r#"POST /v1/secrets/api-key/move {"to":"newer"}"#).await;
    tab.open("/ui/secrets/?show=deleted").await.lacks("This name is in use");
    let id = super::engines::between(&tab, "name=\"undelete\" value=\"", "\"");
    tab.press(&format!("undelete={id}"), &[]).await;
    assert_eq!([read_secret(&vault, "api-key").await, read_secret(&vault, "newer").await], ["old", "new"]);
}
