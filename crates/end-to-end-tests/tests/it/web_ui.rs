//! End-to-end tests of the web UI, using Chromium and the server binary.

mod access;
mod access_reports;
mod access_requests;
mod administration;
mod aws;
mod browser;
mod certificates;
mod changes;
mod cli_login;
mod clipboard;
mod compare;
mod crawl;
mod csrf;
mod downloads;
mod editor;
mod engines;
mod first_week;
mod folders;
mod forms;
mod input;
mod invitation;
pub(crate) mod issuer;
mod key_history;
mod layout;
mod ldap;
pub(crate) mod login;
mod login_layers;
mod mfa;
mod mistakes;
mod open_pages;
mod people;
mod project_owners;
mod projects;
mod repetition;
mod resolved;
mod screenshots;
mod sharing;
mod statements;
pub(crate) mod tab;
mod target;
mod typing;
mod variables;

use browser::Browser;
use hyperion_vault_fixtures::tools::axe_script;
use reqwest::Method;
use serde_json::{Value, json};

use crate::audit_log::records;
use crate::callers::token_with_permissions;
use crate::vault::{ADMIN, Vault};

/// Runs axe on the current page and returns one line per accessibility violation.
const RUN_AXE: &str = "axe.run().then((found) => found.violations.map((one) => \
    `${one.id}: ${one.nodes.map((node) => node.html).join(' ')}`).join('\\n'))";
/// True if the page has no horizontal overflow.
const FITS_VIEWPORT: &str = "document.documentElement.scrollWidth <= innerWidth";

async fn put(vault: &Vault, name: &str, value: &str) {
    let secret = json!({"name": name, "kind": "manual", "value": value});
    vault.expect(Method::POST, "/v1/secrets", secret, 201).await;
}

fn sign_in(browser: &mut Browser, vault: &Vault, token: &str) {
    browser.open(&format!("http://{}/", vault.address()));
    browser.eval("document.querySelector('[name=with][value=token]').click()");
    browser.fill("#token", token);
    browser.press("Enter");
    // Someone who has a project starts at the list of projects.
    browser.wait_for("['/ui/secrets/', '/ui/compare'].includes(location.pathname)");
}

fn assert_accessible(browser: &mut Browser) {
    browser.eval(&axe_script());
    let found = browser.eval(RUN_AXE);
    assert_eq!(found, "", "{}", browser.eval("location.href"));
    assert_eq!(browser.eval(FITS_VIEWPORT), true, "{}", browser.eval("location.href"));
}

/// Covers the common workflows at desktop size.
#[tokio::test]
async fn desktop_workflows() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/db", "first").await;
    let mut browser = Browser::start(1280, 800);
    let base = format!("http://{}", vault.address());
    sign_in(&mut browser, &vault, ADMIN);
    assert_accessible(&mut browser);

    // Search and reveal with keyboard shortcuts.
    browser.press("/");
    browser.wait_for("document.activeElement.type === 'search'");
    browser.fill("[type=search]", "DB");
    browser.wait_for_text("1 name contains");
    browser.open(&format!("{base}/ui/secrets/shop/db"));
    assert_accessible(&mut browser);
    browser.press("r");
    browser.wait_for("document.querySelector('.open')?.textContent === 'first'");
    // Navigating back must not restore the revealed value.
    browser.open(&format!("{base}/ui/share"));
    browser.eval("history.back()");
    browser.wait_for(
        "location.pathname === '/ui/secrets/shop/db' && !document.body.innerText.includes('first')",
    );
    browser.wait_for("!document.querySelector('.open')");

    // Edit, roll back, undo the rollback and compare versions.
    browser.click("Edit");
    browser.click("Replace");
    browser.fill("textarea[name=value]", "second");
    browser.click("Save");
    browser.wait_for_text("db saved");
    browser.click("Roll back");
    browser.wait_for_text("db rolled back");
    assert_eq!(read_secret(&vault, "shop/db").await, "first");
    browser.click("Undo");
    browser.wait_for("document.querySelector('.timeline b').textContent === 'Version 4'");
    assert_eq!(read_secret(&vault, "shop/db").await, "second");
    browser.click("Compare with version 1");
    browser.wait_for_text("From version 1 to version 4");
    browser.click("Reveal both");
    browser.wait_for_text("second");

    // Delete and undelete.
    browser.click("More");
    browser.click("Delete");
    browser.wait_for_text("db deleted");
    browser.click("Undo");
    browser.wait_for_text("db restored");

    import_env_file(&mut browser, &vault, &base).await;
    visit_admin_pages(&mut browser, &base);

    browser.click("Sign out");
    browser.wait_for("location.pathname === '/ui/sign-in'");
    browser.open(&format!("{base}/ui/secrets/shop/db"));
    browser.wait_for_text("Sign in");

    let records = records(&vault);
    let reads =
        records.iter().filter(|record| record["action"] == "secret.read" && record["name"] == "shop/db");
    let readers: Vec<&Value> =
        reads.filter(|record| record["actor"] != "anonymous").map(|record| &record["actor"]).collect();
    assert!(readers.len() >= 2 && readers.iter().all(|actor| **actor == "bootstrap-admin"), "{readers:?}");
}

async fn import_env_file(browser: &mut Browser, vault: &Vault, base: &str) {
    browser.open(&format!("{base}/ui/new?as=map"));
    assert_accessible(browser);
    browser.fill("#name", "shop/env");
    browser.fill("#paste", "POOL=24\nexport DSN='https://a b'\n");
    browser.click("Preview");
    browser.wait_for_text("Import preview");
    browser.click("Import 2 keys");
    browser.wait_for("document.querySelectorAll('[name=pair_key]').length === 2");
    browser.click("Generate");
    browser.wait_for_text("This is a strong value");
    browser.click("Create");
    browser.wait_for_text("the generated value has not been used");
    browser.click("Discard value");
    browser.wait_for("!document.querySelector('[name=generated]')");
    browser.click("Create");
    browser.wait_for_text("env created");
    browser.click("Reveal DSN");
    browser.wait_for("document.querySelector('.open')?.textContent === 'https://a b'");
    let env = vault.expect(Method::GET, "/v1/secrets/shop/env", Value::Null, 200).await;
    assert_eq!(env["data"], json!({"POOL": "24", "DSN": "https://a b"}));
}

/// Exercises the role, token, access, audit, health, copy and compare pages.
fn visit_admin_pages(browser: &mut Browser, base: &str) {
    browser.open(&format!("{base}/ui/new-role"));
    browser.fill("#name", "shop");
    browser.fill("[name=path]", "shop/*");
    browser.click("Create");
    browser.wait_for_text("shop created");
    browser.open(&format!("{base}/ui/new-token"));
    browser.fill("#name", "shop-1");
    browser.click("shop");
    browser.click("Issue token");
    browser.wait_for("document.querySelector('.open')?.textContent.startsWith('hvt_')");
    browser.open(&format!("{base}/ui/access?who=shop-1&action=read&path=shop/db"));
    browser.wait_for_text("Yes.");
    assert_accessible(browser);
    browser.open(&format!("{base}/ui/audit?name=shop&action=change"));
    browser.wait_for_text("shop/env");
    assert_accessible(browser);
    browser.open(&format!("{base}/ui/health"));
    browser.wait_for_text("Nodes");
    assert_accessible(browser);
    browser.open(&format!("{base}/ui/copy/shop/db"));
    browser.fill("#to", "lab/db");
    browser.press("Enter");
    browser.wait_for_text("db copied");
    browser.open(&format!("{base}/ui/compare?left=shop&right=lab"));
    browser.wait_for_text("Not in lab");
    assert_accessible(browser);
    browser.click("Copy from shop");
    browser.wait_for_text("1 unsaved change");
    browser.click("Review changes");
    browser.click("Save 1 change");
    browser.wait_for_text("No differences");
    // Regression test: the address stayed that of the comparison, so the secret's forms were posted there.
    browser.click("Identical");
    browser.click("db");
    browser.wait_for("location.pathname === '/ui/secrets/shop/db' && document.readyState === 'complete'");
    browser.click("Reveal");
    browser.wait_for("document.querySelector('.open')?.textContent === 'second'");
}

async fn read_secret(vault: &Vault, name: &str) -> Value {
    vault.expect(Method::GET, &format!("/v1/secrets/{name}"), Value::Null, 200).await["value"].clone()
}

/// A read-only user on a phone without JavaScript copies a secret and shares it by one-time link.
#[tokio::test]
async fn works_on_phone_without_javascript() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/db", "shop-password").await;
    put(&vault, "bank/db", "bank-password").await;
    let token = token_with_permissions(&vault, "seller", &[("read", "shop/*")]).await;
    let mut browser = Browser::start(360, 740);
    browser.disable_scripts();
    let base = format!("http://{}", vault.address());
    sign_in(&mut browser, &vault, &token);
    browser.wait_for_text("db");
    assert_eq!(browser.eval("document.body.innerText.includes('bank')"), false);
    assert_eq!(browser.eval(FITS_VIEWPORT), true);
    browser.open(&format!("{base}/ui/secrets/bank/db"));
    browser.wait_for_text("Not found");
    browser.open(&format!("{base}/ui/secrets/shop/db"));
    assert_eq!(browser.eval("document.body.innerText.includes('Edit')"), false);
    assert_eq!(browser.eval(FITS_VIEWPORT), true);
    browser.click("Copy");
    browser.wait_for_text("shop-password");

    browser.open(&format!("{base}/ui/share?secret=shop/db"));
    browser.click("Create link");
    browser.wait_for("document.querySelector('.open')?.textContent.includes('#')");
    let link = browser.eval("document.querySelector('.open').textContent");
    let (address, code) = link.as_str().unwrap().split_once('#').unwrap();
    for (code, expected) in [(code, "shop-password"), (code, "has expired or was already used")] {
        browser.open(address);
        assert_eq!(browser.eval(FITS_VIEWPORT), true);
        browser.fill("#code", code);
        browser.click("Reveal secret");
        browser.wait_for_text(expected);
    }
}
