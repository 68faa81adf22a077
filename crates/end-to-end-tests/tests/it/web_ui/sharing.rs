//! A share link holds what the sender chose, and the vault says which secret that was.

use reqwest::Method;
use serde_json::json;

use super::browser::Browser;
use super::tab::Tab;
use super::{assert_accessible, put, sign_in};
use crate::callers::{revoke_token, token_with_permissions};
use crate::terminal::{expect_code, run};
use crate::vault::{Vault, expect};

fn create_link(browser: &mut Browser, holds: &str) -> String {
    browser.click("Create link");
    browser.wait_for_text(&format!("It holds {holds}"));
    browser.eval("document.querySelector('.open').textContent").as_str().unwrap().to_owned()
}

/// Returns the keys and values that the recipient sees.
fn reveal(browser: &mut Browser, link: &str) -> serde_json::Value {
    browser.open(link);
    // Regression test: after a reload, the page asked for the code that it had removed from the address.
    browser.wait_for("location.hash === '' && document.querySelector('#code')?.value.length === 64");
    browser.reload();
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

/// Regression test: Share refused a full path, and a secret's link to the audit log also listed its namesakes.
#[tokio::test]
async fn full_paths_select_one_secret_in_any_mount() {
    let vault = Vault::start(&[]);
    put(&vault, "bank", "value").await;
    put(&vault, "bank-old", "value").await;
    let mut admin = Tab::admin(&vault).await;
    admin.api.json(r#"POST /v1/sys/mounts/payroll {"type":"kv-v2"}"#).await;
    admin.api.json(r#"POST /v1/payroll/data/bank {"data":{"pin":"1"}}"#).await;
    admin.send("POST /ui/share what=secret&secret=/payroll/bank&life=3600").await;
    admin.shows("all keys and values of /payroll/bank");

    admin.open("/ui/secrets/bank").await.shows("/ui/audit?path=/secret/bank\"");
    admin.open("/ui/audit?path=/secret/bank").await.shows(">bank<").lacks("bank-old").lacks("create share");
    admin.open("/ui/audit?path=/payroll/bank").await.shows("create share");
}

/// Regression test: the record said only `anonymous`, so nobody could tell which token was still in use.
#[tokio::test]
async fn audit_log_names_a_revoked_token() {
    let vault = Vault::start(&[]);
    let token = token_with_permissions(&vault, "forgotten", &[("read", "*")]).await;
    revoke_token(&vault, "forgotten").await;
    expect(vault.request(Method::GET, "/v1/secrets").bearer_auth(token), 401).await;
    let mut admin = Tab::admin(&vault).await;
    let found = admin.api.json("GET /v1/admin/audit?actor=forgotten").await;
    assert_eq!(found["records"][0]["actor"], "anonymous");
    assert_eq!(found["records"][0]["claimed"], json!({"login": "forgotten", "is_token": true}));
    admin.open("/ui/audit?actor=forgotten").await.shows("forgotten (not accepted)").lacks("Tried to sign in");
}

#[tokio::test]
async fn versions_are_compared_by_line_and_a_stale_rollback_is_explained() {
    let vault = Vault::start(&[]);
    put(&vault, "conf", "host=a\nport=1").await;
    vault.expect(Method::PUT, "/v1/secrets/conf", json!({"value": "host=a\nport=2"}), 200).await;
    let mut admin = Tab::admin(&vault).await;
    admin.send("POST /ui/secrets/conf reveal_both=1").await;
    admin.shows(">host=a<").shows(">port=1<").shows(">port=2<");
    admin.send("POST /ui/secrets/conf rollback=1&seen=1").await;
    admin.expect(412, "has changed since you opened the page. It is now at version 2.");
}
