//! Both APIs send error codes, and the Rust client returns them.

use std::time::Duration;

use hyperion_vault_api::client::{Client, ClientConfig, ClientError, PathVerb};
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::text::SecretText;
use serde_json::json;
use zeroize::Zeroizing;

use crate::engines::{create_token, mount, send};
use crate::vault::{ADMIN, Vault};

/// A path, a body if the request is a write, and the code of its refusal.
const REFUSALS: &[(&str, &str, ErrorCode)] = &[
    ("secrets/absent", "", ErrorCode::NotFound),
    ("secrets", r#"{"name":"strict","kind":"manual","value":"v"}"#, ErrorCode::Conflict),
    ("secret/data/absent", "", ErrorCode::NotFound),
    ("secret/data/strict", r#"{"data":{"a":"b"}}"#, ErrorCode::VersionRequired),
    ("secret/data/strict", r#"{"data":{"a":"b"},"options":{"cas":7}}"#, ErrorCode::VersionMismatch),
    ("secret/data/absent", r#"{"data":{"a":"b"},"options":{"cas":7}}"#, ErrorCode::VersionMismatch),
    ("absent/keys/k", "", ErrorCode::MountNotFound),
    ("auth/absent/role/r", "", ErrorCode::MountNotFound),
    ("sys/mounts/absent", "", ErrorCode::MountNotFound),
    ("sys/mounts/auth/absent", "", ErrorCode::MountNotFound),
    ("sys/auth/absent", "", ErrorCode::MountNotFound),
    ("sys/mounts/absent/tune", r#"{"description":"d"}"#, ErrorCode::MountNotFound),
    ("sys/remount", r#"{"from":"absent","to":"other"}"#, ErrorCode::MountNotFound),
    ("transit/roles/r", "", ErrorCode::UnsupportedPath),
    ("auth/userpass/role/r", "", ErrorCode::UnsupportedPath),
    ("transit/sign/absent", r#"{"input":"aGk="}"#, ErrorCode::NotFound),
    ("transit/keys/absent/rotate", "{}", ErrorCode::NotFound),
    ("totp/code/absent", "", ErrorCode::NotFound),
    ("database/creds/absent", "", ErrorCode::NotFound),
    ("database/static-creds/absent", "", ErrorCode::NotFound),
    ("pki/issue/absent", r#"{"common_name":"a.example"}"#, ErrorCode::NotFound),
    ("sys/leases/lookup", r#"{"lease_id":"database/creds/r/absent"}"#, ErrorCode::NotFound),
    ("sys/leases/renew", r#"{"lease_id":"database/creds/r/absent"}"#, ErrorCode::NotFound),
    ("auth/token/create/absent", "{}", ErrorCode::NotFound),
    ("auth/approle/role/absent/secret-id", "{}", ErrorCode::NotFound),
    ("auth/userpass/users/absent/policies", r#"{"policies":"p"}"#, ErrorCode::NotFound),
    ("ssh/config/ca", r#"{"key_type":"ed25519"}"#, ErrorCode::CaExists),
];

fn client(vault: &Vault, token: &str) -> Client {
    Client::new(ClientConfig {
        addresses: vec![format!("http://{}", vault.address())],
        token: Some(SecretText::new(Zeroizing::new(token.to_owned()))),
        authorities: None,
        identity: None,
        try_for: Duration::from_secs(10),
    })
    .unwrap()
}

async fn refusal(client: &Client, path: &str, query: &[(&str, &str)], body: &str) -> ClientError {
    let body = (!body.is_empty()).then(|| Zeroizing::new(body.as_bytes().to_vec()));
    let verb = if body.is_some() { PathVerb::Write } else { PathVerb::Read };
    client.request_path(verb, path, query, body).await.expect_err(path)
}

#[track_caller]
fn assert_code(error: ClientError, code: ErrorCode) {
    assert_eq!(error.code(), Some(code), "{error:?}");
}

#[tokio::test]
async fn client_returns_code_of_each_refusal() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    for kind in ["transit", "totp", "database", "pki", "ssh"] {
        mount(&vault, kind, kind).await;
    }
    for kind in ["approle", "userpass"] {
        send(&vault, ADMIN, &format!("POST sys/auth/{kind}"), json!({"type": kind}), 204).await;
    }
    send(&vault, ADMIN, "POST ssh/config/ca", json!({"key_type": "ed25519"}), 200).await;
    send(&vault, ADMIN, "POST secret/data/strict", json!({"data": {"a": "b"}}), 200).await;
    send(&vault, ADMIN, "POST secret/metadata/strict", json!({"cas_required": true}), 204).await;

    let admin = client(&vault, ADMIN);
    for (path, body, code) in REFUSALS {
        assert_code(refusal(&admin, path, &[], body).await, *code);
    }
    assert_code(refusal(&admin, "secrets/strict", &[("new", "1")], "").await, ErrorCode::UnknownParameter);
    assert_code(
        refusal(&admin, "secrets/strict", &[("mount", "absent")], "").await,
        ErrorCode::MountNotFound,
    );

    // Without permission, the code does not show what exists.
    let token = create_token(&vault, ADMIN, json!({"policies": ["default"]})).await;
    let limited = client(&vault, &token);
    let paths =
        ["secrets/strict", "secrets/absent", "secret/data/strict", "transit/roles/r", "absent/keys/k"];
    for path in paths {
        assert_code(refusal(&limited, path, &[], "").await, ErrorCode::MissingPermission);
    }
    send(&vault, ADMIN, "POST auth/token/revoke", json!({"token": token}), 204).await;
    for path in paths {
        assert_code(refusal(&limited, path, &[], "").await, ErrorCode::InvalidToken);
    }
}

/// Regression test: these had the code of a malformed request.
#[tokio::test]
async fn missing_and_taken_names_are_not_invalid_requests() {
    let vault = Vault::start(&[]);
    let client = client(&vault, ADMIN);
    vault.expect(reqwest::Method::POST, "/v1/sys/auth/jwt", json!({"type": "jwt"}), 204).await;
    for (path, body, code) in [
        ("sys/mounts/absent/tune", "", ErrorCode::MountNotFound),
        ("sys/auth/absent/tune", "", ErrorCode::MountNotFound),
        ("sys/auth/jwt", r#"{"type":"jwt"}"#, ErrorCode::Conflict),
        ("auth/token/lookup-accessor", r#"{"accessor":"absent"}"#, ErrorCode::NotFound),
    ] {
        assert_eq!(refusal(&client, path, &[], body).await.code(), Some(code), "{path}");
    }
}
