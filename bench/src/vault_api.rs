//! A client for Vault's HTTP API, which prepares every server under test in the same way.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use reqwest::{Certificate, ClientBuilder, Method};
use serde_json::{Value, json};

use crate::load::{Load, Numbers};

/// Allows for generating an RSA key on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A path in a policy, and its capabilities.
pub(crate) type Rule<'a> = (&'a str, &'a [&'a str]);

#[derive(Clone)]
pub(crate) struct VaultApi {
    http: reqwest::Client,
    authority: Option<Certificate>,
    address: String,
    token: String,
}

impl VaultApi {
    /// `authority` is the CA certificate of an HTTPS server, in PEM.
    pub(crate) fn new(address: &str, token: &str, authority: Option<&[u8]>) -> anyhow::Result<VaultApi> {
        let authority = authority.map(Certificate::from_pem).transpose()?;
        let http = builder(authority.clone()).build()?;
        Ok(VaultApi { http, authority, address: address.to_owned(), token: token.to_owned() })
    }

    /// Returns a client that shares no connection or TLS session with this one.
    pub(crate) fn connecting_from(&self, source: Ipv4Addr) -> anyhow::Result<VaultApi> {
        let http = builder(self.authority.clone()).local_address(IpAddr::V4(source)).build()?;
        Ok(VaultApi { http, ..self.clone() })
    }

    /// Returns a client for another node of the same cluster.
    pub(crate) fn at(&self, address: &str) -> VaultApi {
        VaultApi { address: address.to_owned(), ..self.clone() }
    }

    /// With an empty token, the client sends none.
    pub(crate) fn with_token(&self, token: String) -> VaultApi {
        VaultApi { token, ..self.clone() }
    }

    /// Logs in with AppRole, and returns a client that has the new token.
    pub(crate) async fn log_in(&self, credentials: &Value) -> anyhow::Result<VaultApi> {
        Ok(self.with_token(text(&self.post("auth/approle/login", credentials).await?, "/auth/client_token")?))
    }

    /// Sends a GET and discards the response without parsing it.
    pub(crate) async fn read(&self, path: &str) -> anyhow::Result<()> {
        self.send(Method::GET, path, String::new()).await.map(drop)
    }

    pub(crate) async fn check_health(&self) -> anyhow::Result<()> {
        send_json(self.http.get(format!("{}/healthz", self.address)), String::new()).await.map(drop)
    }

    /// Like [`VaultApi::read`], but never holds the whole response.
    pub(crate) async fn download(&self, path: &str) -> anyhow::Result<()> {
        let mut response = self.request(Method::GET, path).send().await?.error_for_status()?;
        while response.chunk().await?.is_some() {}
        Ok(())
    }

    /// Returns the value of one of the vault's metrics that has no labels.
    pub(crate) async fn metric(&self, name: &str) -> anyhow::Result<f64> {
        let metrics = self.http.get(format!("{}/metrics", self.address)).send().await?.text().await?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
        value.with_context(|| format!("the metrics have no {name}"))
    }

    /// `path` excludes `/v1/`.
    pub(crate) async fn get(&self, path: &str) -> anyhow::Result<Value> {
        parse(&self.send(Method::GET, path, String::new()).await?)
    }

    /// Returns `null` if the response has no content.
    pub(crate) async fn post(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        parse(&self.send(Method::POST, path, body.to_string()).await?)
    }

    /// Sends a POST to the native API, which takes the token in another header.
    pub(crate) async fn post_native(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        self.send_native(Method::POST, path, body).await
    }

    pub(crate) async fn send_native(
        &self,
        method: Method,
        path: &str,
        body: &Value,
    ) -> anyhow::Result<Value> {
        let request =
            self.http.request(method, format!("{}/v1/{path}", self.address)).bearer_auth(&self.token);
        parse(&send_json(request, body.to_string()).await?)
    }

    /// Wraps `data` for a minute, and returns the wrapping token.
    pub(crate) async fn wrap(&self, data: &Value) -> anyhow::Result<String> {
        let request = self.http.post(format!("{}/v1/sys/wrapping/wrap", self.address)).body(data.to_string());
        let response =
            request.header("X-Vault-Token", &self.token).header("X-Vault-Wrap-TTL", "60").send().await?;
        text(&parse(&response.error_for_status()?.text().await?)?, "/wrap_info/token")
    }

    pub(crate) async fn write_policy(&self, name: &str, rules: &[Rule<'_>]) -> anyhow::Result<()> {
        let rule = |(path, capabilities): &Rule<'_>| {
            format!("path {path:?} {{ capabilities = {capabilities:?} }}\n")
        };
        let policy: String = rules.iter().map(rule).collect();
        self.post(&format!("sys/policies/acl/{name}"), &json!({"policy": policy})).await.map(drop)
    }

    /// Returns a client whose new token has only this policy.
    pub(crate) async fn limited_to(&self, policy: &str) -> anyhow::Result<VaultApi> {
        let request = json!({"policies": [policy], "no_default_policy": true, "ttl": "24h"});
        Ok(self.with_token(text(&self.post("auth/token/create", &request).await?, "/auth/client_token")?))
    }

    /// Returns a load that repeats one request: a POST if it has a body, otherwise a GET.
    pub(crate) fn load(&self, path: &str, body: Option<&Value>, connections: u32) -> Load {
        Load {
            address: self.address.clone(),
            connections,
            method: if body.is_some() { "POST" } else { "GET" },
            path: format!("/v1/{path}"),
            body: body.map(Value::to_string).unwrap_or_default(),
            numbers: Numbers::Cycle(1),
            headers: vec![self.token_header()],
        }
    }

    /// Sends an exact number of requests of a load, which `wrk` cannot do. Each has one of the load's headers.
    pub(crate) async fn send_load(&self, load: &Load, requests: u32) -> anyhow::Result<()> {
        let send = async |sent: u32| {
            let number = match load.numbers {
                Numbers::Cycle(length) => sent % length,
                Numbers::CountUp => sent,
            };
            let fill = |template: &str| template.replace('#', &number.to_string());
            let mut request =
                self.http.request(load.method.parse()?, load.address.clone() + &fill(&load.path));
            let header = load.headers.iter().cycle().nth(number as usize);
            if let Some((name, value)) = header.and_then(|header| header.split_once(": ")) {
                request = request.header(name, value);
            }
            send_json(request, fill(&load.body)).await.map(drop)
        };
        stream::iter(0..requests).map(&send).buffer_unordered(load.connections as usize).try_collect().await
    }

    pub(crate) fn token_header(&self) -> String {
        format!("X-Vault-Token: {}", self.token)
    }

    async fn send(&self, method: Method, path: &str, body: String) -> anyhow::Result<String> {
        send_json(self.request(method, path), body).await
    }

    fn request(&self, method: Method, path: &str) -> reqwest::RequestBuilder {
        let request = self.http.request(method, format!("{}/v1/{path}", self.address));
        if self.token.is_empty() { request } else { request.header("X-Vault-Token", &self.token) }
    }
}

/// Returns the body of a successful response.
async fn send_json(request: reqwest::RequestBuilder, body: String) -> anyhow::Result<String> {
    let response = request.header("Content-Type", "application/json").body(body).send().await?;
    let (status, url) = (response.status(), response.url().clone());
    let body = response.text().await?;
    ensure!(status.is_success(), "{url} returned {status}: {body}");
    Ok(body)
}

/// Uses HTTP/1.1, as `wrk` does.
fn builder(authority: Option<Certificate>) -> ClientBuilder {
    reqwest::Client::builder().no_proxy().http1_only().tls_certs_only(authority).timeout(TIMEOUT)
}

fn parse(body: &str) -> anyhow::Result<Value> {
    Ok(if body.is_empty() { Value::Null } else { serde_json::from_str(body)? })
}

/// Returns the string at a JSON pointer.
pub(crate) fn text(response: &Value, pointer: &str) -> anyhow::Result<String> {
    let text = response.pointer(pointer).and_then(Value::as_str);
    text.map(str::to_owned).with_context(|| format!("the response has no {pointer}"))
}
