//! A person enrolls a second factor, signs in with it and replaces it. An admin requires and resets it.

use reqwest::Method;
use serde_json::json;

use super::assert_accessible;
use super::browser::Browser;
use super::issuer::Issuer;
use super::tab::Tab;
use crate::authenticator::{code, scan};
use crate::vault::Vault;

const NEW_KEY: &str = "Add this key";

fn enter_password(browser: &mut Browser, expected: &str) {
    browser.click("Username");
    browser.fill("#username", "bob");
    browser.fill("#password", "correct");
    browser.press("Enter");
    browser.wait_for_text(expected);
}

pub(super) fn enter_code(browser: &mut Browser, code: &str, expected: &str) {
    browser.fill("[name=code]", code);
    browser.press("Enter");
    browser.wait_for_text(expected);
}

fn sign_out(browser: &mut Browser) {
    browser.click("Sign out");
    browser.wait_for("location.pathname === '/ui/sign-in' && document.readyState === 'complete'");
}

/// Reads the QR code off the screen.
pub(super) fn scan_key(browser: &mut Browser) -> String {
    browser.wait_for("document.querySelector('.barcode')?.naturalWidth > 0");
    assert_accessible(browser);
    scan(&browser.screenshot())
}

#[tokio::test]
async fn enrolls_and_signs_in() {
    let vault = Vault::start(&[]);
    // With `localhost`, the browser treats the issuer on 127.0.0.1 as cross-site.
    let base = format!("http://{}", vault.address().replace("127.0.0.1", "localhost"));
    let redirects = [format!("{base}/ui/signed-in")];
    let issuer = Issuer::start(&redirects);
    issuer.enable(&vault, &redirects).await;
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    vault.expect(Method::POST, "/v1/auth/userpass/users/bob", json!({"password": "correct"}), 204).await;
    let mut admin = Tab::admin(&vault).await;
    admin
        .open("/ui/mfa")
        .await
        .press("require", &[("name", "people")])
        .await
        .expect(400, "choose an auth method");
    admin.api.expect("POST /ui/mfa require=&name=people&mounts=userpass&mounts=oidc", 303).await;

    let mut browser = Browser::start(1280, 800);
    browser.open(&format!("{base}/ui/sign-in"));
    enter_password(&mut browser, NEW_KEY);
    let key = scan_key(&mut browser);
    let recovery = browser.eval("document.querySelectorAll('output')[1].textContent.split('\\n')[0]");
    enter_code(&mut browser, "wrong", "code is wrong");
    enter_code(&mut browser, &code(&key, 0), "Sign out");
    sign_out(&mut browser);
    enter_password(&mut browser, "or a recovery code");
    enter_code(&mut browser, &code(&key, 1), "Sign out");
    browser.click("Second factor");
    browser.wait_for_text("Current code");
    enter_code(&mut browser, recovery.as_str().unwrap(), NEW_KEY);
    let key = scan_key(&mut browser);
    sign_out(&mut browser);
    enter_password(&mut browser, "or a recovery code");
    enter_code(&mut browser, &code(&key, 0), "Sign out");
    sign_out(&mut browser);

    browser.click("Continue with single sign-on");
    let key = scan_key(&mut browser);
    enter_code(&mut browser, &code(&key, 0), "Sign out");
    sign_out(&mut browser);

    admin.open("/ui/person?name=userpass/bob").await.shows("unused recovery codes: 10");
    let method = admin
        .html
        .split("name=\"reset_factor\" value=\"")
        .nth(1)
        .unwrap()
        .split('"')
        .next()
        .unwrap()
        .to_owned();
    admin.press(&format!("reset_factor={method}"), &[]).await.shows("not enrolled");
    enter_password(&mut browser, NEW_KEY);
    admin
        .open("/ui/mfa")
        .await
        .shows("auth/userpass")
        .press("remove=people", &[])
        .await
        .shows("No sign-in needs");
}
