//! One token's access to all three frontends. A request is written as `METHOD PATH [BODY]`.
//!
//! It can begin with `stored`, to select the stored form of an environment, or with `insist`, to allow breaking one.

use reqwest::{Client, Method, RequestBuilder, redirect};
use serde_json::Value;

use crate::vault::Vault;

pub(crate) struct Caller {
    http: Client,
    base: String,
    token: String,
    pub(crate) cookie: String,
    form_token: String,
}

impl Caller {
    /// Signs in to the web UI and fetches the form token, which takes one use of a use-limited token.
    pub(crate) async fn sign_in(vault: &Vault, token: &str) -> Caller {
        let mut caller = Caller {
            http: Client::builder().redirect(redirect::Policy::none()).tls_certs_only([]).build().unwrap(),
            base: format!("http://{}", vault.address()),
            token: token.to_owned(),
            cookie: String::new(),
            form_token: String::new(),
        };
        let response = caller.build(&format!("POST /ui/sign-in token={token}")).send().await.unwrap();
        assert_eq!(response.status(), 303);
        let cookie = response.headers()["set-cookie"].to_str().unwrap();
        cookie.split(';').next().unwrap().clone_into(&mut caller.cookie);
        caller.form_token = caller.expect("POST /ui/form-token", 200).await;
        caller
    }

    pub(crate) fn token(&self) -> &str {
        &self.token
    }

    pub(crate) fn build(&self, request: &str) -> RequestBuilder {
        let (method, rest) = request.split_once(' ').unwrap();
        match method {
            "stored" => return self.build(rest).header("x-vault-layers", "stored"),
            "insist" => return self.build(rest).header("x-allow-broken", "true"),
            _ => {}
        }
        let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
        let builder = self.http.request(method.parse::<Method>().unwrap(), format!("{}{path}", self.base));
        if path.starts_with("/ui") {
            let builder = builder.header("cookie", &self.cookie).header("origin", &self.base);
            if method == "GET" {
                return builder;
            }
            let form = format!("form_token={}&{body}", self.form_token);
            return builder.header("content-type", "application/x-www-form-urlencoded").body(form);
        }
        let is_vault_api = ["/v1/secret/", "/v1/sys/", "/v1/auth/", "/v1/identity/"]
            .iter()
            .any(|root| path.starts_with(root));
        let builder = if is_vault_api {
            builder.header("x-vault-token", &self.token)
        } else {
            builder.bearer_auth(&self.token)
        };
        let is_merge_patch = method == "PATCH" && !path.starts_with("/v1/admin/");
        let media_type = if is_merge_patch { "application/merge-patch+json" } else { "application/json" };
        if body.is_empty() {
            builder
        } else {
            builder.header("content-type", media_type).body(body.to_owned())
        }
    }

    pub(crate) async fn send(&self, request: &str) -> (u16, String) {
        let response = self.build(request).send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    }

    pub(crate) async fn expect(&self, request: &str, expected: u16) -> String {
        let (status, body) = self.send(request).await;
        assert_eq!(status, expected, "{request}: {body}");
        body
    }

    /// Expects success, and returns the JSON body or null.
    pub(crate) async fn json(&self, request: &str) -> Value {
        let (status, body) = self.send(request).await;
        assert!(status < 300, "{request}: {status} {body}");
        serde_json::from_str(&body).unwrap_or_default()
    }
}
