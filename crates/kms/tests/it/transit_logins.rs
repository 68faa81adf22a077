//! How `TransitProvider` gets and replaces its token, with OpenBao.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::future::try_join_all;
use hyperion_vault_fixtures::clock::MockClock;
use hyperion_vault_fixtures::openbao::{KEYS, OpenBao};
use hyperion_vault_fixtures::port::bind_free_port;
use hyperion_vault_kms::{KeyProvider, TransitConfig, TransitCredential, TransitLogin, TransitProvider};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::fixture::entropy;
use crate::transit::config;

fn provider(bao: &OpenBao, login: TransitLogin, file: &Path) -> TransitProvider {
    let credential = TransitCredential { file: Some(file.to_owned()), ..TransitCredential::default() };
    TransitProvider::new(
        TransitConfig { login, credential, ..config(bao, KEYS[0], "") },
        entropy(),
        MockClock::new(),
    )
}

/// Enables `method` at `team/login`, with the policy `encrypt` for its roles.
fn start(method: &str) -> (OpenBao, NamedTempFile) {
    let bao = OpenBao::start();
    bao.post("sys/auth/team/login", &json!({ "type": method }));
    bao.post(
        "sys/policies/acl/encrypt",
        &json!({"policy": r#"path "transit/encrypt/*" { capabilities = ["update"] }"#}),
    );
    (bao, NamedTempFile::new().unwrap())
}

#[tokio::test]
async fn token_file_is_reloaded() {
    let (bao, file) = (OpenBao::start(), NamedTempFile::new().unwrap());
    let provider = provider(&bao, TransitLogin::Token, file.path());
    for _ in 0..2 {
        let token = bao.token(&[("encrypt", "update")], "1h");
        fs::write(&file, format!("\u{feff}{token}\r\n")).unwrap();
        provider.health().await.unwrap();
        fs::write(&file, "").unwrap();
        assert!(provider.current_key().await.unwrap().rotated_at.is_err(), "the token may only encrypt");
        bao.post("auth/token/revoke", &json!({ "token": token }));
        provider.health().await.unwrap_err();
    }
}

#[tokio::test]
async fn approle_logs_in_only_when_its_token_has_ended() {
    let (bao, file) = start("approle");
    let role = json!({"role_id": "id", "token_policies": "encrypt", "secret_id_num_uses": 1});
    bao.post("auth/team/login/role/vault", &role);
    let login = TransitLogin::AppRole { mount: "team/login".to_owned(), role_id: "id".to_owned().into() };
    let provider = provider(&bao, login, file.path());
    for secret_id in ["first-secret-id", "second-secret-id"] {
        bao.post("auth/team/login/role/vault/custom-secret-id", &json!({ "secret_id": secret_id }));
        fs::write(&file, secret_id).unwrap();
        try_join_all((0..8).map(|_| provider.health())).await.unwrap();
        assert!(provider.current_key().await.unwrap().rotated_at.is_err(), "the role may only encrypt");

        bao.post("sys/leases/revoke-prefix/auth/team/login", &json!({"sync": true}));
        // More than OpenBao's lockout allows, if each caused a login.
        for _ in 0..8 {
            let refused = provider.health().await.unwrap_err().to_string();
            assert!(refused.contains("auth/team/login/login") && !refused.contains(secret_id), "{refused}");
        }
    }
}

#[tokio::test]
async fn kubernetes_logs_in_with_the_service_account_token() {
    let (bao, file) = start("kubernetes");
    let user = json!({"username": "system:serviceaccount:prod:vault", "uid": "1"});
    let host = answering(&json!({"status": {"authenticated": true, "user": user}}));
    let ca = fs::read_to_string(bao.ca_file()).unwrap();
    bao.post(
        "auth/team/login/config",
        &json!({"kubernetes_host": host, "kubernetes_ca_cert": ca, "disable_local_ca_jwt": true}),
    );
    let role = json!({"bound_service_account_names": "vault", "bound_service_account_namespaces": "prod", "token_policies": "encrypt"});
    bao.post("auth/team/login/role/kms", &role);
    let login = TransitLogin::Kubernetes { mount: "team/login".to_owned(), role: "kms".to_owned() };
    let provider = provider(&bao, login, file.path());
    assert!(provider.health().await.unwrap_err().to_string().contains("the file is empty"));

    let account = json!({"namespace": "prod", "serviceaccount": {"name": "vault", "uid": "1"}});
    let parts = [
        json!({"alg": "RS256"}),
        json!({"iat": 1, "exp": u32::MAX, "kubernetes.io": account}),
        json!("signature"),
    ];
    fs::write(&file, parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".")).unwrap();
    provider.health().await.unwrap();
}

/// Returns the URL of a server that answers one request with `body`.
fn answering(body: &Value) -> String {
    let (listener, body) = (bind_free_port(), body.to_string());
    let url = format!("http://{}", listener.local_addr().unwrap());
    let answer = move || {
        let stream = listener.accept().unwrap().0;
        let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
        lines.find(String::is_empty);
        write!(
            &stream,
            "HTTP/1.1 201 Created\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        lines.for_each(drop);
    };
    std::thread::Builder::new().name("token-review".to_owned()).spawn(answer).unwrap();
    url
}
