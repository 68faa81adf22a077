//! A server with one auth method at `auth/m`, and clients that can log in with it.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use reqwest::{Certificate, Identity, Method};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::sts;
use crate::engines::{send, token_with};
use crate::jwt_issuer::JwtIssuer;
use crate::ldap::slapd::Slapd;
use crate::vault::{Vault, expect};

pub(super) const KINDS: [&str; 7] = ["approle", "aws", "cert", "jwt", "kubernetes", "ldap", "userpass"];
const ACCOUNT: &str = "system:serviceaccount:prod:shop";
const CREDENTIAL: &str = "a-credential-for-tests";

pub(super) struct Sample {
    pub vault: Vault,
    kind: &'static str,
    issuer: JwtIssuer,
    certificate: String,
    /// Its users exist whether or not the vault has a mapping for them.
    pub directory: Option<Slapd>,
    /// Stops the Kubernetes stand-in when dropped.
    servers: JoinSet<()>,
}

/// A login role or user whose tokens can read only the secret `allowed`.
pub(super) struct Client {
    pub path: String,
    pub role: Value,
    login: (String, Value),
}

impl Client {
    pub(super) fn moved_to(&self, mount: &str) -> Client {
        let moved = |path: &str| path.replace("auth/m/", &format!("auth/{mount}/"));
        Client {
            path: moved(&self.path),
            role: self.role.clone(),
            login: (moved(&self.login.0), self.login.1.clone()),
        }
    }
}

impl Sample {
    /// Returns the sample and its client `shop`. `prepare` adjusts the server before it starts.
    pub(super) async fn start(kind: &'static str, prepare: impl FnOnce(&mut Vault)) -> (Sample, Client) {
        let mut vault = Vault::prepare(&[("VAULT_READ_AUTH", "token")]);
        let certificate = use_tls(&mut vault);
        prepare(&mut vault);
        vault.resume();
        let mut sample = Sample {
            vault,
            kind,
            issuer: JwtIssuer::generate(),
            certificate,
            directory: None,
            servers: JoinSet::new(),
        };
        for name in ["allowed", "other"] {
            sample.admin(&format!("POST secret/data/{name}"), json!({"data": {"a": "b"}}), 200).await;
        }
        token_with(&sample.vault, "reader", &[("secret/data/allowed", "read")]).await;
        sample.admin("POST sys/auth/m", json!({"type": kind}), 204).await;
        if kind == "aws" {
            let config = sts::start(&mut sample.servers).await;
            sample.admin("POST auth/m/config/client", config, 204).await;
        }
        let config = match kind {
            "jwt" => Some(json!({"jwt_validation_pubkeys": [sample.issuer.public_key_pem()]})),
            "kubernetes" => {
                let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
                let host = format!("http://{}", listener.local_addr().unwrap());
                sample.servers.spawn(review_tokens(listener));
                Some(
                    json!({"kubernetes_host": host, "token_reviewer_jwt": CREDENTIAL, "disable_local_ca_jwt": true}),
                )
            }
            "ldap" => Some(sample.directory.insert(Slapd::start().await).config()),
            _ => None,
        };
        if let Some(config) = config {
            sample.admin("POST auth/m/config", config, 204).await;
        }
        let client = sample.add_client("shop").await;
        (sample, client)
    }

    pub(super) async fn admin(&self, line: &str, body: Value, status: u16) -> Value {
        let (method, path) = line.split_once(' ').unwrap();
        self.vault.expect(method.parse().unwrap(), &format!("/v1/{path}"), body, status).await
    }

    pub(super) fn client(&self, name: &str) -> Client {
        let with_jwt = json!({"role": name, "jwt": self.issuer.sign(json!({"sub": ACCOUNT}))});
        let (folder, mut role, credential) = match self.kind {
            "approle" => {
                ("role", json!({"role_id": name}), json!({"role_id": name, "secret_id": CREDENTIAL}))
            }
            "aws" => ("role", sts::role(), sts::login(name)),
            "cert" => ("certs", json!({"certificate": self.certificate}), json!({"name": name})),
            "jwt" => ("role", json!({"user_claim": "sub", "bound_subject": ACCOUNT}), with_jwt),
            "kubernetes" => (
                "role",
                json!({"bound_service_account_names": "shop", "bound_service_account_namespaces": "prod"}),
                with_jwt,
            ),
            "ldap" => ("users", json!({}), json!({"password": CREDENTIAL})),
            "userpass" => ("users", json!({"password": CREDENTIAL}), json!({"password": CREDENTIAL})),
            other => panic!("{other} has no sample"),
        };
        role["token_policies"] = json!("reader");
        let user = if folder == "users" { format!("/{name}") } else { String::new() };
        Client {
            path: format!("auth/m/{folder}/{name}"),
            role,
            login: (format!("/v1/auth/m/login{user}"), credential),
        }
    }

    pub(super) async fn add_client(&self, name: &str) -> Client {
        let client = self.client(name);
        self.admin(&format!("POST {}", client.path), client.role.clone(), 204).await;
        if let Some(directory) = &self.directory {
            directory.add_user(name, CREDENTIAL);
        }
        if self.kind == "approle" {
            self.admin(
                &format!("POST {}/custom-secret-id", client.path),
                json!({"secret_id": CREDENTIAL}),
                200,
            )
            .await;
        }
        client
    }

    pub(super) async fn log_in(&self, client: &Client, status: u16) -> Value {
        let (path, credential) = &client.login;
        expect(self.vault.request(Method::POST, path).json(credential), status).await
    }

    /// Sends a request with the token of a login.
    pub(super) async fn with_login(&self, login: &Value, line: &str, status: u16) {
        send(&self.vault, login["auth"]["client_token"].as_str().unwrap(), line, Value::Null, status).await;
    }
}

/// Gives the server and its client one self-signed certificate, and returns it.
fn use_tls(vault: &mut Vault) -> String {
    let generated = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let (certificate, key) = (generated.cert.pem(), generated.signing_key.serialize_pem());
    for (setting, pem) in
        [("VAULT_TLS_CERT", &certificate), ("VAULT_TLS_KEY", &key), ("VAULT_TLS_CLIENT_CA", &certificate)]
    {
        let path = vault.home().join(setting);
        std::fs::write(&path, pem).unwrap();
        vault.set(setting, path.to_str().unwrap());
    }
    let client = reqwest::Client::builder()
        .tls_certs_only([Certificate::from_pem(certificate.as_bytes()).unwrap()])
        .identity(Identity::from_pem(format!("{certificate}{key}").as_bytes()).unwrap());
    (vault.http, vault.scheme) = (client.build().unwrap(), "https");
    certificate
}

/// Confirms every token, provided that the request has the reviewer's credential.
async fn review_tokens(listener: TcpListener) {
    let review = |request: hyper::Request<Incoming>| async {
        let is_reviewer = request.headers()["authorization"] == format!("Bearer {CREDENTIAL}");
        request.into_body().collect().await.unwrap();
        let status = json!({"authenticated": is_reviewer, "user": {"username": ACCOUNT, "uid": "7"}});
        Ok::<_, Infallible>(hyper::Response::new(Full::new(Bytes::from(
            json!({"status": status}).to_string(),
        ))))
    };
    while let Ok((stream, _)) = listener.accept().await {
        http1::Builder::new()
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), service_fn(review))
            .await
            .unwrap();
    }
}
