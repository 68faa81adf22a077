//! A restore keeps the time at which each named token was last used.

use reqwest::Method;
use serde_json::{Value, json};

use super::{backup, fetch_list, restore};
use crate::engines::wait_until;
use crate::vault::{Vault, expect};

async fn issue(vault: &Vault, name: &str) -> String {
    let issued = vault.expect(Method::POST, "/v1/tokens", json!({"name": name, "role": "admin"}), 201).await;
    issued["token"].as_str().unwrap().to_owned()
}

async fn last_use(vault: &Vault, name: &str) -> Value {
    let tokens = fetch_list(vault, "/v1/tokens").await;
    tokens.iter().find(|token| token["name"] == name).unwrap()["last_used_at"].clone()
}

/// Regression: the token looked idle, which ended its `token_expiring`.
#[tokio::test]
async fn restore_keeps_later_uses_of_the_same_token() {
    let vault = Vault::start(&[]);
    let kept = issue(&vault, "kept").await;
    issue(&vault, "replaced").await;
    let file = backup(&vault).await;
    vault.expect(Method::DELETE, "/v1/tokens/replaced", Value::Null, 204).await;
    let successor = issue(&vault, "replaced").await;
    for token in [&kept, &successor] {
        expect(vault.request(Method::GET, "/v1/roles").bearer_auth(token), 200).await;
    }
    for name in ["kept", "replaced"] {
        wait_until("the use is recorded", async || !last_use(&vault, name).await.is_null()).await;
    }
    let used_at = last_use(&vault, "kept").await;

    assert_eq!(restore(&vault, "", file).await.status(), 204);

    assert_eq!(last_use(&vault, "kept").await, used_at);
    assert_eq!(last_use(&vault, "replaced").await, Value::Null);
    expect(vault.request(Method::GET, "/v1/roles").bearer_auth(&kept), 200).await;
}
