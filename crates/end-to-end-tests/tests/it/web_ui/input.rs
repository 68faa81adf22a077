//! Typed, pasted and uploaded input reaches the server intact.

use serde_json::{Value, json};

use super::browser::Browser;
use super::{put, read_secret, sign_in};
use crate::audit_log::records;
use crate::vault::{ADMIN, Vault};

/// Selects a file containing `bytes` in the file input.
fn choose_file(browser: &mut Browser, name: &str, bytes: &[u8]) {
    browser.eval(&format!(
        "(() => {{ const chosen = new DataTransfer(); \
         chosen.items.add(new File([new Uint8Array({})], '{name}')); \
         const input = document.querySelector('[data-into]'); input.files = chosen.files; \
         input.dispatchEvent(new Event('change', {{ bubbles: true }})) }})()",
        json!(bytes)
    ));
}

fn paste(browser: &mut Browser, selector: &str, text: &str) -> Value {
    browser.eval(&format!(
        "(() => {{ const field = document.querySelector({}); field.focus(); \
         const clipboardData = new DataTransfer(); clipboardData.setData('text/plain', {}); \
         field.dispatchEvent(new ClipboardEvent('paste', {{ clipboardData, bubbles: true, cancelable: true }})); \
         return field.value }})()",
        json!(selector),
        json!(text)
    ))
}

#[tokio::test]
async fn decodes_files_and_trims_pasted_newline() {
    let vault = Vault::start(&[]);
    let mut browser = Browser::start(1280, 800);
    sign_in(&mut browser, &vault, ADMIN);
    browser.open(&format!("http://{}/ui/new?as=map", vault.address()));
    // Regression test: a Latin-1 `é` was stored as U+FFFD.
    choose_file(&mut browser, "prod.env", b"A=caf\xe9");
    browser.wait_for_text("prod.env is not valid UTF-8");
    assert_eq!(browser.eval("document.querySelector('#paste').value"), "");
    choose_file(&mut browser, "app.properties", b"a=caf\xe9");
    browser.wait_for_text("app.properties is not valid UTF-8");
    choose_file(&mut browser, "unmarked.env", b"A\0=\0a\0");
    browser.wait_for_text("unmarked.env is not valid UTF-8");
    choose_file(&mut browser, "prod.env", b"\xff\xfeA\0=\0\xe9\0");
    browser.wait_for("document.querySelector('#paste').value === 'A=é'");
    assert_eq!(browser.eval("document.querySelector('#paste-error').textContent"), "");
    // Text copied from a terminal often has a trailing newline.
    assert_eq!(paste(&mut browser, "[name=pair_value]", "password\n"), "password");
}

#[tokio::test]
async fn form_input_survives_sign_out() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/conf", "first\nsecond").await;
    let mut browser = Browser::start(360, 740);
    sign_in(&mut browser, &vault, ADMIN);
    browser.open(&format!("http://{}/ui/edit/shop/conf", vault.address()));
    browser.click("Edit Value");
    browser.wait_for("document.querySelector('[name=value]').value === 'first\\nsecond'");
    assert_eq!(browser.eval(super::FITS_VIEWPORT), true);
    // There is no gap between the save bar and the navigation bar.
    let gap = "document.querySelector('.side').getBoundingClientRect().top \
               - document.querySelector('.save').getBoundingClientRect().bottom < 1";
    assert_eq!(browser.eval(gap), true);
    browser.fill("[name=value]", "first\nthird");

    // Simulate signing out and back in from another tab.
    let send = |address: &str, body: &str| {
        format!(
            "fetch('{address}', {{ method: 'POST', body: new URLSearchParams({body}) }}).then((answer) => answer.ok)"
        )
    };
    let sign_out = send("/ui/sign-out", "{ form_token: document.querySelector('[name=form_token]').value }");
    assert_eq!(browser.eval(&sign_out), true);
    browser.click("Save");
    browser.wait_for_text("The form was not submitted because your session has ended");
    assert_eq!(read_secret(&vault, "shop/conf").await, "first\nsecond");
    assert_eq!(
        browser.eval(&send("/ui/sign-in", &json!({"with": "token", "token": ADMIN}).to_string())),
        true
    );
    browser.click("Save");
    browser.wait_for_text("conf saved");
    assert_eq!(read_secret(&vault, "shop/conf").await, "first\nthird");
    // Regression test: refreshing the CSRF token was audited as a list operation.
    let records = records(&vault);
    let saved = records.iter().position(|record| record["action"] == "secret.update").unwrap();
    assert_eq!(records[saved - 1]["action"], "token.read");

    // An oversized form is rejected in the browser, so its input is not lost.
    browser.open(&format!("http://{}/ui/new?as=map", vault.address()));
    browser.eval("document.querySelector('#paste').value = 'A=' + 'x'.repeat(2 << 20)");
    browser.click("Create");
    browser.wait_for_text("exceeds the 2 MiB limit");
}
