//! One-time shares.

use futures::future::join_all;
use hyperion_vault_fixtures::wait::until;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::audit_log::records;
use crate::callers::{behind_proxy, from_address, new_guess, token_with_permissions};
use crate::vault::{Vault, expect};

async fn share(vault: &Vault, body: Value) -> String {
    let shared = vault.expect(Method::POST, "/v1/shares", body, 201).await;
    shared["code"].as_str().unwrap().to_owned()
}

/// Builds the recipient's request, which needs no token.
fn open(vault: &Vault, code: &str) -> RequestBuilder {
    vault.request(Method::POST, "/v1/shares/open").json(&json!({"code": code}))
}

#[tokio::test]
async fn share_opens_once() {
    let vault = Vault::start(&[("VAULT_ALLOWED_IPS", "")]);
    let token = token_with_permissions(&vault, "nothing", &[]).await;
    let value = "line\n\"quoted\" é";
    let request =
        vault.request(Method::POST, "/v1/shares").bearer_auth(&token).json(&json!({"value": value}));
    let shared = expect(request, 201).await;
    let mut fields: Vec<_> = shared.as_object().unwrap().keys().collect();
    fields.sort_unstable();
    assert_eq!(fields, ["code", "expires_at"]);
    let code = shared["code"].as_str().unwrap();
    assert!(code.len() == 64 && code.bytes().all(|byte| byte.is_ascii_alphanumeric()), "{code}");

    assert_eq!(expect(open(&vault, &format!(" {code}\n")), 200).await, json!({"value": value}));
    let gone = expect(open(&vault, code), 404).await;
    assert_eq!(gone["error"], "the code is invalid or has already been used");
    let records = records(&vault);
    let find_record =
        |action: &str| records.iter().find(|record| record["action"] == action).unwrap().clone();
    let (created, opened) = (find_record("share.create"), find_record("share.open"));
    assert_eq!(created["actor"], "nothing");
    assert!(
        created["name"].is_string() && created["name"] == opened["name"],
        "both records should have the same accessor"
    );
}

#[tokio::test]
async fn concurrent_opens_have_one_winner() {
    let vault = Vault::start(&[]);
    for _ in 0..5 {
        let code = share(&vault, json!({"value": "v"})).await;
        let responses = join_all((0..8).map(|_| open(&vault, &code).send())).await;
        let mut statuses: Vec<_> =
            responses.into_iter().map(|response| response.unwrap().status().as_u16()).collect();
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 404, 404, 404, 404, 404, 404, 404]);
    }
}

/// Regression test: one link in a team's chat locked out the office.
#[tokio::test]
async fn dead_links_lock_nobody_out_and_no_lockout_blocks_a_link() {
    let vault = Vault::start(&behind_proxy(&[("VAULT_AUTH_MAX_FAILURES", "2")]));
    let used = share(&vault, json!({"value": "v"})).await;
    let valid = share(&vault, json!({"value": "w"})).await;
    let office = |request| from_address(request, "192.0.2.1");
    expect(office(open(&vault, &used)), 200).await;
    for _ in 0..3 {
        expect(office(open(&vault, &used)), 404).await;
        expect(office(open(&vault, &used[1..])), 400).await;
    }
    expect(office(vault.admin(Method::GET, "/v1/tokens")), 200).await;

    for status in [401, 401, 429] {
        expect(office(vault.request(Method::GET, "/v1/tokens").bearer_auth(new_guess())), status).await;
    }
    assert_eq!(expect(office(open(&vault, &valid)), 200).await["value"], "w");
}

#[tokio::test]
async fn share_expires_and_requires_code_in_body() {
    let vault = Vault::start(&[]);
    let brief = share(&vault, json!({"value": "v", "expires_in_secs": 1})).await;
    let lasting = share(&vault, json!({"value": "v", "expires_in_secs": 604_800})).await;
    let path = format!("/v1/shares/open?code={lasting}");
    expect(vault.request(Method::POST, &path).json(&json!({"code": lasting})), 400).await;
    expect(vault.request(Method::GET, "/v1/shares/open"), 405).await;
    for body in [
        json!({"value": ""}),
        json!({"value": "v".repeat(65_537)}),
        json!({"value": "v", "expires_in_secs": 0}),
        json!({"value": "v", "expires_in_secs": 604_801}),
        json!({}),
    ] {
        vault.expect(Method::POST, "/v1/shares", body, 400).await;
    }
    expect(vault.request(Method::POST, "/v1/shares").json(&json!({"value": "v"})), 401).await;
    // Polling would consume the share, so wait for it to expire and try once.
    let started = tokio::time::Instant::now();
    until("the share expires", async || (started.elapsed().as_millis() > 1_100).then_some(())).await;
    expect(open(&vault, &brief), 404).await;
    expect(open(&vault, &lasting), 200).await;
}
