//! The project editor.

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::browser::Browser;
use super::tab::Tab;
use super::{assert_accessible, put, read_secret, sign_in};
use crate::audit_log::records;
use crate::callers::token_with_permissions;
use crate::vault::{ADMIN, Vault, expect};

const SHOP: &str = "/ui/compare?project=shop";

async fn start() -> Vault {
    let vault = Vault::start(&[]);
    store(&vault, "dev", json!({"HOST": "dev-host", "PORT": 1, "NOTE": "", "PEM": "a\r\nb"})).await;
    store(&vault, "prod", json!({"HOST": "prod-host", "PORT": 1, "STRIPE": "prod-key"})).await;
    vault
}

/// Replaces the stored map, even if that breaks an environment.
pub(super) async fn store(vault: &Vault, environment: &str, data: Value) {
    let path = format!("/v1/secret/data/shop/{environment}");
    let request = in_stored_form(vault, Method::POST, &path).header("x-allow-broken", "true");
    expect(request.json(&json!({"data": data})), 200).await;
}

pub(super) async fn stored(vault: &Vault, environment: &str) -> Value {
    expect(in_stored_form(vault, Method::GET, &format!("/v1/secrets/shop/{environment}")), 200).await
}

pub(super) fn in_stored_form(vault: &Vault, method: Method, path: &str) -> RequestBuilder {
    vault.request(method, path).bearer_auth(ADMIN).header("x-vault-layers", "stored")
}

/// Presses the first button whose value starts with `prefix`.
pub(super) async fn press_like<'a>(tab: &'a mut Tab, name: &str, prefix: &str) -> &'a mut Tab {
    let found = tab.html.split_once(&format!("name=\"{name}\" value=\"{prefix}"));
    let (_, rest) = found.unwrap_or_else(|| panic!("no button {name}={prefix}… in {}", tab.html));
    let button = format!("{name}={prefix}{}", rest.split_once('"').unwrap().0);
    tab.press(&button, &[]).await
}

#[tokio::test]
async fn changes_are_reviewed_and_saved_together() {
    let vault = start().await;
    let mut tab = Tab::admin(&vault).await;
    tab.open(SHOP).await.shows(">empty<").lacks("dev-host");
    tab.press("open=0::HOST", &[]).await.shows("dev-host").lacks("prod-host");
    let log = records(&vault);
    let listed = log.iter().filter_map(|record| record["secrets"].as_array()).flatten();
    let revealed = Vec::from_iter(listed.filter(|secret| secret["version"].is_u64()).map(|it| &it["name"]));
    assert_eq!(revealed, ["shop/dev"]);

    tab.press("reveal_all", &[])
        .await
        .shows("prod-host")
        .press("review", &[])
        .await
        .shows("no changes to save");
    press_like(&mut tab, "stage", "0::NOTE,remove").await;
    tab.press("conceal", &[("value:0::HOST", "\nnew\n<b>"), ("value:0::PORT", "x")]).await.lacks("prod-host");
    press_like(tab.press("open=0::STRIPE", &[]).await, "stage", "0::STRIPE,copy-1").await;
    tab.press("paste", &[("env", "A=1\nB='open"), ("into", "1::")]).await.expect(400, "A=1");
    tab.press("paste", &[("env", "PORT=1\nexport NEW='a b'")]).await.shows("5 unsaved changes");
    tab.press("find", &[("q", "pem")]).await.shows("<mark>PEM").lacks(">HOST<");
    tab.press("review", &[]).await.shows("Everyone who can read dev").lacks("prod-key");
    tab.press("save", &[]).await.expect(400, "holds JSON");
    assert_eq!(stored(&vault, "prod").await["version"], 1);
    tab.press("back", &[]).await.press("find", &[("q", "")]).await;
    tab.press("review", &[("value:0::PORT", "2")]).await.press("save", &[]).await.lacks("data-unsaved");

    let patches = records(&vault)
        .into_iter()
        .filter(|record| record["action"] == "secret.patch" && record["outcome"] == "ok");
    let patches = Value::from_iter(patches.map(|record| json!([record["name"], record["version"]])));
    assert_eq!(patches, json!([["shop/dev", 2], ["shop/prod", 2]]));
    let dev = json!({"HOST": "\nnew\n<b>", "PORT": 2, "PEM": "a\r\nb", "STRIPE": "prod-key"});
    assert_eq!(stored(&vault, "dev").await["data"], dev);
    let prod = json!({"HOST": "prod-host", "PORT": 1, "STRIPE": "prod-key", "NEW": "a b"});
    assert_eq!(stored(&vault, "prod").await["data"], prod);
}

/// Regression test: a secret below `shop/prod/` removed the map `shop/prod` from the columns.
#[tokio::test]
async fn folder_does_not_hide_the_map_of_its_name() {
    let vault = start().await;
    put(&vault, "shop/prod/certificate", "pem").await;
    let mut tab = Tab::admin(&vault).await;
    tab.open(SHOP).await.press("open=1::HOST", &[]).await.shows("prod-host");
    tab.press("review", &[("value:1::HOST", "new")]).await.press("save", &[]).await;
    assert_eq!(stored(&vault, "prod").await["data"]["HOST"], "new");
}

#[tokio::test]
async fn the_review_warns_of_likely_mistakes() {
    let vault = start().await;
    let mut tab = Tab::admin(&vault).await;
    tab.open(SHOP).await.press("paste", &[("env", "hunter2")]).await.expect(400, "lines such as KEY=value");
    for (lines, warning) in [
        ("MASK=sk_••••12", "looks masked"),
        ("A=1\nmy.key=1\nMY_KEY=2", "both map to the variable"),
        ("HOST=", "with an empty one"),
        ("c2VjcmV0cw==", "not only a value"),
    ] {
        tab.open(SHOP).await.press("review", &[("env", lines)]).await.shows(warning);
    }
    tab.open(SHOP).await.press("review", &[("env", "HOST=a\nNEW=b")]).await.lacks("<p class=\"warn\">");
}

#[tokio::test]
async fn the_paste_target_survives_a_review() {
    let vault = start().await;
    let mut tab = Tab::admin(&vault).await;
    tab.open(SHOP).await.press("review", &[("env", "A=a"), ("into", "1::")]).await.press("back", &[]).await;
    tab.press("review", &[("env", "B=b")]).await.press("save", &[]).await;
    assert_eq!(stored(&vault, "prod").await["data"]["B"], "b");
}

#[tokio::test]
async fn copies_leave_the_history_behind() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/dev/other", "1").await;
    for value in ["old", "new"] {
        store(&vault, "prod/db", json!({"A": value})).await;
    }
    let mut tab = Tab::admin(&vault).await;
    tab.api.expect("POST /ui/compare?left=shop/dev&right=shop/prod draft=0:db:,copy-1,,&save=", 303).await;
    tab.api.expect("POST /ui/copy/shop/prod/db to=shop/demo/db", 303).await;
    tab.open("/ui/copy/shop/prod/db").await.press("history", &[("to", "archive")]).await;
    vault.expect(Method::GET, "/v1/secrets/archive?version=2", Value::Null, 200).await;
    for name in ["dev/db", "demo/db"] {
        let copy = stored(&vault, name).await;
        assert_eq!(copy["version"], 1);
        assert_eq!(copy["data"], json!({"A": "new"}));
    }
}

#[tokio::test]
async fn typed_values_do_not_rotate_unnoticed() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/prod/key", "1").await;
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/new").await.press("save", &[("name", "shop/dev/key"), ("interval", "86400")]).await;
    tab.open(SHOP).await.press("review", &[("env", "key=typed"), ("into", "0:/:")]).await;
    tab.press("save", &[]).await.expect(400, "on its own page");
    let login = [("name", "db"), ("username", "app"), ("password", "typed"), ("interval", "86400")];
    tab.open("/ui/new?as=userpass").await.press("save", &login).await;
    assert!(tab.html.contains("Not saved yet. Rotation will replace"), "{}", tab.html);
}

#[tokio::test]
async fn production_is_shown_among_many_environments() {
    let vault = start().await;
    for number in 1..=7 {
        store(&vault, &format!("demo{number}"), json!({"A": "a"})).await;
    }
    Tab::admin(&vault).await.open(SHOP).await.shows("(not shown: demo7)");
}

#[tokio::test]
async fn concurrent_changes_are_kept() {
    let vault = start().await;
    let mut tab = Tab::admin(&vault).await;
    tab.open(SHOP).await.press("reveal_all", &[]).await;
    tab.press("review", &[("value:0::HOST", "mine"), ("value:1::HOST", "mine")]).await;
    store(&vault, "dev", json!({"HOST": "dev-host", "PORT": 9})).await;
    store(&vault, "prod", json!({"HOST": "theirs"})).await;
    for _ in 0..2 {
        tab.press("save", &[]).await.expect(409, "This was changed by ");
    }
    press_like(&mut tab, "overwrite", "1::HOST").await;
    store(&vault, "prod", json!({"HOST": "theirs again"})).await;
    tab.press("save", &[]).await.expect(409, "Nothing was saved");
    assert_eq!(stored(&vault, "dev").await["version"], 2);
    press_like(&mut tab, "overwrite", "1::HOST").await;
    tab.press("save", &[]).await;
    assert_eq!(stored(&vault, "dev").await["data"], json!({"HOST": "mine", "PORT": 9}));
    assert_eq!(stored(&vault, "prod").await["data"], json!({"HOST": "mine"}));
}

#[tokio::test]
async fn a_failed_write_keeps_the_remaining_changes() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/dev/db", "old").await;
    put(&vault, "shop/prod/db", "hidden").await;
    let rules = [("*", "shop/dev/*"), ("create", "shop/prod/*")];
    let mut tab = Tab::new(&vault, &token_with_permissions(&vault, "dev", &rules).await).await;
    tab.open(SHOP).await.press("open=0:db:", &[]).await;
    tab.press("review", &[("value:0:db:", "new"), ("env", "db=typed"), ("into", "1:/:")]).await;
    tab.press("save", &[]).await.expect(400, "Saved 1 of 2").expect(400, "typed");
    assert_eq!(read_secret(&vault, "shop/dev/db").await, "new");
    assert_eq!(read_secret(&vault, "shop/prod/db").await, "hidden");
}

#[tokio::test]
async fn a_reader_finds_and_reveals_only_their_environment() {
    let vault = start().await;
    let mut tab =
        Tab::new(&vault, &token_with_permissions(&vault, "dev", &[("read", "shop/dev")]).await).await;
    tab.open("/ui/compare?q=st").await.shows("HO<mark>ST").shows(SHOP).lacks("RIPE").lacks("dev-host");
    tab.open(SHOP).await.press("reveal_all", &[]).await.shows("dev-host").lacks("<textarea").lacks("prod");
    tab.open("/ui/secrets/shop/dev").await.shows(">empty<");
}

#[tokio::test]
async fn edits_in_chromium() {
    const WARNS: &str = "!dispatchEvent(new Event('beforeunload', { cancelable: true }))";
    let vault = start().await;
    let mut browser = Browser::start(1280, 800);
    sign_in(&mut browser, &vault, ADMIN);
    browser.fill("[type=search]", "host");
    browser.click("HOST");
    browser.click("Reveal HOST in dev");
    browser.wait_for("document.activeElement.value === 'dev-host'");
    assert_eq!(browser.eval(WARNS), false);
    browser.fill(".cell textarea", "edited");
    browser.wait_for_text("1 unsaved change");
    assert_eq!(browser.eval(WARNS), true);
    assert_accessible(&mut browser);
    browser.fill("#paste", "A=1\nB=2");
    browser.click("Review changes");
    browser.wait_for_text("Save 3 changes");
    assert_eq!(browser.eval(WARNS), true);
    browser.click("Save 3 changes");
    browser.wait_for_text("3 changes saved");
    assert_eq!(browser.eval(WARNS), false);
    let dev = stored(&vault, "dev").await;
    assert_eq!([&dev["data"]["HOST"], &dev["data"]["B"]], ["edited", "2"]);
}

#[tokio::test]
async fn an_open_page_takes_the_code_of_a_link() {
    let vault = Vault::start(&[]);
    let mut browser = Browser::start(1280, 800);
    browser.open(&format!("http://{}/ui/invitation", vault.address()));
    browser.wait_for("document.documentElement.classList.contains('js')");
    browser.eval("location.hash = 'abc'");
    browser.wait_for("document.querySelector('#code').value === 'abc' && location.hash === ''");
}
