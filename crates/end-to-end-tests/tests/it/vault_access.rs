//! Regression tests for ways in which a limited token gained or kept rights through the Vault API.

mod admin_identities;
mod admin_logins;
mod approle_fields;
mod audit_devices;
mod batch_tokens;
mod capabilities;
mod chosen_ids;
mod client_habits;
mod constraints;
mod groups;
mod identity;
mod mfa;
mod nested_paths;
mod nulls;
mod openbao_parity;
mod orphans;
mod password_policies;
mod quotas;
mod real_setups;
mod renewal;
mod request_options;
mod roles_and_policies;
mod scan;
mod taking_away;
mod token_limits;
mod tool_requests;
mod wrapping;

use reqwest::Method;
use serde_json::{Value, json};

use crate::vault::{ADMIN, Vault, expect};

/// A vault with AppRole and userpass enabled.
struct Api(Vault);

impl Api {
    async fn start() -> Api {
        let api = Api(Vault::start(&[("VAULT_READ_AUTH", "token")]));
        for method in ["approle", "userpass"] {
            api.set(&format!("sys/auth/{method}"), json!({"type": method})).await;
        }
        api
    }

    async fn send(&self, token: &str, method: &str, path: &str, body: Value, status: u16) -> Value {
        let request = self.0.request(method.parse::<Method>().unwrap(), &format!("/v1/{path}"));
        let request = if body.is_null() { request } else { request.json(&body) };
        expect(request.header("x-vault-token", token), status).await
    }

    async fn post(&self, token: &str, path: &str, body: Value, status: u16) -> Value {
        self.send(token, "POST", path, body, status).await
    }

    /// Makes a write that may warn only about its effect on other records and tokens, which has tests of its own.
    async fn set(&self, path: &str, body: Value) {
        const EFFECTS: [&str; 5] =
            ["stops the renewal", "null removed", "a claim with a slash", "applies at once", "inherits what"];
        let request = self.0.request(Method::POST, &format!("/v1/{path}")).header("x-vault-token", ADMIN);
        let request = if body.is_null() { request } else { request.json(&body) };
        let response = request.send().await.unwrap();
        let status = response.status();
        let reply: Value = response.json().await.unwrap_or_default();
        let warnings = reply["warnings"].as_array().map_or(&[][..], Vec::as_slice);
        assert_eq!(status, if warnings.is_empty() { 204 } else { 200 }, "{path}: {reply}");
        let is_effect = |warning: &Value| EFFECTS.iter().any(|effect| warning.to_string().contains(effect));
        assert!(reply["data"].is_null() && warnings.iter().all(is_effect), "{path}: {reply}");
    }

    /// Returns the `auth` object of a token creation, login or renewal.
    async fn auth(&self, path: &str, body: Value) -> Value {
        self.post(ADMIN, path, body, 200).await["auth"].take()
    }

    /// Returns a token with the policy `limited`, which is rewritten to these paths and space-separated capabilities.
    async fn limited(&self, rules: &[(&str, &str)]) -> String {
        let rules = rules.iter().map(|(path, granted)| {
            format!("path {path:?} {{ capabilities = {:?} }}\n", Vec::from_iter(granted.split(' ')))
        });
        self.set("sys/policies/acl/limited", json!({"policy": rules.collect::<String>()})).await;
        token(&self.auth("auth/token/create", json!({"policies": "limited"})).await).to_owned()
    }

    /// Returns the login body for a new secret ID of the AppRole `shop`, whose role ID must be `shop`.
    async fn secret_id(&self, options: Value) -> Value {
        let created = self.post(ADMIN, "auth/approle/role/shop/secret-id", options, 200).await;
        json!({"role_id": "shop", "secret_id": created["data"]["secret_id"]})
    }
}

fn token(auth: &Value) -> &str {
    auth["client_token"].as_str().unwrap()
}
