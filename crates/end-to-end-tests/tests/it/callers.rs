//! Helpers for creating roles and tokens and for simulating client addresses.

use std::sync::atomic::{AtomicU32, Ordering};

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::vault::Vault;

/// Trusts loopback as a proxy, so that a test can choose each request's client address.
pub(crate) const BEHIND_PROXY: [(&str, &str); 4] = [
    ("VAULT_TRUST_PROXY", "true"),
    ("VAULT_TRUSTED_PROXIES", "127.0.0.1"),
    // Only 10.0.0.0/8 is allowlisted.
    ("VAULT_ALLOWED_IPS", "10.0.0.0/8"),
    ("VAULT_METRICS_ALLOWED_IPS", "10.0.0.0/8"),
];

/// Returns [`BEHIND_PROXY`] followed by `settings`.
pub(crate) fn behind_proxy<'a>(settings: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    BEHIND_PROXY.iter().chain(settings).copied().collect()
}

/// Marks the request as forwarded from `address`.
pub(crate) fn from_address(request: RequestBuilder, address: &str) -> RequestBuilder {
    request.header("x-forwarded-for", address)
}

/// Creates a role with the given `(action, path)` permissions.
pub(crate) async fn create_role(vault: &Vault, name: &str, permissions: &[(&str, &str)]) {
    let permissions: Vec<Value> =
        permissions.iter().map(|(action, path)| json!({"action": action, "path": path})).collect();
    vault.expect(Method::POST, "/v1/roles", json!({"name": name, "permissions": permissions}), 201).await;
}

/// Issues a token and returns its secret value.
pub(crate) async fn issue_token(vault: &Vault, body: Value) -> String {
    let issued = vault.expect(Method::POST, "/v1/tokens", body, 201).await;
    issued["token"].as_str().unwrap().to_owned()
}

/// Creates a role with the given `(action, path)` permissions and returns a token of the same name.
pub(crate) async fn token_with_permissions(
    vault: &Vault,
    name: &str,
    permissions: &[(&str, &str)],
) -> String {
    create_role(vault, name, permissions).await;
    issue_token(vault, json!({"name": name, "role": name})).await
}

pub(crate) async fn revoke_token(vault: &Vault, name: &str) {
    vault.expect(Method::DELETE, &format!("/v1/tokens/{name}"), Value::Null, 204).await;
}

/// Returns a token that was never issued, and a different one each time, because a repeated token is one guess.
pub(crate) fn new_guess() -> String {
    static GUESSES: AtomicU32 = AtomicU32::new(0);
    format!("hvt_guess-{}", GUESSES.fetch_add(1, Ordering::Relaxed))
}
