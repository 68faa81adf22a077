//! No frontend gets around a rule that requires response wrapping.

use reqwest::Method;
use serde_json::{Value, json};

use super::caller::Caller;
use super::cases::CASES;
use super::fixture::{CANARY, Fixture, State};
use super::{disagreements, policy};
use crate::engines::{create_token, mount, send};
use crate::terminal::command;
use crate::vault::{ADMIN, Vault, expect};

const RULE: &str = r#"{
    capabilities = ["create", "read", "update", "patch", "delete", "list", "sudo"]
    min_wrapping_ttl = "1m"
    max_wrapping_ttl = "10m"
}"#;
const LIMITS: &str = "response wrapping for a TTL of at least 1m0s and at most 10m0s";

async fn write_policy(vault: &Vault, text: &str) -> u16 {
    let request = vault.admin(Method::PUT, &format!("/v1/sys/policies/acl/{}", policy::NAME));
    request.json(&json!({"policy": text})).send().await.unwrap().status().as_u16()
}

async fn limited_token(vault: &Vault) -> String {
    assert!(write_policy(vault, &format!("path \"secret/*\" {RULE}\npath \"transit/*\" {RULE}")).await < 300);
    create_token(vault, ADMIN, json!({"policies": [policy::NAME]})).await
}

async fn unwrapped(vault: &Vault, wrapped: &Value) -> Value {
    assert_eq!(wrapped["data"], Value::Null, "{wrapped}");
    let token = wrapped["wrap_info"]["token"].as_str().unwrap();
    send(vault, token, "POST sys/wrapping/unwrap", Value::Null, 200).await["data"].take()
}

#[tokio::test]
async fn only_a_wrapped_request_to_the_vault_api_is_allowed() {
    let mut fixture = Fixture::start().await;
    let caller = Caller::sign_in(&fixture.vault, &limited_token(&fixture.vault).await).await;
    for case in CASES {
        assert_eq!(disagreements(&mut fixture, &caller, case, false).await, [""; 0]);
    }
    fixture.prepare(State::Map).await;
    let vault = &fixture.vault;
    for request in ["GET /v1/secrets/app/db", "GET /v1/secret/data/app/db", "LIST /v1/secret/metadata/app"] {
        assert!(caller.expect(request, 403).await.contains(LIMITS), "{request}");
    }
    assert_eq!(caller.build("GET /v1/watch?prefix=app/db").send().await.unwrap().status(), 403);
    let wrapped = |request: &str, ttl: &str| caller.build(request).header("x-vault-wrap-ttl", ttl);
    expect(wrapped("GET /v1/secrets/app/db", "1m"), 403).await;
    for ttl in ["0", "59", "601"] {
        expect(wrapped("GET /v1/secret/data/app/db", ttl), 403).await;
    }
    for ttl in ["1m", "10m"] {
        let response = expect(wrapped("GET /v1/secret/data/app/db", ttl), 200).await;
        assert_eq!(unwrapped(vault, &response).await["data"]["key"], "CANARY-2");
    }
    let check = format!("GET /ui/access?who={}&action=read&path=app/db", policy::NAME);
    let answer = fixture.admin.expect(&check, 200).await;
    assert!(answer.contains(LIMITS) && !answer.contains("<b>Yes.</b>"), "{answer}");

    // A batch with one bad item fails, but has the plaintext of the others.
    mount(vault, "transit", "transit").await;
    let encrypted = send(vault, ADMIN, "POST transit/encrypt/key", json!({"plaintext": "YQ=="}), 200).await;
    let batch =
        json!({"batch_input": [{"ciphertext": encrypted["data"]["ciphertext"]}, {"ciphertext": "bad"}]});
    let response = expect(wrapped(&format!("POST /v1/transit/decrypt/key {batch}"), "1m"), 200).await;
    assert_eq!(unwrapped(vault, &response).await["batch_results"][0]["plaintext"], "YQ==");

    write_policy(vault, "# min_wrapping_ttl = 60\npath \"secret/*\" { capabilities = [\"read\"] }").await;
    assert!(caller.expect("GET /v1/secrets/app/db", 200).await.contains(CANARY));
}

#[tokio::test]
async fn a_token_keeps_its_limits_where_reads_need_none() {
    let vault = Vault::start(&[]);
    send(&vault, ADMIN, "POST secret/data/db", json!({"data": {"key": CANARY}}), 200).await;
    let token = limited_token(&vault).await;
    let output = command(&vault, &["secret", "get", "db"]).env("VAULT_TOKEN", token).output().unwrap();
    assert!(
        output.stdout.is_empty() && String::from_utf8_lossy(&output.stderr).contains(LIMITS),
        "{output:?}"
    );
}
