//! A double click or a reload does nothing more than the first click, on a slow network, with and without scripts.

use serde_json::json;

use super::browser::Browser;
use super::mfa::scan_key;
use super::tab::Tab;
use super::{put, sign_in};
use crate::audit_log::records;
use crate::authenticator::code;
use crate::vault::{ADMIN, Vault};

fn slow_browser(has_scripts: bool) -> Browser {
    let mut browser = Browser::start(1280, 800);
    if !has_scripts {
        browser.disable_scripts();
    }
    browser.delay_network();
    browser
}

/// Without scripts, a repetition must have reached the server, or the test shows nothing. With them, none may.
#[track_caller]
fn assert_repeated(vault: &Vault, has_scripts: bool) {
    let records = records(vault);
    let mut details = records.iter().filter_map(|record| record["detail"].as_str());
    assert_eq!(details.any(|detail| detail.starts_with("repeated form submission")), !has_scripts);
}

/// Regression test: the recipient's double click destroyed a share unseen, a reload made a second link, Transit's Rotate
/// made two versions, and other buttons showed the error of their second click.
async fn changes_once(has_scripts: bool) {
    let vault = Vault::start(&[]);
    put(&vault, "db", "stored-value").await;
    let api = Tab::admin(&vault).await.api;
    api.json(r#"POST /v1/sys/mounts/transit {"type":"transit"}"#).await;
    api.json("POST /v1/transit/keys/orders {}").await;
    let base = format!("http://{}/ui", vault.address());
    let mut browser = slow_browser(has_scripts);
    sign_in(&mut browser, &vault, ADMIN);

    browser.open(&format!("{base}/share?secret=db"));
    browser.double_click("Create link");
    browser.wait_for_text("The link is ready");
    let link = browser.eval("document.querySelector('.open').textContent");
    browser.reload();
    assert_eq!(api.json("GET /v1/shares").await.as_array().unwrap().len(), 1);
    browser.open(link.as_str().unwrap());
    if !has_scripts {
        browser.fill("#code", link.as_str().unwrap());
    }
    browser.double_click("Reveal secret");
    browser.wait_for_text("stored-value");

    // The second visit is deliberate.
    for version in [2, 3] {
        browser.open(&format!("{base}/engines/transit?name=orders&do=key_rotate"));
        browser.double_click("Rotate");
        browser.wait_for(&format!(r"/Latest version\s+{version}/.test(document.body.innerText)"));
    }
    assert_eq!(api.json("GET /v1/transit/keys/orders").await["data"]["latest_version"], 3);

    browser.open(&format!("{base}/secrets/db"));
    browser.click("More");
    browser.double_click("Delete");
    browser.wait_for_text("db deleted");
    browser.open(&format!("{base}/secrets/?show=deleted"));
    browser.double_click("Restore");
    browser.wait_for_text("db restored");

    api.json(r#"POST /v1/shares {"value":"unopened"}"#).await;
    browser.open(&format!("{base}/shares"));
    browser.click("Revoke");
    browser.double_click("Revoke");
    browser.wait_for_text("Link revoked");
    assert_repeated(&vault, has_scripts);
}

#[tokio::test]
async fn changes_once_with_scripts() {
    changes_once(true).await;
}

#[tokio::test]
async fn changes_once_without_scripts() {
    changes_once(false).await;
}

/// These forms have no session, and each uses up its credential.
#[tokio::test]
async fn invitation_and_second_factor_are_accepted_once() {
    for has_scripts in [true, false] {
        let vault = Vault::start(&[]);
        let invited = crate::terminal::run(&vault, &["user", "invite", "ada"]).stdout;
        let link = String::from_utf8(invited).unwrap();
        let mut browser = slow_browser(has_scripts);
        browser.open(link.split_once('#').unwrap().0);
        browser.fill("#code", link.trim());
        browser.click("Continue");
        browser.fill("[name=password]", "chosen-by-ada");
        browser.fill("[name=repeated]", "chosen-by-ada");
        browser.double_click("Set password");
        browser.wait_for_text("Add this key");
        let key = if has_scripts {
            scan_key(&mut browser)
        } else {
            crate::authenticator::scan(&browser.screenshot())
        };
        browser.fill("[name=code]", &code(&key, 0));
        browser.double_click("Verify");
        browser.wait_for_text("Sign out");
        assert_repeated(&vault, has_scripts);
    }
}

/// Pressing Enter twice is no double click, and the second press follows the check of the session.
#[tokio::test]
async fn script_waits_for_the_response() {
    let vault = Vault::start(&[]);
    let mut browser = slow_browser(true);
    sign_in(&mut browser, &vault, ADMIN);
    browser.open(&format!("http://{}/ui/share", vault.address()));
    browser.fill("#text", "note");
    // Several forms have a field of this name, which hides the form's own property.
    browser.eval(
        "document.querySelector('.share').insertAdjacentHTML('beforeend', '<input type=hidden name=method>')",
    );
    browser.eval("setInterval(() => document.querySelector('.share .go').click(), 20)");
    browser.wait_for_text("The link is ready");
    assert_repeated(&vault, true);
}

#[tokio::test]
async fn concurrent_submissions_share_one_response_within_their_session() {
    let vault = Vault::start(&[]);
    let (first, second) = (Tab::admin(&vault).await.api, Tab::admin(&vault).await.api);
    let create = "POST /ui/share page_id=01&text=note&life=60";
    let pages = futures::future::join_all([0; 4].map(|_| first.expect(create, 200))).await;
    assert!(pages.iter().all(|page| page.contains("/ui/once#") && *page == pages[0]));
    assert_ne!(second.expect(create, 200).await, pages[0]);
    assert_eq!(first.json("GET /v1/shares").await.as_array().unwrap().len(), 2);

    // A refusal is not remembered, and a session that has ended gets nothing.
    let refused = "POST /ui/share page_id=02&secret=db&life=60";
    first.expect(refused, 400).await;
    put(&vault, "db", "value").await;
    first.expect(refused, 200).await;
    first.expect("POST /ui/sign-out", 303).await;
    first.expect(create, 401).await;
    let created = records(&vault).into_iter().filter(|record| record["action"] == "share.create");
    assert_eq!(created.filter(|record| record["outcome"] == json!("ok")).count(), 3);
}
