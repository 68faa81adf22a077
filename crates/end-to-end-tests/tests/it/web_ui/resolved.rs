//! The web UI shows, copies, shares and downloads what a program gets, or says why it cannot.

use serde_json::json;

use super::browser::Browser;
use super::compare::{row, save};
use super::projects::{store, stored};
use super::tab::Tab;
use super::variables::{DEV, EDITOR, Team, start};
use super::{assert_accessible, sign_in};
use crate::audit_log::records;
use crate::callers::token_with_permissions;
use crate::vault::ADMIN;

const DEV_FILE: &str = "URL=pg://dev-host/db\nREGION=eu-west\nHOST=dev-host\nPORT=1\nPING=dev-host:1\n";

async fn copy(tab: &Tab, address: &str, fields: &str) -> (u16, String) {
    let request = tab.api.build(&format!("POST {address} {fields}")).header("accept", "text/plain");
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

fn sorted_lines(text: &str) -> Vec<String> {
    let mut lines = Vec::from_iter(text.lines().map(|line| line.replace(['"', '\''], "")));
    lines.sort();
    lines
}

/// Regression test: the editor gave only the template, and called a row identical that differed in each environment.
#[tokio::test]
async fn references_are_compared_revealed_and_copied_as_they_resolve() {
    let Team { vault, mut ada, mut bob, .. } = start().await;
    store(&vault, "prod", json!({"HOST": "prod-host", "PING": "dev-host:1"})).await;
    ada.open(EDITOR).await.lacks("dev-host").lacks("does not resolve");
    assert_eq!(["URL", "PING"].map(|key| row(&ada, key)), ["|A|from base B|from base C", "|–|A|A"]);
    ada.press("show=same", &[]).await.shows(">PING<").shows(">REGION<").lacks(">URL<");
    ada.open(EDITOR).await.press("reveal_all", &[]).await;
    ada.shows(">pg://dev-host/db<").shows(">pg://prod-host/db<").shows("not resolved");

    // The value discloses both the layer and the environment, and listing it discloses neither.
    let disclosed = || {
        let own = records(&vault).into_iter().filter(|record| record["entity"]["login"] == "userpass/bob");
        let secrets = own.filter_map(|record| record["secrets"].as_array().cloned()).flatten();
        Vec::from_iter(secrets.filter(|it| it["version"].is_u64()).map(|it| it["name"].clone()))
    };
    bob.open(DEV).await;
    assert_eq!(json!(disclosed()), json!([]));
    bob.press("open=0::URL", &[]).await.shows("pg://${HOST}/db</textarea>").shows(">pg://dev-host/db<");
    assert_eq!(disclosed(), ["shop/base", "shop/dev"]);
    bob.press("review", &[]).await.shows("no changes to save");
    for (cell, value) in [("0::URL", "pg://dev-host/db"), ("0::PING", "dev-host:1")] {
        assert_eq!(copy(&bob, DEV, &format!("copy={cell}")).await, (200, value.to_owned()));
    }

    store(&vault, "dev", json!({"PING": "${TYPO}"})).await;
    assert_eq!(copy(&bob, DEV, "copy=0::PING").await.0, 400);
    bob.open(DEV).await.shows("shop/dev does not resolve").press("copy=0::PING", &[]).await;
    bob.shows("Nothing was copied").shows("no source defines TYPO");
}

#[tokio::test]
async fn environment_is_exported_whole_or_not_at_all() {
    let Team { vault, mut ada, mut bob, .. } = start().await;
    bob.open(EDITOR).await.lacks("Download prod").press("download=dev", &[]).await;
    assert_eq!(sorted_lines(&bob.html), sorted_lines(DEV_FILE));
    ada.open(EDITOR).await.press("download=base", &[]).await.expect(400, "Nothing was exported");
    ada.press("paste", &[("env", "A=1")]).await.lacks("Download dev");

    // Regression test: the download of the project's folder failed with "the token needs list".
    ada.open("/ui/secrets/shop/").await.shows("export=open").lacks("Download .env");
    ada.send("POST /ui/secrets/shop/ do=download").await;
    ada.expect(400, "use Export");

    // A program gets one variable, however its sources spell it.
    store(&vault, "base", json!({"db-host": "inherited"})).await;
    store(&vault, "prod", json!({"DB_HOST": "own"})).await;
    assert_eq!(ada.open(EDITOR).await.press("download=prod", &[]).await.html, "DB_HOST=own\n");

    let token = token_with_permissions(&vault, "partial", &[("read", "shop/dev")]).await;
    let mut partial = Tab::new(&vault, &token).await;
    partial.open(DEV).await.shows("Only its own variables are shown");
    partial.press("download=dev", &[]).await.expect(403, "shop/base").lacks("dev-host");
    assert_eq!(copy(&partial, DEV, "copy=0::PING").await.0, 400);
    assert_eq!(copy(&partial, DEV, "copy=0::HOST").await, (200, "dev-host".to_owned()));
}

/// Regression test: Copy all and Share left out the inherited variables.
#[tokio::test]
async fn pages_under_secrets_give_the_whole_environment() {
    const PAGE: &str = "/ui/secrets/shop/dev";
    let Team { vault, mut admin, mut bob, .. } = start().await;
    bob.open(PAGE).await.shows("what programs get").lacks("eu-west");
    bob.press("reveal=URL", &[]).await.shows(">pg://dev-host/db<");
    for (address, fields) in [(PAGE, "copy="), ("/ui/secrets/shop/", "copy=shop/dev")] {
        assert_eq!(sorted_lines(&copy(&bob, address, fields).await.1), sorted_lines(DEV_FILE), "{address}");
    }
    admin.send("POST /ui/share what=secret&secret=shop/dev&life=3600").await;
    let code = admin.html.split_once("/ui/once#").unwrap().1.split_once('<').unwrap().0.to_owned();
    admin.send(&format!("POST /ui/once code={code}")).await;
    admin.shows(">eu-west<").shows(">pg://dev-host/db<");
    admin.open("/ui/compare?left=shop&right=shop").await.shows("compared as they are stored");

    let token = token_with_permissions(&vault, "partial", &[("read", "shop/dev")]).await;
    let mut partial = Tab::new(&vault, &token).await;
    partial.open(PAGE).await.shows("shop/base").lacks("Copy all").lacks("Reveal HOST");
    assert_eq!(copy(&partial, PAGE, "copy=").await.0, 403);
}

/// Regression test: the line was said to override an inherited value, and made a second key for the variable.
#[tokio::test]
async fn pasted_spelling_of_an_own_variable_sets_its_key() {
    let Team { vault, mut bob, .. } = start().await;
    store(&vault, "dev", json!({"HOST": "h", "DB_HOST": "old"})).await;
    bob.open(DEV).await.press("review", &[("env", "db-host=new")]).await;
    bob.shows("same variable as DB_HOST").lacks("inherited").press("save", &[]).await;
    assert_eq!(stored(&vault, "dev").await["data"], json!({"HOST": "h", "DB_HOST": "new"}));
}

#[tokio::test]
async fn variable_that_run_refuses_is_not_saved() {
    let Team { vault, mut bob, .. } = start().await;
    save(bob.open(DEV).await, &[("env", "PYTHONPATH=/srv/typed")]).await;
    bob.expect(409, "would stop an environment from starting").expect(409, "/srv/typed");
    bob.press("back", &[]).await.shows("/srv/typed</textarea>");

    let token = token_with_permissions(&vault, "writer", &[("update", "shop/dev")]).await;
    let mut writer = Tab::new(&vault, &token).await;
    writer.open("/ui/edit/shop/dev").await.shows("edits the stored keys").press("add", &[]).await;
    writer.press("save", &[("pair_key", "PYTHONPATH"), ("pair_value", "/srv/typed")]).await;
    writer.expect(400, "would break shop/dev").expect(400, "/srv/typed</textarea>");
    assert_eq!(stored(&vault, "dev").await["version"], 1);
}

#[tokio::test]
async fn export_is_copied_in_chromium() {
    let Team { vault, .. } = start().await;
    let mut browser = Browser::start(1280, 800);
    sign_in(&mut browser, &vault, ADMIN);
    browser.open(&format!("http://{}/ui/secrets/shop/", vault.address()));
    browser.click("Export");
    browser.click("Copy all of dev");
    browser.wait_for("document.querySelector('#announcer').textContent === 'Copied'");
    assert_accessible(&mut browser);
    browser.eval("document.body.appendChild(document.createElement('textarea')).focus()");
    browser.paste();
    browser.wait_for("document.activeElement.value !== ''");
    let pasted = browser.eval("document.activeElement.value");
    assert_eq!(sorted_lines(pasted.as_str().unwrap()), sorted_lines(DEV_FILE));
}
