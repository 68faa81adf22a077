//! Captures the documentation's screenshots from a running vault.

use serde_json::json;

use super::browser::Browser;
use super::projects::store;
use super::sign_in;
use crate::validators::root;
use crate::vault::{ADMIN, Vault};

#[tokio::test]
#[ignore = "overwrites docs/images; run with `cargo xtask pictures`"]
async fn capture_doc_screenshots() {
    let vault = Vault::start(&[]);
    store_demo_secrets(&vault).await;
    let mut browser = Browser::start(1280, 840);
    sign_in(&mut browser, &vault, ADMIN);
    browser.open(&format!("http://{}/ui/compare?project=shop", vault.address()));
    for (cell, value) in [("API_URL in dev", "dev.shop.test"), ("LOG_LEVEL in staging", "info")] {
        browser.click(&format!("Reveal {cell}"));
        browser.wait_for(&format!("document.activeElement.value?.endsWith('{value}')"));
    }
    browser.fill(":focus", "debug");
    browser.wait_for_text("1 unsaved change");
    std::fs::write(root().join("docs/images/web-ui.png"), browser.screenshot()).unwrap();
}

async fn store_demo_secrets(vault: &Vault) {
    for environment in ["dev", "staging", "prod"] {
        let mut data = json!({
            "API_URL": format!("https://{environment}.shop.test"),
            "DATABASE_URL": environment,
            "LOG_LEVEL": "info",
            "POOL_SIZE": "24",
            "SENTRY_DSN": if environment == "dev" { "" } else { "demo" },
            "SESSION_SECRET": environment,
            "STRIPE_SECRET_KEY": if environment == "prod" { "live" } else { "test" },
        });
        if environment != "prod" {
            data["SEARCH_API_KEY"] = json!("demo");
        }
        store(vault, environment, data).await;
    }
}
