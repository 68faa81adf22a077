//! A team's first week, with nothing but the browser.

use serde_json::json;

use super::assert_accessible;
use super::browser::Browser;
use super::issuer::{Issuer, post_json};
use crate::jwt_issuer::JwtIssuer;
use crate::rotation::{FIRST, server};
use crate::vault::{ADMIN, Vault};

impl Browser {
    /// Fills in inputs by their IDs, and clicks the form's button.
    fn submit(&mut self, inputs: &[(&str, &str)], button: &str, expected: &str) {
        for (id, value) in inputs {
            let (id, value) = (json!(id), json!(value));
            self.wait_for(&format!("(() => {{ const it = document.getElementById({id}); if (it) it.value = {value}; return !!it }})()"));
        }
        assert_accessible(self);
        self.click(button);
        self.wait_for_text(expected);
    }

    /// Clicks a button, and then the one that confirms it.
    fn confirm(&mut self, button: &str, expected: &str) {
        self.click(button);
        self.wait_for("(() => { const it = document.querySelector('dialog[open] .danger'); it?.click(); return !!it })()");
        self.wait_for_text(expected);
    }

    fn sign_in_with(&mut self, method: &str, inputs: &[(&str, &str)]) {
        self.click("Sign out");
        self.wait_for("location.pathname === '/ui/sign-in' && document.readyState === 'complete'");
        self.click(method);
        for (selector, text) in inputs {
            self.fill(selector, text);
        }
        if !inputs.is_empty() {
            self.press("Enter");
        }
        self.wait_for("location.pathname === '/ui/secrets/' && document.readyState === 'complete'");
    }
}

#[tokio::test]
async fn first_week() {
    let (vault, database) = (Vault::start(&[("VAULT_READ_AUTH", "token")]), server());
    let base = format!("http://{}", vault.address());
    let (provider, github) = (Issuer::start(&[format!("{base}/ui/signed-in")]), JwtIssuer::generate());
    let (mut browser, page) = (Browser::start(1280, 800), |path: &str| format!("{base}/ui/{path}"));
    super::sign_in(&mut browser, &vault, ADMIN);

    // A rotating database password.
    browser.open(&page("new?as=userpass"));
    browser.submit(
        &[("name", "shop/db"), ("username-username", "app"), ("interval", "86400")],
        "Create",
        "db created",
    );
    browser.click("More");
    browser.click("Connect to a database");
    let target = [("hosts", &*database.host()), ("sslmode", "disable"), ("password", FIRST)];
    browser.submit(&target, "Test connection", "accepts the login");
    browser.submit(&[], "Save", "db saved");
    rotate(&mut browser);

    // Single sign-on, a limited colleague and a CI login.
    browser.open(&page("access?show=people"));
    browser.click("Set up single sign-on");
    let client = [("issuer", &*provider.address), ("client_id", "vault"), ("client_secret", "a:secret/+%")];
    let people = [("group", "ops"), ("role", "shop"), ("user_claim", "sub"), ("scopes", "groups")];
    browser.submit(&[&client[..], &people].concat(), "Set up", "/ui/signed-in");
    browser.open(&page("access?show=people"));
    browser.click("New user");
    browser.wait_for_text("Roles");
    browser.click("shop");
    browser.submit(&[("name", "grace"), ("password", "first one")], "Create", "grace saved");
    browser.open(&page("access?show=machines"));
    browser.click("Set up GitHub Actions");
    let issuer = github.serve();
    browser.submit(
        &[("repository", "org/shop"), ("role", "shop"), ("issuer", &issuer)],
        "Set up",
        "id-token: write",
    );
    let job = json!({"role": "shop", "jwt": github.github_token(&issuer, &base)});
    assert_eq!(post_json(&vault, "/v1/auth/github/login", job).await.0, 200);

    browser.sign_in_with("Continue with single sign-on", &[]);
    browser.wait_for_text("oidc/ada");
    browser.sign_in_with("Username", &[("#username", "grace"), ("#password", "first one")]);
    browser.click("Change password");
    browser.fill("#current_password", "first one");
    browser.fill("#new_password", "her very own");
    browser.fill("#repeated_password", "her very own");
    browser.press("Enter");
    browser.wait_for_text("Password saved");
    browser.open(&page("secrets/shop/db"));
    browser.click("Reveal password");
    browser.wait_for("!!document.querySelector('.open')");
    let known = browser.eval("document.querySelector('.open').textContent");
    assert!(database.can_log_in("app", known.as_str().unwrap()) && !database.can_log_in("app", FIRST));
    assert_eq!(browser.eval("document.querySelector('a[href=\"/ui/access\"]') === null"), true);

    // Offboarding.
    browser.sign_in_with("Token", &[("#token", ADMIN)]);
    browser.open(&page("secrets/shop/db"));
    browser.click("Who can read this?");
    for reader in
        ["oidc/ada person", "userpass/grace person", "github/shop login-role", "refs/heads/main machine"]
    {
        browser.wait_for_text(reader);
    }
    browser.click("userpass/grace");
    browser.confirm("Offboard", "Secrets to change");
    browser.wait_for_text("/secret/shop/db");
    assert_accessible(&mut browser);
    browser.confirm("Keep", "Include");
    browser.confirm("Include", "Revoke and rotate");
    browser.confirm("Revoke and rotate", "Steps taken");
    assert!(!database.can_log_in("app", known.as_str().unwrap()));
    assert_eq!(
        post_json(&vault, "/v1/auth/userpass/login/grace", json!({"password": "her very own"})).await.0,
        403
    );
}

fn rotate(browser: &mut Browser) {
    browser.click("Rotate now");
    browser.wait_for("(() => { const it = document.querySelector('dialog[open] [name=rotate]'); it?.click(); return !!it })()");
    browser.wait_for_text("db rotated");
}
