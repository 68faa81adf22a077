//! Greedy and slow clients are held to their share of the request memory. Each test waits 5 s for its refusals.

use std::time::Duration;

use futures::future::join_all;
use reqwest::{Body, Client, Method, RequestBuilder, Response};
use serde_json::json;

use super::{create, metric};
use crate::connection::Connection;
use crate::vault::{ADMIN, Vault, expect};

const MIB: usize = 1 << 20;

/// Returns a server with a small and a large secret, and the token of a well-behaved client.
async fn start(limit_bytes: usize) -> (Vault, String) {
    let vault = Vault::start(&[("VAULT_MEMORY_LIMIT_BYTES", &limit_bytes.to_string())]);
    for (name, bytes) in [("small", 1), ("large", MIB)] {
        create(&vault, json!({"name": name, "kind": "manual", "value": "x".repeat(bytes)}), 201).await;
    }
    let token = create_token(&vault).await;
    (vault, token)
}

/// Tokens that one admin creates belong to different clients.
async fn create_token(vault: &Vault) -> String {
    let created =
        vault.expect(Method::POST, "/v1/auth/token/create", json!({"policies": ["root"]}), 200).await;
    created["auth"]["client_token"].as_str().unwrap().to_owned()
}

async fn wait_for(vault: &Vault, name: &str, is_reached: impl Fn(usize) -> bool) {
    let reached = async {
        while !is_reached(metric(vault, name).await) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), reached).await.expect(name);
}

async fn expect_others_are_served(vault: &Vault, token: &str, greedy: &str) {
    expect(vault.request(Method::GET, "/v1/secrets/large").bearer_auth(token), 200).await;
    // Even the greedy client's own small requests are served.
    for token in [token, greedy] {
        for path in ["/v1/secrets/small", "/v1/secret/data/small", "/v1/secrets"] {
            expect(vault.request(Method::GET, path).bearer_auth(token), 200).await;
        }
        let write = vault.request(Method::PUT, "/v1/secrets/small").json(&json!({"value": "y"}));
        expect(write.bearer_auth(token), 200).await;
    }
}

fn is_refusal(response: &Response) -> bool {
    response.status() == 503 && response.headers().contains_key("retry-after")
}

#[tokio::test]
async fn unread_batches_stay_within_half_of_the_limit() {
    let (vault, token) = start(1_024 * MIB).await;
    let greedy = create_token(&vault).await;
    let batch = |_| {
        vault
            .request(Method::POST, "/v1/batch/secrets")
            .bearer_auth(&greedy)
            .json(&json!({"names": vec!["large"; 32]}))
    };
    let others = async {
        wait_for(&vault, "request_memory_waiting", |waiting| waiting > 0).await;
        expect_others_are_served(&vault, &token, &greedy).await;
    };
    let (responses, ()) = tokio::join!(join_all((0..32).map(batch).map(RequestBuilder::send)), others);
    let (refused, unread): (Vec<_>, Vec<_>) = responses.into_iter().map(Result::unwrap).partition(is_refusal);
    assert_eq!((refused.len(), unread[0].status().as_u16()), (31, 200));
    assert!(metric(&vault, "request_memory_bytes").await > 32 * MIB);
    assert_eq!(metric(&vault, "request_memory_refusals_total").await, 31);

    let status = std::fs::read_to_string(format!("/proc/{}/status", vault.pid())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    assert!(peak.trim_end_matches("kB").trim().parse::<usize>().unwrap() < 512 * 1_024, "{peak}");
    drop(unread);
    wait_for(&vault, "request_memory_bytes", |bytes| bytes == 0).await;
}

#[tokio::test]
async fn stalled_uploads_use_up_their_clients_share_in_every_frontend() {
    let (vault, token) = start(128 * MIB).await;
    let head = format!(
        "PUT /v1/secrets/large HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {ADMIN}\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n",
        2 * MIB
    );
    let mut stalled = [Connection::open(vault.address()).await, Connection::open(vault.address()).await];
    for connection in &mut stalled {
        connection.finish(&head).await;
    }
    wait_for(&vault, "request_memory_bytes", |bytes| bytes >= 8 * MIB).await;

    let (origin, body) = (format!("http://{}", vault.address()), " ".repeat(100_000));
    let chunked = Body::wrap_stream(futures::stream::iter([std::io::Result::Ok(body.clone())]));
    let http2 = Client::builder().http2_prior_knowledge().build().unwrap();
    let form = vault.request(Method::POST, "/ui/sign-in").header("origin", &origin);
    let requests = [
        vault.admin(Method::GET, "/v1/secrets/large"),
        vault.admin(Method::GET, "/v1/secret/data/large"),
        vault.admin(Method::POST, "/v1/secrets/large/copy").json(&json!({"to": "copy"})),
        vault.admin(Method::POST, "/v1/secret/data/new").body(chunked),
        http2.post(format!("{origin}/v1/secret/data/new")).bearer_auth(ADMIN).body(body.clone()),
        form.header("content-type", "application/x-www-form-urlencoded").body(body),
    ];
    let sent = join_all(requests.map(RequestBuilder::send));
    let (responses, ()) = tokio::join!(sent, expect_others_are_served(&vault, &token, ADMIN));
    for response in responses {
        assert!(response.as_ref().is_ok_and(is_refusal), "{response:?}");
    }
    drop(stalled);
    expect(vault.admin(Method::GET, "/v1/secrets/large"), 200).await;
}
