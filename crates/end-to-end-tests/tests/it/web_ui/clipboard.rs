//! Copy buttons put the exact value on the clipboard, over HTTPS or loopback and over plain HTTP.

use reqwest::Method;
use serde_json::json;

use super::browser::{Browser, INSECURE_HOST};
use super::projects::store;
use super::put;
use crate::vault::{ADMIN, Vault};

/// Clicks Copy and pastes the clipboard into a new text area.
fn copy(browser: &mut Browser, message: &str) -> serde_json::Value {
    browser.click("Copy");
    browser.wait_for(&format!("document.querySelector('#announcer').textContent.includes('{message}')"));
    browser.eval("document.body.appendChild(document.createElement('textarea')).focus()");
    browser.paste();
    browser.wait_for("document.activeElement.value !== ''");
    browser.eval("document.activeElement.value")
}

/// Regression test: binary values were corrupted, and over plain HTTP the button for a new link did nothing.
#[tokio::test]
async fn copies_text_and_binary_values() {
    let vault = Vault::start(&[("VAULT_ALLOWED_HOSTS", INSECURE_HOST)]);
    put(&vault, "text", "pässword").await;
    let binary = json!({"name": "binary", "kind": "manual", "value_base64": "AJ+SlgcA/w=="});
    vault.expect(Method::POST, "/v1/secrets", binary, 201).await;
    store(&vault, "dev", json!({"PEM": "a\nb"})).await;
    let mut browser = Browser::start(1280, 800);
    let port = vault.address().rsplit(':').next().unwrap();
    for (host, is_secure) in [("127.0.0.1", true), (INSECURE_HOST, false)] {
        let base = format!("http://{host}:{port}/ui");
        browser.open(&format!("{base}/sign-in?next=/ui/secrets/text"));
        browser.fill("#token", ADMIN);
        browser.press("Enter");
        browser.wait_for("location.pathname === '/ui/secrets/text' && document.readyState === 'complete'");
        assert_eq!(browser.eval("isSecureContext"), is_secure);
        assert_eq!(copy(&mut browser, "Copied"), "pässword");
        browser.open(&format!("{base}/secrets/binary"));
        assert_eq!(copy(&mut browser, "copied as base64"), "AJ+SlgcA/w==");
        browser.open(&format!("{base}/compare?project=shop"));
        assert_eq!(copy(&mut browser, "Copied"), "a\nb");
        assert_eq!(browser.eval("!!document.querySelector('.cell')"), false);
        browser.open(&format!("{base}/share?secret=text"));
        browser.click("Create link");
        browser.wait_for("!!document.querySelector('.open') && document.readyState === 'complete'");
        assert_eq!(copy(&mut browser, "Copied"), browser.eval("document.querySelector('.open').textContent"));
    }
}
