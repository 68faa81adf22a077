//! `login --method browser`, with the real CLI and a real browser.

use std::io::{BufRead, BufReader};
use std::process::{Child, Output, Stdio};

use reqwest::Method;
use serde_json::json;

use super::assert_accessible;
use super::browser::Browser;
use super::issuer::Issuer;
use super::mfa::{enter_code, scan_key};
use super::tab::Tab;
use crate::authenticator;
use crate::terminal::{command, expect_code};
use crate::vault::{ADMIN, Vault};

const QUESTION: &str = "Log in the command line?";

/// A `login` that waits for the browser. It is killed if the test fails.
struct Login(Option<Child>);

impl Login {
    fn start(vault: &Vault, base: &str, browser: &mut Browser) -> Login {
        let mut login = command(vault, &["login", "--method", "browser", "--port", "0"]);
        login.env_remove("VAULT_TOKEN").env("VAULT_ADDR", base).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut login = Login(Some(login.spawn().unwrap()));
        let mut line = String::new();
        BufReader::new(login.0.as_mut().unwrap().stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        browser.open(line.trim().rsplit(' ').next().unwrap());
        login
    }

    fn answer(mut self, browser: &mut Browser, button: &str, result: &str) -> Output {
        browser.wait_for_text(QUESTION);
        browser.click(button);
        browser.wait_for_text(result);
        self.0.take().unwrap().wait_with_output().unwrap()
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        if let Some(mut child) = self.0.take() {
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

#[tokio::test]
async fn logs_in_with_every_sign_in() {
    let vault = Vault::start(&[]);
    // With `localhost`, the browser treats the issuer and the CLI on 127.0.0.1 as cross-site.
    let base = format!("http://{}", vault.address().replace("127.0.0.1", "localhost"));
    let redirects = [format!("{base}/ui/signed-in")];
    let issuer = Issuer::start(&redirects);
    issuer.enable(&vault, &redirects).await;
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    vault.expect(Method::POST, "/v1/auth/userpass/users/bob", json!({"password": "correct"}), 204).await;
    Tab::admin(&vault).await.api.expect("POST /ui/mfa require=&name=people&mounts=userpass", 303).await;
    let cli = |words: &[&str]| {
        command(&vault, words).env_remove("VAULT_TOKEN").env_remove("VAULT_ADDR").output().unwrap()
    };
    let mut browser = Browser::start(360, 740);

    let login = Login::start(&vault, &base, &mut browser);
    browser.click("Continue with single sign-on");
    expect_code(&login.answer(&mut browser, "Approve", "You are logged in"), 0, "approved by oidc/ada");
    expect_code(&cli(&["whoami"]), 0, "oidc/ada");

    let login = Login::start(&vault, &base, &mut browser);
    browser.click("Username");
    browser.fill("#username", "bob");
    browser.fill("#password", "correct");
    browser.press("Enter");
    let key = scan_key(&mut browser);
    enter_code(&mut browser, &authenticator::code(&key, 0), QUESTION);
    assert_accessible(&mut browser);
    expect_code(&login.answer(&mut browser, "Approve", "You are logged in"), 0, "approved by userpass/bob");
    expect_code(&cli(&["role", "list"]), 4, "permission denied");

    let login = Login::start(&vault, &base, &mut browser);
    browser.click("Token");
    browser.fill("#token", ADMIN);
    browser.press("Enter");
    expect_code(&login.answer(&mut browser, "Cancel", "You are not logged in"), 1, "cancelled");
    expect_code(&cli(&["whoami"]), 0, "bob");
    expect_code(&cli(&["login", "--method", "browser", "--role", "a"]), 2, "choose the login in the browser");

    // A one-time link works although the page opens on a password.
    let share = vault.expect(Method::POST, "/v1/shares", json!({"value": ADMIN}), 201).await;
    browser.open(&format!("{base}/ui/sign-in#{}", share["code"].as_str().unwrap()));
    browser.wait_for("document.querySelector('[name=with][value=token]').checked");
    browser.eval("document.querySelector('form button').click()");
    browser.wait_for("location.pathname === '/ui/secrets/'");
}
