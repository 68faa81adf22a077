//! The plain HTTP listener serves the public material of certificate authorities, and nothing else.

use std::collections::BTreeSet;

use hyperion_vault_core::mount::FixedMount;
use hyperion_vault_engine::Verb;
use reqwest::Method;
use serde_json::{Value, json};

use crate::engines::{mount, registered, send};
use crate::vault::{ADMIN, Vault, expect};

const PUBLISHED: [&str; 10] = [
    "pki.ca_bundle",
    "pki.ca_read",
    "pki.cert_read",
    "pki.crl_bundle",
    "pki.crl_read",
    "pki.delta_crl_read",
    "pki.ocsp",
    "ssh.krl",
    "ssh.public_key",
    "ssh.trusted_keys",
];
const REFUSAL: &str = "this port serves only";

/// Returns a server with each engine at the path of its type, and the URL of the listener.
async fn start() -> (Vault, String) {
    let vault = Vault::start(&[("VAULT_CA_LISTEN", "127.0.0.1:0")]);
    for engine in registered().iter().filter(|engine| FixedMount::of_kind(engine.kind()).is_none()) {
        mount(&vault, engine.kind(), engine.kind()).await;
    }
    let root = json!({"key_type": "ec", "common_name": "Root", "ttl": "24h"});
    send(&vault, ADMIN, "POST pki/root/generate/internal", root, 200).await;
    let port =
        send(&vault, ADMIN, "GET sys/config/ca-listener", Value::Null, 200).await["data"]["port"].take();
    (vault, format!("http://127.0.0.1:{port}"))
}

#[tokio::test]
async fn an_admin_token_reaches_no_other_route() {
    let (vault, url) = start().await;
    let is_served = async |method: &str, path: &str| {
        let request = vault.http.request(method.parse().unwrap(), format!("{url}{path}"));
        let response = request.bearer_auth(ADMIN).header("x-vault-token", ADMIN).send().await.unwrap();
        !(response.status() == 404 && response.text().await.unwrap().contains(REFUSAL))
    };
    let native = hyperion_vault_native::endpoints::ROUTES.iter().map(|route| (route.method, route.path));
    let web = hyperion_vault_web::endpoints::ROUTES.iter().map(|route| (route.method, route.path));
    let compat = hyperion_vault_compat::route::ROWS.iter().map(|row| (row.route.method, row.route.path));
    for (method, path) in native.chain(web).chain(compat).chain([("POST", "/v1/auth/approle/login")]) {
        let path = path.replace("{name}", "a").replace("{*}", "a").replace("{}", "a");
        assert!(!is_served(method, &path).await, "{method} {path}");
    }
    let mut served = BTreeSet::new();
    for engine in registered() {
        for route in engine.routes() {
            let method = match route.verb {
                Verb::Read => "GET",
                Verb::List => "LIST",
                Verb::Write => "POST",
                Verb::Patch => "PATCH",
                Verb::Delete => "DELETE",
            };
            let mount = FixedMount::of_kind(engine.kind()).map_or(engine.kind(), |fixed| fixed.path);
            let path = format!("/v1/{mount}/{}", route.path(|_| "default".to_owned()));
            served.extend(is_served(method, &path).await.then_some(route.action));
        }
    }
    assert_eq!(served, BTreeSet::from(PUBLISHED));
}

#[tokio::test]
async fn it_limits_bodies_and_works_without_the_vault_api() {
    let (mut vault, url) = start().await;
    let root = vault.request(Method::GET, "/v1/pki/ca/pem").send().await.unwrap().text().await.unwrap();
    expect(vault.http.post(format!("{url}/v1/pki/ocsp")).body(vec![0; 20_000]), 413).await;
    expect(vault.http.get(format!("{url}/v1/pki/ca/pem")).header("x-vault-wrap-ttl", "1h"), 400).await;
    assert!(vault.terminate().success());

    let port = hyperion_vault_fixtures::port::free_port();
    vault.set("VAULT_CA_LISTEN", &format!("127.0.0.1:{port}"));
    vault.set("VAULT_API_COMPAT", "false");
    vault.resume();
    let response = vault.http.get(format!("http://127.0.0.1:{port}/v1/pki/ca/pem")).send().await.unwrap();
    assert_eq!(response.text().await.unwrap(), root);
}
