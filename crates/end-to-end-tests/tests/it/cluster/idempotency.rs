//! Writes with an `Idempotency-Key` are applied once, whichever nodes receive them.

use std::process::{Command, Output, Stdio};

use futures::future::join_all;
use hyperion_vault_api::backup::BACKUP_MEDIA_TYPE;
use hyperion_vault_fixtures::executable;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::lagging::Pair;
use crate::vault::{ADMIN, Vault, expect};

const KEY: &str = "idempotency-key";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_attempts_at_all_nodes_get_one_result() {
    let Some(pair) = Pair::start().await else { return };
    let writes = [
        (
            "POST secrets",
            json!({"name": "a", "kind": "automatic", "rotation_interval_secs": 999, "versions_max": 9}),
            201,
        ),
        ("PUT secrets/a", json!({"value": "2", "custom_metadata": {"owner": "ops"}}), 200),
        ("POST secrets/a/rollback", json!({"version": 1}), 200),
        ("POST secrets/a/copy", json!({"to": "b", "history": true}), 200),
        ("POST secrets/b/move", json!({"to": "c"}), 200),
        ("DELETE secrets/c?recoverable=true", Value::Null, 204),
        ("POST secrets/c/undelete", json!({}), 200),
        ("POST secrets/a/rotate", Value::Null, 200),
        ("DELETE secrets/a", Value::Null, 204),
    ];
    for (line, body, status) in writes {
        let attempt = |node| expect(pair.request(node, ADMIN, line, body.clone()).header(KEY, line), status);
        let responses = join_all((1..=3).map(attempt)).await;
        let retry = attempt(pair.follower).await;
        for field in ["name", "version", "value", "custom_metadata"] {
            assert!(
                responses.iter().all(|response| response[field] == retry[field]),
                "{line}: {responses:?}"
            );
        }
    }
    let listed = pair.at_leader("GET secrets", Value::Null).await;
    let [secret] = &listed.as_array().unwrap()[..] else { panic!("{listed}") };
    assert_eq!((&secret["version"], &secret["custom_metadata"]), (&json!(3), &json!({"owner": "ops"})));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_retry_does_not_affect_later_writes() {
    let Some(pair) = Pair::start().await else { return };
    pair.policy("writer", &["create", "update"]).await;
    let ([token, _], [other, _]) = (pair.token("writer", 0).await, pair.token("writer", 0).await);
    let secret = json!({"name": "a", "kind": "manual", "value": "first"});
    let create = |node| pair.request(node, &token, "POST secrets", secret.clone()).header(KEY, "create");
    let update = |node, token: &str, value: &str| {
        pair.request(node, token, "PUT secrets/a", json!({"value": value})).header(KEY, "update")
    };
    expect(create(pair.leader), 201).await;
    pair.stop_replication().await;
    expect(update(pair.leader, &token, "second"), 200).await;
    assert_eq!(expect(update(pair.leader, &other, "third"), 200).await["version"], 3, "keys are per token");
    let responses = pair
        .race([
            (create(pair.follower), 201),
            (update(pair.follower, &token, "second"), 200),
            (update(pair.follower, &token, "a different request"), 400),
            (create(pair.follower).header(KEY, "a second key"), 400),
        ])
        .await;
    assert_eq!((&responses[0]["value"], &responses[1]["version"]), (&json!("first"), &json!(2)));
    assert_eq!(pair.at_leader("GET secrets/a", Value::Null).await["value"], "third");
    pair.policy("writer", &["update"]).await;
    expect(create(pair.follower), 403).await;
}

#[tokio::test]
async fn retry_after_restore_is_a_conflict() {
    let vault = Vault::start(&[]);
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": "a", "kind": "manual", "value": "1"}), 201)
        .await;
    let backup = vault.admin(Method::GET, "/v1/backup").send().await.unwrap().bytes().await.unwrap();
    let update =
        |key: &str| vault.admin(Method::PUT, "/v1/secrets/a").json(&json!({"value": "2"})).header(KEY, key);
    let delete = || vault.admin(Method::DELETE, "/v1/secrets/a").header(KEY, "delete");
    expect(update("before"), 200).await;
    expect(delete(), 204).await;
    let restore = vault.admin(Method::POST, "/v1/restore").header("content-type", BACKUP_MEDIA_TYPE);
    expect(restore.body(backup), 204).await;
    for retry in [update("before"), delete()] {
        assert!(expect(retry, 409).await["error"].as_str().unwrap().contains("a later restore"));
    }
    for _ in 0..2 {
        assert_eq!(expect(update("after"), 200).await["version"], 2);
    }
}

/// Forwards a connection, and closes it instead of delivering the response to a PUT.
async fn lose_put_response(mut client: TcpStream, upstream: String) -> std::io::Result<()> {
    let mut server = TcpStream::connect(upstream).await?;
    let (mut request, mut response, mut is_put) = ([0; 4_096], [0; 4_096], false);
    loop {
        tokio::select! {
            read = client.read(&mut request) => {
                let bytes @ [_, ..] = &request[..read?] else { return Ok(()) };
                is_put |= bytes.starts_with(b"PUT ");
                server.write_all(bytes).await?;
            }
            read = server.read(&mut response) => {
                let (bytes @ [_, ..], false) = (&response[..read?], is_put) else { return Ok(()) };
                client.write_all(bytes).await?;
            }
        }
    }
}

/// Runs `secret put` with a first address that loses the response, and checks that it made exactly one version.
async fn put_with_lost_response(vault: Vault) -> Output {
    vault
        .expect(Method::POST, "/v1/secrets", json!({"name": "a", "kind": "manual", "value": "1"}), 201)
        .await;
    let (proxy, upstream) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), vault.address().to_owned());
    let addresses = format!("http://{},http://{upstream}", proxy.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((client, _)) = proxy.accept().await {
            tokio::spawn(lose_put_response(client, upstream.clone()));
        }
    });
    let file = vault.home().join("value");
    std::fs::write(&file, "2").unwrap();
    let mut command = Command::new(executable::path());
    command.args(["secret", "put", "a", "--value-file"]).arg(file).stdin(Stdio::null());
    command.env_clear().env("VAULT_ADDR", addresses).env("VAULT_TOKEN", ADMIN);
    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    assert_eq!(vault.expect(Method::GET, "/v1/secrets/a", Value::Null, 200).await["version"], 2);
    output
}

#[tokio::test]
async fn cli_retries_write_whose_response_was_lost() {
    let output = put_with_lost_response(Vault::start(&[])).await;
    assert!(output.status.success(), "{output:?}");
}
