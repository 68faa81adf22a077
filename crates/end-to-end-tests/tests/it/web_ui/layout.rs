//! The project editor stays usable with many environments, and on a phone.

use serde_json::{Value, json};

use super::browser::Browser;
use super::projects::{store, stored};
use super::tab::Tab;
use super::{assert_accessible, sign_in};
use crate::vault::{ADMIN, Vault};

const ROWS_IN_VIEW: &str = "[...document.querySelectorAll('.keys tbody tr')].filter((row) => \
    row.getBoundingClientRect().bottom < document.querySelector('.save').getBoundingClientRect().top).length";
const TABS_FIT: &str =
    "(({ scrollWidth, clientWidth }) => scrollWidth <= clientWidth)(document.querySelector('.tabs'))";

/// Each environment has twelve common keys, and one that the others lack.
async fn start(environments: usize) -> Vault {
    let vault = Vault::start(&[]);
    for name in (0..environments).map(|number| format!("region{number}")) {
        let keys = (10..22).map(|key| (format!("KEY_{key}"), json!(format!("{name}-{key}"))));
        store(&vault, &name, Value::from_iter(keys.chain([(format!("ONLY_{name}"), json!("1"))]))).await;
    }
    Tab::admin(&vault).await.api.json(r#"PUT /v1/admin/projects/shop {"adopt":true}"#).await;
    vault
}

fn open(vault: &Vault, width: u32) -> Browser {
    let mut browser = Browser::start(width, 800);
    sign_in(&mut browser, vault, ADMIN);
    browser.open(&format!("http://{}/ui/compare?project=shop", vault.address()));
    browser
}

/// Regression test: History pushed the table off the screen, and Reveal all left room for three keys.
#[tokio::test]
async fn table_stays_in_view_with_its_history_or_all_values() {
    let vault = start(4).await;
    let mut browser = open(&vault, 1280);
    browser.click("History");
    browser.wait_for_text(" UTC, by");
    assert!(browser.eval(ROWS_IN_VIEW).as_u64() >= Some(2));
    assert_accessible(&mut browser);
    browser.click("Reveal all");
    browser.wait_for_text("Hide all");
    assert!(browser.eval(ROWS_IN_VIEW).as_u64() >= Some(10));
    assert_accessible(&mut browser);

    // A value is edited in its column, and has its buttons while it has the focus.
    browser.fill("[name='value:1::KEY_10']", "edited");
    browser.wait_for_text("1 unsaved change");
    browser.eval("document.querySelector(`[name='value:2::KEY_11']`).focus()");
    browser.click("Remove KEY_11 in region2");
    browser.wait_for_text("will be removed");
    browser.click("Review changes");
    browser.wait_for_text("region1-10");
    assert_accessible(&mut browser);
    browser.click("Save 2 changes");
    browser.wait_for_text("2 changes saved");
    assert_eq!(stored(&vault, "region1").await["data"]["KEY_10"], "edited");
}

/// Regression test: the last tabs were cut off.
#[tokio::test]
async fn eight_environments_fit_a_desktop_and_a_phone() {
    let vault = start(8).await;
    for width in [1280, 360] {
        let mut browser = open(&vault, width);
        browser.click("Reveal all");
        browser.wait_for_text("Hide all");
        assert_eq!(browser.eval(TABS_FIT), true, "{width}");
        assert_eq!(browser.eval(super::FITS_VIEWPORT), true, "{width}");
    }
}
