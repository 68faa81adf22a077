//! Callers are authenticated again once the request body has arrived. Otherwise a delayed body could bypass a token
//! revocation or a lockout.

use reqwest::Method;
use serde_json::{Value, json};

use crate::connection::Connection;
use crate::vault::Vault;

/// Sends a request except for the last byte of its body.
async fn send_partial(vault: &Vault, path: &str, token: &str, body: &str) -> Connection {
    let mut connection = Connection::open(vault.address()).await;
    let (bearer, length) = (format!("Bearer {token}"), body.len().to_string());
    let headers = [
        ("authorization", bearer.as_str()),
        ("content-type", "application/json"),
        ("content-length", &length),
    ];
    connection.send("POST", path, &headers, &body[..body.len() - 1]).await;
    connection
}

#[tokio::test]
async fn rejects_token_revoked_mid_request() {
    let vault = Vault::start(&[]);
    let issued =
        vault.expect(Method::POST, "/v1/tokens", json!({"name": "mallory", "role": "admin"}), 201).await;
    let body = r#"{"name":"backdoor","role":"admin"}"#;
    let mut pending = send_partial(&vault, "/v1/tokens", issued["token"].as_str().unwrap(), body).await;
    tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    vault.expect(Method::DELETE, "/v1/tokens/mallory", Value::Null, 204).await;
    pending.finish("}").await;
    assert_eq!(pending.response().await.status, 401);
    let tokens = vault.expect(Method::GET, "/v1/tokens", Value::Null, 200).await;
    assert!(!tokens.to_string().contains("backdoor"), "{tokens}");
}

#[tokio::test]
async fn lockout_applies_to_in_flight_guesses() {
    let vault = Vault::start(&[("VAULT_AUTH_MAX_FAILURES", "5")]);
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    vault.expect(Method::POST, "/v1/auth/userpass/users/ada", json!({"password": "right"}), 204).await;
    let mut pending = Vec::new();
    for guess in 0..12 {
        let body = format!(r#"{{"password":"{guess:04}"}}"#);
        pending.push(send_partial(&vault, "/v1/auth/userpass/login/ada", "hvs.none", &body).await);
    }
    tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    for connection in &mut pending {
        connection.finish("}").await;
    }
    let mut verdicts = 0;
    for connection in &mut pending {
        let response = connection.response().await;
        assert!([400, 429].contains(&response.status), "{response:?}");
        verdicts += u32::from(response.status == 400);
    }
    assert!(verdicts <= 5, "{verdicts} guesses were evaluated");
}
