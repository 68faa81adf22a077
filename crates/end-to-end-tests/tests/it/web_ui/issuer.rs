//! Runs the certified `oidc-provider` package through `tests/oidc-provider/provider.mjs`. It signs in one user, at first
//! `ada` in the group `ops`, without prompting.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::{prerequisite, tools};
use reqwest::{Client, Method, Response, redirect};
use serde_json::{Value, json};

use crate::validators::root;
use crate::vault::Vault;

pub(crate) struct Issuer {
    child: Child,
    pub(crate) address: String,
}

impl Drop for Issuer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Issuer {
    /// Starts a provider that accepts the given redirect URIs.
    pub(crate) fn start(redirects: &[String]) -> Issuer {
        let port = free_port().to_string();
        let script = root().join("crates/end-to-end-tests/tests/oidc-provider/provider.mjs");
        let mut command = prerequisite::command("node");
        command.arg(script).arg(tools::installed("oidc-provider")).arg(&port).args(redirects);
        let mut child =
            command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("failed to start Node.js");
        let mut output = BufReader::new(child.stdout.take().unwrap()).lines();
        let is_listening = output.any(|line| line.is_ok_and(|line| line == "listening"));
        assert!(is_listening, "OIDC provider failed to start: run `cargo xtask setup`");
        // Drain stdout so that the provider does not block on a full pipe.
        #[expect(clippy::disallowed_methods, reason = "blocking reads need a dedicated thread")]
        std::thread::spawn(move || output.for_each(drop));
        Issuer { child, address: format!("http://127.0.0.1:{port}") }
    }

    /// Mounts the provider as the auth method `oidc`, and lets the group `ops` read `shop/*`.
    pub(super) async fn enable(&self, vault: &Vault, redirects: &[String]) {
        let config = json!({
            "oidc_discovery_url": self.address, "oidc_client_id": "vault", "oidc_client_secret": "a:secret/+%",
            "default_role": "people",
        });
        let role = json!({
            "role_type": "oidc", "user_claim": "sub", "groups_claim": "groups", "oidc_scopes": "groups",
            "allowed_redirect_uris": redirects,
        });
        let policy = r#"path "secret/data/shop/*" { capabilities = ["read"] }
            path "secret/metadata/*" { capabilities = ["list", "read"] }"#;
        vault.expect(Method::POST, "/v1/sys/policies/acl/shop", json!({"policy": policy}), 204).await;
        for (path, body) in [
            ("sys/auth/oidc", json!({"type": "oidc"})),
            ("auth/oidc/config", config),
            ("auth/oidc/role/people", role),
            ("auth/oidc/group/ops", json!({"token_policies": "shop"})),
        ] {
            vault.expect(Method::POST, &format!("/v1/{path}"), body, 204).await;
        }
    }

    pub(crate) async fn switch_account(&self, subject: &str, email: &str) {
        let request = UserAgent::new().http.put(format!("{}/account/{subject}/{email}", self.address));
        assert_eq!(request.send().await.unwrap().status(), 204);
    }

    /// Makes `claim` invalid in subsequent tokens. `key` selects a wrong signing key, and an empty string clears the
    /// fault.
    pub(super) async fn corrupt_claim(&self, claim: &str) {
        let output = Client::new().put(format!("{}/wrong/{claim}", self.address)).send().await.unwrap();
        assert_eq!(output.status(), 204);
    }
}

/// An HTTP client that stores cookies and can follow redirects step by step.
pub(crate) struct UserAgent {
    http: Client,
    cookies: BTreeMap<String, String>,
}

impl UserAgent {
    pub(crate) fn new() -> UserAgent {
        let http = Client::builder().redirect(redirect::Policy::none()).tls_certs_only([]).build().unwrap();
        UserAgent { http, cookies: BTreeMap::new() }
    }

    pub(super) fn cookie(&self, name: &str) -> Option<&str> {
        self.cookies.get(name).map(String::as_str)
    }

    pub(super) fn clear_cookies(&mut self) {
        self.cookies.clear();
    }

    pub(super) async fn open(&mut self, address: &str) -> Response {
        let cookies = self.cookies.iter().map(|(name, value)| format!("{name}={value}"));
        let cookies = cookies.collect::<Vec<_>>().join("; ");
        let response = self.http.get(address).header("cookie", cookies).send().await.unwrap();
        for cookie in response.headers().get_all("set-cookie") {
            let (pair, rest) = cookie.to_str().unwrap().split_once(';').unwrap();
            let (name, value) = pair.split_once('=').unwrap();
            if rest.contains("Max-Age=0") {
                self.cookies.remove(name);
            } else {
                self.cookies.insert(name.to_owned(), value.to_owned());
            }
        }
        response
    }

    /// Follows redirects until a URL contains `end`, and returns that URL without requesting it.
    pub(crate) async fn follow_redirects(&mut self, address: &str, end: &str) -> String {
        let mut address = address.to_owned();
        for _ in 0..8 {
            let response = self.open(&address).await;
            let Some(next) = response.headers().get("location") else {
                panic!("{address} did not redirect: {} {}", response.status(), response.text().await.unwrap())
            };
            address = response.url().join(next.to_str().unwrap()).unwrap().to_string();
            if address.contains(end) {
                return address;
            }
        }
        panic!("too many redirects, ending at {address}")
    }
}

/// Posts `body` to the API and returns the response status and JSON body.
pub(super) async fn post_json(vault: &Vault, path: &str, body: Value) -> (u16, Value) {
    let response = vault.request(Method::POST, path).json(&body).send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}
