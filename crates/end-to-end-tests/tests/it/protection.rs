//! With default settings, a secret in a project or under a `deny` needs a token, and a write returns no value to a
//! caller who could not read it. Any allowed address used to read them, whatever the rules said.

mod changes;

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::backup::{backup, put, restore_whole};
use crate::callers::{behind_proxy, from_address, issue_token, new_guess, token_with_permissions};
use crate::engines::wait_until;
use crate::terminal::{command, expect_code, run, run_piped};
use crate::vault::{ADMIN, Vault, expect};

const NO_PAY: &str = r#"path "secret/data/pay/*" { capabilities = ["deny"] }"#;

/// `line` is a method and a path below `/v1/`. An empty token is not sent.
fn request(vault: &Vault, token: &str, line: &str, body: &Value) -> RequestBuilder {
    let (method, path) = line.split_once(' ').unwrap();
    let request = vault.request(method.parse().unwrap(), &format!("/v1/{path}"));
    let request = if token.is_empty() { request } else { request.bearer_auth(token) };
    if body.is_null() { request } else { request.json(body) }
}

async fn send(vault: &Vault, token: &str, line: &str, body: Value, status: u16) -> Value {
    expect(request(vault, token, line, &body), status).await
}

/// Tries every route that an address alone can use.
async fn expect_reads(vault: &Vault, token: &str, name: &str, status: u16) {
    for (line, body) in [
        (format!("GET secrets/{name}"), Value::Null),
        (format!("GET secrets/{name}?version=1"), Value::Null),
        (format!("POST secrets/{name}/verify"), json!({"value": "v"})),
        ("POST batch/secrets".to_owned(), json!({"names": ["plain", name]})),
        (format!("GET watch?prefix={name}"), Value::Null),
    ] {
        let response = request(vault, token, &line, &body).send().await.unwrap();
        assert_eq!(response.status().as_u16(), status, "{line} {body}");
    }
}

fn cli(vault: &Vault, line: &str, expected: &str) -> String {
    let output = run(vault, &Vec::from_iter(line.split(' ')));
    expect_code(&output, 0, expected);
    String::from_utf8(output.stderr).unwrap()
}

async fn start(settings: &[(&str, &str)], names: &[&str]) -> Vault {
    let vault = Vault::start(settings);
    for name in ["plain"].iter().chain(names) {
        put(&vault, name, "v").await;
    }
    vault
}

#[tokio::test]
async fn project_needs_a_token_that_may_read() {
    let mut vault = start(&[], &["shopping/list"]).await;
    cli(&vault, "project create shop -e dev,prod", "");
    put(&vault, "shop/loose/key", "v").await;
    let prod = issue_token(&vault, json!({"name": "web", "role": "shop-prod-read"})).await;
    let saved = backup(&vault).await;
    for (token, name, status) in [
        ("", "shop/prod", 401),
        ("", "shop/loose/key", 401),
        ("", "shop/missing", 401),
        (&new_guess(), "shop/prod", 401),
        (&prod, "shop/dev", 403),
        (&prod, "shop/prod", 200),
        (&prod, "shopping/list", 200),
        ("", "shopping/list", 200),
    ] {
        expect_reads(&vault, token, name, status).await;
    }
    let is_listed = async |vault: &Vault, name: &str| {
        let report = send(vault, ADMIN, &format!("GET admin/access?name={name}"), Value::Null, 200).await;
        report.to_string().contains("tokenless")
    };
    assert_eq!([is_listed(&vault, "plain").await, is_listed(&vault, "shop/prod").await], [true, false]);

    cli(&vault, "project rename shop store --yes", "");
    expect_reads(&vault, "", "store/prod", 401).await;
    cli(
        &vault,
        "project delete store --keep-secrets --allow-tokenless-reads --yes",
        "can then read store/dev, store/loose/key, store/prod",
    );
    expect_reads(&vault, "", "store/prod", 200).await;
    restore_whole(&vault, &saved).await;
    expect_reads(&vault, "", "shop/prod", 401).await;

    for (mode, project, plain) in [("none", 200, 200), ("protected", 401, 200), ("token", 401, 401)] {
        vault.terminate();
        vault.set("VAULT_READ_AUTH", mode);
        vault.resume();
        wait_until("the node is ready", async || {
            vault.request(Method::GET, "/readyz").send().await.unwrap().status().is_success()
        })
        .await;
        expect_reads(&vault, "", "shop/prod", project).await;
        expect_reads(&vault, "", "plain", plain).await;
    }
}

/// Regression test: the environments of a deleted project came back readable without a token.
#[tokio::test]
async fn environment_is_undeleted_only_into_a_project() {
    let vault = start(&[], &[]).await;
    cli(&vault, "project create shop -e prod", "");
    put(&vault, "shop/loose/key", "v").await;
    put(&vault, "shop/earlier", "v").await;
    cli(&vault, "secret delete shop/earlier --yes", "");
    cli(&vault, "project delete shop --yes", "");
    for (line, body) in [
        ("POST secrets/shop/prod/undelete", json!({})),
        ("POST secrets/shop/loose/key/undelete", json!({})),
        ("POST secrets/shop/earlier/undelete", json!({})),
        ("POST secret/undelete/shop/prod", json!({"versions": [1]})),
    ] {
        let refused = send(&vault, ADMIN, line, body, 400).await;
        assert!(refused.to_string().contains("first make its folder a project"), "{refused}");
    }
    cli(&vault, "secret undelete shop/earlier --allow-tokenless-reads", "");
    send(&vault, "", "GET secrets/shop/earlier", Value::Null, 200).await;
    cli(&vault, "project create shop", "");
    cli(&vault, "secret undelete shop/prod", "");
    expect_reads(&vault, "", "shop/prod", 401).await;
}

#[tokio::test]
async fn deny_protects_until_it_is_deleted_and_ends_a_watch() {
    let vault = start(&[], &["pay/card"]).await;
    let everything = json!({"policy": r#"path "secret/*" { capabilities = ["deny"] }"#});
    send(&vault, ADMIN, "PUT sys/policies/acl/nothing", everything, 204).await;
    expect_reads(&vault, "", "pay/card", 200).await;
    let watch = request(&vault, "", "GET watch?prefix=pay/card", &Value::Null).send().await.unwrap();

    send(&vault, ADMIN, "PUT sys/policies/acl/no-pay", json!({"policy": NO_PAY}), 204).await;
    expect_reads(&vault, "", "pay/card", 401).await;
    expect_reads(&vault, ADMIN, "pay/card", 200).await;
    expect_reads(&vault, "", "plain", 200).await;
    send(&vault, ADMIN, "PUT secrets/pay/card", json!({"value": "w"}), 200).await;
    assert!(!watch.text().await.unwrap().contains("pay/card"));

    cli(&vault, "policy delete no-pay --yes", "every allowed address can then read pay/card without a token");
    send(&vault, "", "GET secrets/pay/card", Value::Null, 200).await;
}

#[tokio::test]
async fn only_guessed_tokens_count_towards_a_lockout() {
    let vault = start(&[("VAULT_AUTH_MAX_FAILURES", "2")], &["pay/card"]).await;
    send(&vault, ADMIN, "PUT sys/policies/acl/no-pay", json!({"policy": NO_PAY}), 204).await;
    let reader = token_with_permissions(&vault, "reader", &[("read", "pay/*")]).await;
    expect_reads(&vault, "", "pay/card", 401).await;
    for (token, status) in
        [(new_guess(), 401), (new_guess(), 401), (new_guess(), 429), (ADMIN.to_owned(), 429), (reader, 200)]
    {
        send(&vault, &token, "GET secrets/pay/card", Value::Null, status).await;
    }
    send(&vault, "", "GET secrets/plain", Value::Null, 200).await;
}

#[tokio::test]
async fn plans_name_the_addresses_that_read_without_a_token() {
    let vault = start(&[("VAULT_TRUST_PROXY", "true")], &["pay/card"]).await;
    for (address, token, name) in
        [("127.0.0.7", "", "pay/card"), ("127.0.0.8", ADMIN, "pay/card"), ("127.0.0.9", "", "plain")]
    {
        let read = request(&vault, token, &format!("GET secrets/{name}"), &Value::Null);
        expect(from_address(read, address), 200).await;
    }
    cli(&vault, "project create shop -e prod", "");
    let policy = run_piped(&vault, &["policy", "create", "no-pay", "--dry-run"], NO_PAY);
    for plan in [
        String::from_utf8(policy.stderr).unwrap(),
        cli(&vault, "project create pay --dry-run", ""),
        cli(&vault, "secret mv pay/card shop/card --dry-run", ""),
    ] {
        assert!(plan.contains("127.0.0.7 read pay/card without a token"), "{plan}");
        assert!(!plan.contains("127.0.0.8") && !plan.contains("127.0.0.9"), "{plan}");
    }
    cli(
        &vault,
        "secret cp shop/prod demo --dry-run --allow-tokenless-reads",
        "can then read demo without a token",
    );
    expect_reads(&vault, "", "pay/card", 200).await;
    expect_code(&run_piped(&vault, &["policy", "create", "no-pay"], NO_PAY), 0, "127.0.0.7 read pay/card");
    expect_reads(&vault, "", "pay/card", 401).await;
}

#[tokio::test]
async fn writes_return_the_value_only_to_a_caller_who_could_read_it() {
    let vault = start(&behind_proxy(&[("VAULT_ALLOWED_IPS", "10.1.0.0/16")]), &[]).await;
    cli(&vault, "project create shop -e prod", "");
    let writer = token_with_permissions(&vault, "writer", &[("create", "*"), ("rotate", "*")]).await;
    let (inside, outside) = ("10.1.0.1", "10.2.0.1");
    for (name, token, address, is_shown) in [
        ("shop/a", writer.as_str(), inside, false),
        ("shop/b", ADMIN, inside, true),
        ("shop/c", ADMIN, outside, false),
        ("open/a", &writer, inside, true),
        ("open/b", &writer, outside, false),
    ] {
        let new =
            json!({"name": name, "kind": "automatic", "username": "app", "rotation_interval_secs": 86_400});
        let rotate = format!("POST secrets/{name}/rotate");
        for (line, body, status, version) in [("POST secrets", new, 201, 1), (&rotate, Value::Null, 200, 2)] {
            // The second attempt is answered from the receipt.
            for _ in 0..2 {
                let write = request(&vault, token, line, &body)
                    .header("Idempotency-Key", format!("{name}-{version}"));
                let answer = expect(from_address(write, address), status).await;
                assert_eq!((&answer["name"], &answer["version"]), (&json!(name), &json!(version)));
                let fields = ["username", "password"].map(|field| answer.get(field).is_some());
                assert_eq!(fields, [is_shown; 2], "{line} for {name}");
            }
        }
    }
    let log = std::fs::read_to_string(vault.audit_path()).unwrap();
    let rotations = log.lines().filter(|line| line.contains("secret.rotate"));
    let undisclosed = Vec::from_iter(rotations.map(|line| line.contains("undisclosed")));
    assert_eq!(undisclosed, [true, false, true, false, true].map(|one| [one; 2]).concat());

    for line in ["secret rotate shop/a", "secret put shop/d --kind automatic --rotate-every 1d"] {
        let output = command(&vault, &Vec::from_iter(line.split(' '))).env("VAULT_TOKEN", &writer).output();
        expect_code(&output.unwrap(), 0, "");
    }
    for words in [&["secret", "put", "shop/text"][..], &["secret", "put", "shop/bytes", "--binary"]] {
        expect_code(&run_piped(&vault, words, "v"), 0, "");
    }
}
