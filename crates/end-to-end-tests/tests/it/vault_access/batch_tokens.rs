//! Batch tokens end with whatever gave rise to them. `vault-client-tests` compares the rest with OpenBao.

use reqwest::Method;
use serde_json::{Value, json};

use crate::engines::{create_token, send, token_with};
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault, expect};

const PASSWORD: &str = "correct horse battery";
const LOOKUP: &str = "GET auth/token/lookup-self";

#[tokio::test]
async fn end_with_their_parent_user_or_person() {
    let vault = Vault::start(&[]);
    let parent = token_with(&vault, "maker", &[("auth/token/create", "update")]).await;
    let child = create_token(&vault, &parent, json!({"type": "batch"})).await;
    let mut cases = vec![(child, Method::POST, "auth/token/revoke", json!({"token": parent}), 204)];
    send(&vault, ADMIN, "POST sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    for (name, method, path, body, status) in [
        ("ada", Method::POST, "admin/people/offboard", json!({"name": "ada"}), 200),
        ("bob", Method::DELETE, "auth/userpass/users/bob", Value::Null, 204),
    ] {
        let user = json!({"password": PASSWORD, "token_type": "batch"});
        send(&vault, ADMIN, &format!("POST auth/userpass/users/{name}"), user, 204).await;
        let login = vault.request(Method::POST, &format!("/v1/auth/userpass/login/{name}"));
        let login = expect(login.json(&json!({"password": PASSWORD})), 200).await;
        cases.push((login["auth"]["client_token"].as_str().unwrap().to_owned(), method, path, body, status));
    }
    for (token, method, path, body, status) in cases {
        assert_eq!(send(&vault, &token, LOOKUP, Value::Null, 200).await["data"]["type"], "batch");
        vault.expect(method, &format!("/v1/{path}"), body, status).await;
        send(&vault, &token, LOOKUP, Value::Null, 403).await;
    }
}

#[tokio::test]
async fn an_admin_finds_and_revokes_one() {
    let vault = Vault::start(&[]);
    let token = create_token(&vault, ADMIN, json!({"type": "batch", "policies": ["default"]})).await;
    let listed = vault.expect(Method::GET, "/v1/tokens?given=true", Value::Null, 200).await;
    expect_code(
        &run(&vault, &["token", "revoke", "--yes", listed[0]["accessor"].as_str().unwrap()]),
        0,
        "revoked",
    );
    send(&vault, &token, LOOKUP, Value::Null, 403).await;
}

/// The period used to replace the requested TTL, so a token for five minutes lasted a day.
#[tokio::test]
async fn period_of_a_role_does_not_extend_them() {
    let api = super::Api::start().await;
    api.post(ADMIN, "auth/token/roles/ci", json!({"token_period": "24h"}), 204).await;
    for (kind, ttl, expected) in [("batch", "5m", 300), ("batch", "48h", 86_400), ("service", "5m", 86_400)] {
        let request = json!({"type": kind, "ttl": ttl, "policies": ["default"]});
        let created = api.post(ADMIN, "auth/token/create/ci", request, 200).await;
        assert_eq!(created["auth"]["lease_duration"], expected, "{kind} token for {ttl}");
    }
}

#[tokio::test]
async fn cubbyhole_refuses_them_with_the_status_of_openbao() {
    let api = super::Api::start().await;
    for (no_default_policy, status) in [(false, 400), (true, 403)] {
        let request = json!({"type": "batch", "policies": ["none"], "no_default_policy": no_default_policy});
        let created = api.post(ADMIN, "auth/token/create", request, 200).await;
        let batch = super::token(&created["auth"]);
        for method in ["GET", "LIST", "DELETE"] {
            api.send(batch, method, "cubbyhole/a", Value::Null, status).await;
        }
        api.post(batch, "cubbyhole/a", json!({"a": 1}), 400).await;
    }
}
