//! Each token's private storage.

use hyperion_vault_core::limits::CUBBYHOLE_SECRETS_MAX;
use reqwest::Method;
use serde_json::{Value, json};

use super::{limited, start, wait_for_secrets};
use crate::vault::expect;

#[tokio::test]
async fn cubbyhole_is_private_bounded_and_ends_with_its_token() {
    let (vault, admin) = start(&[]).await;
    let owner = limited(&vault, &admin, &[("unrelated", "read")]).await;
    owner.expect(r#"POST /v1/cubbyhole/response {"key":"mine"}"#, 204).await;
    admin.expect(r#"POST /v1/cubbyhole/kept {"key":"admin"}"#, 204).await;
    assert_eq!(owner.json("GET /v1/cubbyhole/response").await["data"]["key"], "mine");
    admin.expect("GET /v1/cubbyhole/response", 404).await;
    admin.expect("GET /v1/secrets?mount=cubbyhole", 404).await;
    assert_eq!(owner.json("LIST /v1/cubbyhole").await["data"]["keys"], json!(["response"]));
    for number in 1..=CUBBYHOLE_SECRETS_MAX {
        let status = if number < CUBBYHOLE_SECRETS_MAX { 204 } else { 400 };
        owner.expect(&format!(r#"POST /v1/cubbyhole/{number} {{"a":"b"}}"#), status).await;
    }
    owner.json("POST /v1/auth/token/revoke-self").await;
    wait_for_secrets(&vault, 4).await;
    assert_eq!(admin.json("GET /v1/cubbyhole/kept").await["data"]["key"], "admin");
}

#[tokio::test]
async fn wrapping_token_reads_its_response_once() {
    let (vault, admin) = start(&[]).await;
    let wrapped = expect(admin.build("GET /v1/old/app/db").header("x-vault-wrap-ttl", "1h"), 200).await;
    let token = wrapped["wrap_info"]["token"].as_str().unwrap();
    let read = || vault.request(Method::GET, "/v1/cubbyhole/response").header("x-vault-token", token);
    let response = expect(read(), 200).await;
    let response: Value = serde_json::from_str(response["data"]["response"].as_str().unwrap()).unwrap();
    assert_eq!(response["data"]["key"], "in-old");
    expect(read(), 403).await;
}
