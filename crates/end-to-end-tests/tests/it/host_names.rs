//! `Host` header validation, which protects against DNS rebinding.

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::callers::new_guess;
use crate::vault::{ADMIN, Vault, expect};

const FOREIGN: &str = "attacker.example:8200";

async fn vault(settings: &[(&str, &str)]) -> Vault {
    let vault = Vault::start(settings);
    let body = json!({"name": "a", "kind": "manual", "value": "v"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    vault
}

/// Returns the requests that are authorized by client address alone.
fn by_address(vault: &Vault, host: &str) -> [RequestBuilder; 4] {
    let to = |method, path| vault.request(method, path).header("host", host);
    [
        to(Method::GET, "/v1/secrets/a"),
        to(Method::POST, "/v1/batch/secrets").json(&json!({"names": ["a"]})),
        to(Method::POST, "/v1/secrets/a/verify").json(&json!({"value": "v"})),
        to(Method::GET, "/metrics"),
    ]
}

async fn assert_statuses(vault: &Vault, host: &str, status: u16) {
    for request in by_address(vault, host) {
        expect(request, status).await;
    }
}

#[tokio::test]
async fn blocks_dns_rebinding_on_loopback() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "5")]).await;
    assert_statuses(&vault, FOREIGN, 403).await;
    assert_statuses(&vault, "localhost", 200).await;
    assert_statuses(&vault, vault.address(), 200).await;
    // A valid token bypasses the check, since a rebinding page has none.
    for request in by_address(&vault, FOREIGN) {
        expect(request.bearer_auth(ADMIN), 200).await;
    }
    // An invalid token counts towards lockout.
    for _ in 0..5 {
        let guess = vault.request(Method::GET, "/v1/secrets/a").header("host", FOREIGN);
        expect(guess.bearer_auth(new_guess()), 401).await;
    }
    let locked = vault.request(Method::GET, "/v1/secrets/a").header("host", FOREIGN);
    expect(locked.bearer_auth(ADMIN), 429).await;
}

#[tokio::test]
async fn non_loopback_listener_refuses_only_web_pages_by_default() {
    let everywhere = ("VAULT_API_LISTEN", "0.0.0.0:0");
    let mut vault = vault(&[everywhere]).await;
    assert_statuses(&vault, FOREIGN, 200).await;
    for (host, language, is_secure, status) in [
        (FOREIGN, "en", false, 403),
        (FOREIGN, "", false, 403),
        (FOREIGN, "*", true, 200),
        ("127.0.0.1", "en", false, 200),
    ] {
        for mut request in by_address(&vault, host) {
            if is_secure {
                request = request.header("sec-fetch-mode", "cors");
            }
            expect(request.header("accept-language", language), status).await;
        }
    }
    let from_browser =
        |path| vault.request(Method::GET, path).header("host", FOREIGN).header("accept-language", "en");
    expect(from_browser("/v1/secrets/a").bearer_auth(ADMIN), 200).await;
    assert!(from_browser("/ui/sign-in").send().await.unwrap().status().is_success());
    vault.terminate();
    vault.set("VAULT_ALLOWED_HOSTS", "vault.example.com, *.svc");
    vault.resume();
    for (host, status) in
        [("vault.example.com", 200), ("a.svc:8200", 200), ("127.0.0.1", 200), (FOREIGN, 403)]
    {
        assert_statuses(&vault, host, status).await;
    }
    let refused = expect(vault.request(Method::GET, "/v1/secrets/a").header("host", FOREIGN), 403).await;
    assert!(
        refused["error"].as_str().is_some_and(|report| report.contains("VAULT_ALLOWED_HOSTS")),
        "{refused}"
    );
    vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
}
