//! Read consistency levels and the `X-Vault-Index` header.

use std::time::Duration;

use hyperion_vault_api::client::{Client, ClientConfig};
use hyperion_vault_api::history::Material;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::callers::{create_role, issue_token};
use crate::connection::Connection;
use crate::vault::{Vault, expect};

const INDEX: &str = "x-vault-index";
/// The server's two-second wait, plus a margin for loaded machines.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(4);

/// Starts a server with a secret, a role and a token, and returns the requests that read them.
async fn vault_and_reads() -> (Vault, Vec<(Method, &'static str, Value)>) {
    let vault = Vault::start(&[]);
    let body = json!({"name": "a", "kind": "manual", "value": "v"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    create_role(&vault, "r", &[]).await;
    issue_token(&vault, json!({"name": "t", "role": "r"})).await;
    let reads = vec![
        (Method::GET, "/v1/secrets", Value::Null),
        (Method::GET, "/v1/secrets/a", Value::Null),
        (Method::POST, "/v1/secrets/a/verify", json!({"value": "v"})),
        (Method::POST, "/v1/batch/secrets", json!({"names": ["a"]})),
        (Method::GET, "/v1/versions/a", Value::Null),
        (Method::GET, "/v1/roles", Value::Null),
        (Method::GET, "/v1/roles/r", Value::Null),
        (Method::GET, "/v1/tokens", Value::Null),
    ];
    (vault, reads)
}

fn log_index(response: &reqwest::Response) -> u64 {
    response.headers()[INDEX].to_str().unwrap().parse().unwrap()
}

#[tokio::test]
async fn reads_accept_consistency_parameter() {
    let (vault, reads) = vault_and_reads().await;
    for (method, path, body) in &reads {
        let plain = vault.expect(method.clone(), path, body.clone(), 200).await;
        for consistency in ["local", "linearizable"] {
            let url = format!("{path}?consistency={consistency}");
            assert_eq!(vault.expect(method.clone(), &url, body.clone(), 200).await, plain, "{url}");
        }
        for wrong in
            ["consistency=", "consistency", "consistency=eventual", "consistency=local&consistency=local"]
        {
            vault.expect(method.clone(), &format!("{path}?{wrong}"), body.clone(), 400).await;
        }
        let unknown = vault.expect(method.clone(), &format!("{path}?colour=red"), body.clone(), 400).await;
        let error = unknown["error"].as_str().unwrap();
        assert!(
            error.starts_with("unknown query parameter; expected one of: ") && error.ends_with("consistency"),
            "{error}"
        );
    }
    let page = "/v1/secrets?consistency=linearizable&limit=1&prefix=a";
    assert_eq!(vault.expect(Method::GET, page, Value::Null, 200).await.as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn other_routes_reject_consistency_parameter() {
    let (vault, _) = vault_and_reads().await;
    for (method, path) in [
        (Method::DELETE, "/v1/secrets/a"),
        (Method::POST, "/v1/secrets/a/rotate"),
        (Method::POST, "/v1/secrets"),
        (Method::DELETE, "/v1/tokens/t"),
        (Method::GET, "/v1/admin/lockouts"),
        (Method::GET, "/v1/admin/cluster"),
    ] {
        let url = format!("{path}?consistency=local");
        let refused = vault.expect(method, &url, json!({}), 400).await;
        let error = refused["error"].as_str().unwrap();
        let is_expected_error = error == "this path takes no query parameters"
            || error == "unknown query parameter; expected one of: source"
            || error == "unknown query parameter; expected one of: recoverable, version";
        assert!(is_expected_error, "{url}: {error}");
    }
    let refused = vault.expect(Method::PUT, "/v1/secrets/a?consistency=local", json!({}), 400).await;
    assert_eq!(refused["error"], "unknown query parameter; expected one of: source, apply");
}

#[tokio::test]
async fn request_overrides_default_consistency() {
    let vault = Vault::start(&[("VAULT_READ_CONSISTENCY", "linearizable")]);
    let body = json!({"name": "a", "kind": "manual", "value": "v"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    for path in ["/v1/secrets/a", "/v1/secrets/a?consistency=local"] {
        assert_eq!(expect(vault.request(Method::GET, path), 200).await["value"], "v");
    }
}

#[tokio::test]
async fn responses_include_log_index() {
    let vault = Vault::start(&[]);
    let mut last = 0;
    for change in 1..=5 {
        let body = json!({"name": format!("s{change}"), "kind": "manual", "value": "v"});
        let response = vault.admin(Method::POST, "/v1/secrets").json(&body).send().await.unwrap();
        let index = log_index(&response);
        assert!(index > last, "{index} after {last}");
        last = index;
    }
    for (path, status) in [
        ("/v1/secrets/s1", 200),
        ("/v1/secrets/none", 404),
        ("/v1/tokens", 401),
        ("/nowhere", 404),
        ("/healthz", 200),
    ] {
        let response = vault.request(Method::GET, path).send().await.unwrap();
        assert_eq!(response.status().as_u16(), status);
        assert!(log_index(&response) >= last, "{path}");
    }
}

#[tokio::test]
async fn unreached_index_returns_412() {
    let (vault, _) = vault_and_reads().await;
    let read = || vault.request(Method::GET, "/v1/secrets/a");
    let index = log_index(&read().send().await.unwrap());
    expect(read().header(INDEX, index), 200).await;

    let started = Instant::now();
    let refused = expect(read().header(INDEX, index + 1_000_000), 412).await;
    assert!(started.elapsed() < RESPONSE_TIME_MAX, "{:?}", started.elapsed());
    let error = refused["error"].as_str().unwrap();
    assert!(error.starts_with("this node has only applied the log up to index "), "{error}");
    // Health probes ignore the index.
    let probe = vault.request(Method::GET, "/healthz").header(INDEX, index + 1_000_000).send().await.unwrap();
    assert_eq!(probe.status(), 200);
}

#[tokio::test]
async fn rejects_malformed_index() {
    let (vault, _) = vault_and_reads().await;
    for index in ["", "-1", "+1", "1.5", "soon", "18446744073709551616", "1, 2"] {
        let refused = expect(vault.request(Method::GET, "/v1/secrets/a").header(INDEX, index), 400).await;
        assert_eq!(
            refused["error"], "X-Vault-Index must be a single number from an earlier response",
            "{index}"
        );
    }
    let mut connection = Connection::open(vault.address()).await;
    let twice = connection.exchange("GET", "/v1/secrets/a", &[(INDEX, "1"), (INDEX, "2")], "").await;
    assert_eq!(twice.status, 400);
}

async fn write(vault: &Vault, who: &str, more: u32) {
    for number in 0..=more {
        let name = if number == 0 { "who".to_owned() } else { format!("other/{number}") };
        let body = json!({"name": name, "kind": "manual", "value": who});
        vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    }
}

/// The typed client sends the highest log index that it has seen. It must fail over from a lagging node, and must reset
/// the index if every node is behind, as after a restart on empty disks.
#[tokio::test]
async fn client_handles_lagging_node_and_log_reset() {
    let (mut first, mut second) = (Vault::start(&[]), Vault::start(&[]));
    tokio::join!(write(&first, "first", 20), write(&second, "second", 40));
    let client = Client::new(ClientConfig {
        addresses: [&first, &second].map(|vault| format!("http://{}", vault.address())).to_vec(),
        token: None,
        authorities: None,
        identity: None,
        try_for: Duration::from_secs(10),
    })
    .unwrap();
    let who = async || match client.read_secret("who", None).await.unwrap().material {
        Material::Text(value) => value.expose().to_owned(),
        _ => panic!("not text"),
    };
    assert_eq!(who().await, "first");
    let address = first.address().to_owned();
    first.kill();
    std::fs::remove_dir_all(first.data_dir()).unwrap();
    first.set("VAULT_API_LISTEN", &address);
    first.resume();
    // Drop pooled connections to the killed process.
    first.http = reqwest::Client::new();
    write(&first, "first, restarted", 0).await;
    assert_eq!(who().await, "second");
    second.kill();
    assert_eq!(who().await, "first, restarted");
    let started = Instant::now();
    assert_eq!(who().await, "first, restarted");
    assert!(
        started.elapsed() < Duration::from_millis(1_900),
        "client still waits for the old index: {:?}",
        started.elapsed()
    );
}
