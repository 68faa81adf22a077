//! Captures the documentation's screenshots from a running vault.

use reqwest::Method;
use serde_json::{Value, json};

use super::browser::Browser;
use super::sign_in;
use crate::callers::token_with_permissions;
use crate::validators::root;
use crate::vault::{ADMIN, Vault, expect};

const SERVICES: [&str; 6] = ["billing", "identity", "inventory", "orders-api", "payments", "storefront"];

#[tokio::test]
#[ignore = "overwrites docs/images; run with `cargo xtask pictures`"]
async fn capture_doc_screenshots() {
    let vault = Vault::start(&[]);
    store_demo_secrets(&vault).await;
    let mut browser = Browser::start(1280, 760);
    sign_in(&mut browser, &vault, ADMIN);
    browser.open(&format!("http://{}/ui/secrets/orders-api/prod/", vault.address()));
    browser.wait_for_text("webhook-signing-key");
    browser.wait_for("document.readyState === 'complete' && !!document.querySelector('.tree')");
    std::fs::write(root().join("docs/images/web-ui.png"), browser.screenshot()).unwrap();
}

/// Stores enough secrets for the folder tree to appear.
async fn store_demo_secrets(vault: &Vault) {
    let mut tokens = Vec::new();
    for author in ["terraform", "ci-deploy", "platform-oncall"] {
        tokens.push(token_with_permissions(vault, author, &[("*", "*")]).await);
    }
    for (service, count) in SERVICES.into_iter().zip([7, 5, 4, 11, 9, 6]) {
        for environment in ["dev", "prod", "staging"] {
            for ((name, mut secret), token) in
                demo_secrets().into_iter().take(count).zip(tokens.iter().cycle())
            {
                secret["name"] = json!(format!("{service}/{environment}/{name}"));
                expect(vault.request(Method::POST, "/v1/secrets").bearer_auth(token).json(&secret), 201)
                    .await;
            }
        }
    }
}

fn demo_secrets() -> [(&'static str, Value); 11] {
    let manual = || json!({"kind": "manual", "value": "demo"});
    let login = || json!({"kind": "manual", "username": "service", "password": "demo"});
    let rotating = |days: u64| json!({"kind": "automatic", "rotation_interval_secs": days * 86_400});
    [
        ("database", login()),
        ("env", json!({"kind": "manual", "data": {"LOG_LEVEL": "info", "POOL_SIZE": "24"}})),
        ("cache-password", rotating(7)),
        ("sentry-dsn", manual()),
        ("session-cookie-key", rotating(30)),
        ("smtp-relay", login()),
        ("queue-password", rotating(14)),
        ("stripe-api-key", manual()),
        ("webhook-signing-key", rotating(90)),
        ("carrier-api-key", manual()),
        ("metrics-token", rotating(3)),
    ]
}
