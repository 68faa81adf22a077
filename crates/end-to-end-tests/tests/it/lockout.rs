//! Lockout of client addresses after repeated authentication failures.

mod scopes;

use std::time::Duration;

use reqwest::header::RETRY_AFTER;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::backup::{backup, restore};
use crate::callers::{
    behind_proxy, from_address, issue_token, new_guess, revoke_token, token_with_permissions,
};
use crate::vault::{Vault, expect};

/// An allowlisted address.
const READER: &str = "10.0.0.7";
const OTHER_READER: &str = "10.0.0.8";
/// An address outside the allowlist.
const OUTSIDER: &str = "198.51.100.7";

async fn vault(settings: &[(&str, &str)]) -> Vault {
    let vault = Vault::start(&behind_proxy(settings));
    let body = json!({"name": "a", "kind": "manual", "value": "v"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    vault
}

/// Reads a secret without a token.
async fn read(vault: &Vault, address: &str, status: u16) -> Value {
    expect(from_address(vault.request(Method::GET, "/v1/secrets/a"), address), status).await
}

/// Causes one authentication failure with an unknown token.
async fn fail(vault: &Vault, address: &str) {
    list(vault, address, &new_guess(), 401).await;
}

async fn list(vault: &Vault, address: &str, token: &str, status: u16) -> Value {
    let request = from_address(vault.request(Method::GET, "/v1/secrets"), address);
    expect(request.header("authorization", format!("Bearer {token}").into_bytes()), status).await
}

/// Builds a request that gets 429 while the whole address is locked out, and otherwise 404.
fn probe(vault: &Vault, address: &str) -> RequestBuilder {
    from_address(vault.request(Method::GET, "/no/such/path"), address)
}

/// Asserts a 429 response and returns its `Retry-After` value in seconds.
async fn expect_lockout(request: RequestBuilder) -> u64 {
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), 429);
    let wait = response.headers()[RETRY_AFTER].to_str().unwrap().parse().unwrap();
    let body: Value = response.json().await.unwrap();
    assert!(body["error"].as_str().unwrap().contains("too many"), "{body}");
    wait
}

/// An agent keeps sending the token of the server that it used before a migration.
#[tokio::test]
async fn a_repeated_token_is_one_guess() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "2")]).await;
    for _ in 0..3 {
        list(&vault, READER, "s.of-the-old-server", 401).await;
        let read = from_address(vault.request(Method::GET, "/v1/secret/data/a"), READER);
        let refused = expect(read.header("x-vault-token", "s.of-the-old-server"), 403).await;
        assert_eq!(refused["errors"], json!(["permission denied", "invalid token"]));
    }
    expect(probe(&vault, READER), 404).await;
    fail(&vault, READER).await;
    expect_lockout(probe(&vault, READER)).await;
}

/// Missing, placeholder or expired tokens must not lock out every client that shares the address.
#[tokio::test]
async fn counts_only_possible_guesses() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "2")]).await;
    let brief = issue_token(&vault, json!({"name": "brief", "role": "admin", "expires_in_secs": 1})).await;
    let revoked = token_with_permissions(&vault, "revoked", &[("*", "*")]).await;
    let replaced = token_with_permissions(&vault, "replaced", &[("*", "*")]).await;
    revoke_token(&vault, "revoked").await;
    revoke_token(&vault, "replaced").await;
    issue_token(&vault, json!({"name": "replaced", "role": "replaced"})).await;
    let creator = token_with_permissions(&vault, "creator", &[("create", "*")]).await;
    let from = |method: Method, path: &str| from_address(vault.request(method, path), READER);
    for _ in 0..3 {
        expect(from(Method::GET, "/v1/secrets"), 401).await;
        for token in [&revoked, &replaced, "hvt_…", "two words"] {
            list(&vault, READER, token, 401).await;
        }
        expect(from(Method::DELETE, "/v1/secrets/a").bearer_auth(&creator), 403).await;
        expect(from(Method::GET, "/v1/roles").bearer_auth(&creator), 403).await;
        expect(from(Method::GET, "/v1/secrets/unknown"), 404).await;
        expect(from(Method::GET, "/v1/nowhere"), 404).await;
        expect(from(Method::POST, "/v1/batch/secrets").body("{}"), 415).await;
        // A valid token is not a guess, even from a denied address.
        let read = from_address(vault.request(Method::GET, "/v1/secrets/a"), OUTSIDER);
        expect(read.bearer_auth(&creator), 403).await;
        expect(from_address(vault.request(Method::GET, "/metrics"), OUTSIDER), 403).await;
    }
    let expired = || from(Method::GET, "/v1/secrets").bearer_auth(&brief).send();
    while expired().await.unwrap().status() != 401 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for _ in 0..3 {
        assert_eq!(expired().await.unwrap().status(), 401);
    }
    expect(probe(&vault, READER), 404).await;
    expect(probe(&vault, OUTSIDER), 404).await;

    fail(&vault, READER).await;
    fail(&vault, READER).await;
    expect(probe(&vault, READER), 429).await;
    expect(probe(&vault, OTHER_READER), 404).await;
}

#[tokio::test]
async fn a_token_that_a_restore_removed_is_no_guess() {
    let mut vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "1")]).await;
    let file = backup(&vault).await;
    let lost = issue_token(&vault, json!({"name": "lost", "role": "admin"})).await;
    let revoked = issue_token(&vault, json!({"name": "revoked", "role": "admin"})).await;
    revoke_token(&vault, "revoked").await;
    assert_eq!(restore(&vault, "", file).await.status(), 204);
    vault.terminate();
    vault.resume();
    list(&vault, READER, &lost, 401).await;
    list(&vault, READER, &revoked, 401).await;
    expect(probe(&vault, READER), 404).await;
    list(&vault, READER, &format!("hvt_{}", "A".repeat(43)), 401).await;
    expect_lockout(probe(&vault, READER)).await;
}

/// Legitimate clients may share an address with an attacker.
#[tokio::test]
async fn lockout_allows_requests_that_cannot_be_guesses() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "5")]).await;
    let issued = issue_token(&vault, json!({"name": "issued", "role": "admin"})).await;
    for _ in 0..5 {
        fail(&vault, READER).await;
    }
    let from = |method: Method, path: &str| from_address(vault.request(method, path), READER);
    assert_eq!(read(&vault, READER, 200).await["value"], "v");
    expect(from(Method::POST, "/v1/batch/secrets").json(&json!({"names": ["a"]})), 200).await;
    for probe in ["/healthz", "/readyz", "/servingz"] {
        expect(from(Method::GET, probe), 200).await;
    }
    list(&vault, READER, &issued, 200).await;
    expect(from(Method::GET, "/no/such/path").bearer_auth(&issued), 404).await;

    for (method, path) in [
        (Method::GET, "/v1/secrets"),
        (Method::POST, "/v1/secrets"),
        (Method::DELETE, "/v1/admin/lockouts/10.0.0.7"),
        (Method::GET, "/metrics"),
        (Method::PATCH, "/v1/secrets"),
        (Method::GET, "/no/such/path"),
    ] {
        // The bootstrap token is blocked too, because it may be guessable.
        for request in [from(method.clone(), path), from_address(vault.admin(method.clone(), path), READER)] {
            let wait = expect_lockout(request).await;
            assert!((890..=900).contains(&wait), "{wait}");
        }
    }
    expect_lockout(from(Method::GET, "/v1/secrets").bearer_auth("hvt_a-guess")).await;
    expect_lockout(probe(&vault, READER)).await;
    expect(probe(&vault, OTHER_READER), 404).await;
}

#[tokio::test]
async fn locked_address_reads_with_valid_token() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "1"), ("VAULT_READ_AUTH", "token")]).await;
    let reader = token_with_permissions(&vault, "reader", &[("read", "*")]).await;
    fail(&vault, READER).await;
    read(&vault, READER, 429).await;
    let request = from_address(vault.request(Method::GET, "/v1/secrets/a"), READER);
    expect(request.bearer_auth(&reader), 200).await;
}

/// Regression test: wrong keys that strangers presented to a gateway locked out the right one.
#[tokio::test]
async fn verify_by_a_reader_is_neither_counted_nor_blocked() {
    for read_auth in ["token", "protected"] {
        let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "2"), ("VAULT_READ_AUTH", read_auth)]).await;
        let gateway = token_with_permissions(&vault, "gateway", &[("read", "a")]).await;
        let check = |value: &str| {
            let request = from_address(vault.request(Method::POST, "/v1/secrets/a/verify"), READER);
            let request = if read_auth == "token" { request.bearer_auth(&gateway) } else { request };
            request.json(&json!({"value": value}))
        };
        for wrong in ["x", "y", "z"] {
            assert_eq!(expect(check(wrong), 200).await["valid"], false);
        }
        expect(probe(&vault, READER), 404).await;
        fail(&vault, READER).await;
        fail(&vault, READER).await;
        expect_lockout(probe(&vault, READER)).await;
        assert_eq!(expect(check("v"), 200).await["valid"], true);
    }
}

#[tokio::test]
async fn counts_reads_from_denied_address() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "5")]).await;
    for _ in 0..5 {
        read(&vault, OUTSIDER, 403).await;
    }
    read(&vault, OUTSIDER, 429).await;
    read(&vault, "198.51.100.8", 403).await;
}

#[tokio::test]
async fn admin_lists_and_lifts_lockouts() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "5")]).await;
    for _ in 0..5 {
        fail(&vault, READER).await;
    }
    expect(probe(&vault, READER), 429).await;
    let list = vault.expect(Method::GET, "/v1/admin/lockouts", Value::Null, 200).await;
    assert_eq!(list.as_array().unwrap().len(), 1, "{list}");
    assert_eq!(list[0]["address"], format!("{READER}/32"));
    let until = hyperion_vault_api::time::parse_rfc3339(list[0]["locked_until"].as_str().unwrap());
    assert!(until.is_ok(), "{list}");

    let lift = format!("/v1/admin/lockouts/{READER}");
    vault.expect(Method::DELETE, &lift, Value::Null, 204).await;
    expect(probe(&vault, READER), 404).await;
    vault.expect(Method::DELETE, &lift, Value::Null, 404).await;
    vault.expect(Method::DELETE, "/v1/admin/lockouts/nobody", Value::Null, 400).await;
    // Lifting a lockout resets the failure count.
    for _ in 0..4 {
        fail(&vault, READER).await;
    }
    expect(probe(&vault, READER), 404).await;
}

#[tokio::test]
async fn groups_ipv6_clients_by_64_bit_prefix() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "5")]).await;
    for host in 1..=5 {
        fail(&vault, &format!("2001:db8:1:2:{host}::{host}")).await;
    }
    read(&vault, "2001:db8:1:2:ffff::9", 429).await;
    read(&vault, "2001:db8:1:3::1", 403).await;
    let list = vault.expect(Method::GET, "/v1/admin/lockouts", Value::Null, 200).await;
    assert_eq!(list[0]["address"], "2001:db8:1:2::/64");
    vault.expect(Method::DELETE, "/v1/admin/lockouts/2001:db8:1:2::%2F64", Value::Null, 204).await;
    read(&vault, "2001:db8:1:2::1", 403).await;
}

#[tokio::test]
async fn treats_mapped_address_as_ipv4() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "2")]).await;
    fail(&vault, &format!("::ffff:{READER}")).await;
    fail(&vault, READER).await;
    expect(probe(&vault, &format!("::ffff:{READER}")), 429).await;
    expect(probe(&vault, READER), 429).await;
    expect(probe(&vault, &format!("::ffff:{OTHER_READER}")), 404).await;
}

#[tokio::test]
async fn failures_and_lockouts_expire() {
    let settings =
        [("VAULT_AUTH_MAX_FAILURES", "2"), ("VAULT_AUTH_WINDOW_SECS", "1"), ("VAULT_AUTH_LOCKOUT_SECS", "1")];
    let vault = vault(&settings).await;
    for _ in 0..2 {
        fail(&vault, READER).await;
        tokio::time::sleep(Duration::from_millis(1_050)).await;
    }
    expect(probe(&vault, READER), 404).await;
    // Two failures within the one-second window.
    fail(&vault, OTHER_READER).await;
    fail(&vault, OTHER_READER).await;
    assert_eq!(expect_lockout(probe(&vault, OTHER_READER)).await, 1);
    tokio::time::sleep(Duration::from_millis(1_050)).await;
    expect(probe(&vault, OTHER_READER), 404).await;
}

#[tokio::test]
async fn malformed_header_does_not_lock_out_proxy() {
    let vault = vault(&[("VAULT_AUTH_MAX_FAILURES", "2")]).await;
    for _ in 0..4 {
        read(&vault, "unknown", 403).await;
    }
    vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
}
