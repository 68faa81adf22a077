//! A share link holds what the sender chose, and the vault says which secret that was.

use reqwest::Method;
use serde_json::json;

use super::browser::Browser;
use super::tab::Tab;
use super::{assert_accessible, put, sign_in};
use crate::callers::token_with_permissions;
use crate::terminal::{expect_code, run};
use crate::vault::Vault;

fn create_link(browser: &mut Browser, holds: &str) -> String {
    browser.click("Create link");
    browser.wait_for_text(&format!("It holds {holds}"));
    browser.eval("document.querySelector('.open').textContent").as_str().unwrap().to_owned()
}

/// Returns the keys and values that the recipient sees.
fn reveal(browser: &mut Browser, link: &str) -> serde_json::Value {
    browser.open(link);
    browser.click("Reveal secret");
    browser.wait_for(
        "document.body.innerText.includes('no longer valid') && document.readyState === 'complete'",
    );
    browser.eval("[...document.querySelectorAll('dt, .open:not(details *)')].map((it) => it.textContent)")
}

/// Regression test: a note was replaced by the stored secret, a login lost its username, a map's keys were renamed, and a
/// second link in the same tab showed the first value.
#[tokio::test]
async fn link_holds_what_was_chosen() {
    let vault = Vault::start(&[]);
    let login = json!({"name": "shop/db", "kind": "manual", "username": "orders", "password": "hunter\"2"});
    let map = json!({"name": "shop/keys", "kind": "manual", "data": {"api-key": "k", "port": 5432}});
    for secret in [login, map] {
        vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
    }
    let token = token_with_permissions(&vault, "seller", &[("read", "shop/*")]).await;
    let form = format!("http://{}/ui/share?secret=shop", vault.address());
    let mut browser = Browser::start(1280, 800);
    sign_in(&mut browser, &vault, &token);

    browser.open(&format!("{form}/db"));
    assert_accessible(&mut browser);
    assert_eq!(browser.eval("document.querySelector('#text').checkVisibility()"), false);
    browser.click("A text");
    browser.fill("#text", "call me first");
    browser.click("A stored secret");
    browser.click("Create link");
    browser.wait_for_text("either a text or a stored secret");
    let note = create_link(&mut browser, "the text that you typed");
    browser.open(&format!("{form}/db"));
    let login = create_link(&mut browser, "the username and password of shop/db");
    browser.open(&format!("{form}/keys"));
    let map = create_link(&mut browser, "all keys and values of shop/keys");

    browser.click("Unopened links");
    browser.wait_for_text("/secret/shop/keys");
    assert_eq!(browser.eval("document.body.innerText.split('/secret/shop/db').length - 1"), 1);
    assert_eq!(reveal(&mut browser, &note), json!(["call me first"]));
    assert_eq!(reveal(&mut browser, &login), json!(["username", "orders", "password", "hunter\"2"]));
    assert_eq!(reveal(&mut browser, &map), json!(["api-key", "k", "port", "5432"]));
    assert_accessible(&mut browser);

    let found = run(&vault, &["audit", "search", "--name", "/secret/shop/db"]);
    let found = String::from_utf8(found.stdout).unwrap();
    assert_eq!(["share.create", "share.open"].map(|action| found.matches(action).count()), [1, 1], "{found}");
    Tab::admin(&vault).await.open("/ui/audit?name=shop/db").await.shows("create share").shows("open share");
}

#[tokio::test]
async fn cli_names_the_secret_and_the_api_checks_it() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/db", "value").await;
    let admin = Tab::admin(&vault).await.api;
    admin.json(r#"POST /v1/sys/mounts/payroll {"type":"kv-v2"}"#).await;
    admin.json(r#"POST /v1/payroll/data/bank {"data":{"pin":"1"}}"#).await;
    for (name, path) in [("shop/db", "/secret/shop/db"), ("/payroll/bank", "/payroll/bank")] {
        assert!(run(&vault, &["secret", "share", name]).status.success());
        expect_code(&run(&vault, &["share", "list"]), 0, path);
        expect_code(&run(&vault, &["audit", "search", "--name", name]), 0, "share.create");
    }
    let stranger = Tab::new(&vault, &token_with_permissions(&vault, "stranger", &[]).await).await.api;
    stranger.expect(r#"POST /v1/shares?source=shop/db {"value":"v"}"#, 403).await;
}
