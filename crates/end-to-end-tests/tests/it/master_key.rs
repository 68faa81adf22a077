//! Behavior after a restart with a different master key.

use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::json;

use crate::vault::{ADMIN, MASTER_KEY, Vault, expect};

/// A valid key that differs from [`MASTER_KEY`].
const OTHER_KEY: &str = "YW5vdGhlciBrZXkgb2YgMzIgYnl0ZXMgZXhhY3RseSE=";

/// Tokens cannot be verified without the integrity key. These failures must not count towards lockout.
#[tokio::test]
async fn wrong_master_key_rejects_tokens_and_reports_cause() {
    let mut vault = Vault::start(&[("VAULT_AUTH_MAX_FAILURES", "2")]);
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": "a", "kind": "manual", "value": "v"}), 201)
        .await;
    vault.kill();
    vault.set("VAULT_LOCAL_MASTER_KEY", OTHER_KEY);
    vault.resume();
    let ready = vault.request(Method::GET, "/readyz").send().await.unwrap();
    assert_eq!(ready.status(), 503);
    let reason = ready.text().await.unwrap();
    assert!(
        reason.contains("failed to unwrap the cluster's integrity key")
            && reason.contains("master key is local:"),
        "{reason}"
    );
    for _ in 0..5 {
        let refused = expect(vault.request(Method::GET, "/v1/roles").bearer_auth(ADMIN), 503).await;
        let error = "KMS unavailable: roles and tokens cannot be verified yet";
        assert_eq!(refused, json!({"error": error}));
    }
    vault.wait_for_log("failed to unwrap the cluster's integrity key").await;
    vault.kill();
    vault.set("VAULT_LOCAL_MASTER_KEY", MASTER_KEY);
    vault.resume();
    vault.expect(Method::GET, "/v1/roles", json!(null), 200).await;
}

#[tokio::test]
async fn undecryptable_secrets_do_not_block_other_rotations() {
    const LOST: usize = 300;
    let mut vault = Vault::start(&[("VAULT_ROTATION_POLL_SECS", "1")]);
    let automatic = |name: String, format: &str| {
        let mut body = json!({"name": name, "kind": "automatic", "rotation_interval_secs": 2});
        if format == "userpass" {
            body["username"] = json!("app");
        }
        body
    };
    vault.kill();
    vault.set("VAULT_LOCAL_MASTER_KEY", OTHER_KEY);
    vault.set("VAULT_LOCAL_PREVIOUS_KEYS", MASTER_KEY);
    vault.resume();
    for number in 0..LOST {
        vault.expect(Method::POST, "/v1/secrets", automatic(format!("a/{number}"), "userpass"), 201).await;
    }
    vault.kill();
    vault.set("VAULT_LOCAL_MASTER_KEY", MASTER_KEY);
    vault.unset("VAULT_LOCAL_PREVIOUS_KEYS");
    vault.resume();
    vault.expect(Method::POST, "/v1/secrets", automatic("z".to_owned(), "opaque"), 201).await;
    until("the healthy secret is rotated", async || {
        let healthy = expect(vault.request(Method::GET, "/v1/secrets/z").bearer_auth(ADMIN), 200).await;
        (healthy["version"].as_u64().unwrap() >= 2).then_some(())
    })
    .await;
}

#[tokio::test]
async fn temporary_master_key_fails_the_status_check() {
    use crate::terminal::{expect_code, run};

    let mut vault = Vault::prepare(&[]);
    vault.unset("VAULT_LOCAL_MASTER_KEY");
    vault.resume();
    let accept = json!({"code": "master_key_temporary"});
    vault.expect(Method::POST, "/v1/admin/problems/silence", accept, 400).await;
    expect_code(&run(&vault, &["status", "--check"]), 1, "All secrets are lost when the server exits");
}
