//! `GET /v1/watch` on one node.

mod access;
pub(crate) mod stream;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Duration, Instant, sleep};

use self::stream::Stream;
use crate::backup::{backup, restore};
use crate::vault::{Vault, expect};

pub(crate) async fn put(vault: &Vault, name: &str) {
    vault.expect(Method::POST, &format!("/v1/secret/data/{name}"), json!({"data": {"a": "b"}}), 200).await;
}

async fn open(vault: &Vault, query: &str) -> Stream {
    Stream::open(vault.admin(Method::GET, &format!("/v1/watch?{query}"))).await
}

async fn refusal(vault: &Vault, query: &str, status: u16) -> String {
    let request = vault.admin(Method::GET, &format!("/v1/watch?{query}")).timeout(Duration::from_secs(10));
    expect(request, status).await["error"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn streams_changes_and_resumes_after_restart() {
    let mut vault = Vault::start(&[]);
    put(&vault, "app/earlier").await;
    let mut stream = open(&vault, "prefix=app/&prefix=db").await;
    let automatic = json!({"name": "app/key", "kind": "automatic", "rotation_interval_secs": 3600});
    vault.expect(Method::POST, "/v1/secrets", automatic, 201).await;
    let first = stream.line().await.unwrap();
    let mut fields: Vec<_> = first.as_object().unwrap().keys().collect();
    fields.sort();
    assert_eq!(fields, ["cursor", "event", "name", "time", "version"]);
    put(&vault, "other").await;
    vault.expect(Method::POST, "/v1/secrets/app/key/rotate", Value::Null, 200).await;
    vault.expect(Method::POST, "/v1/secrets/app/key/move", json!({"to": "db"}), 200).await;
    assert_eq!(stream.events(2).await, ["rotated app/key 2", "created db 2"]);
    let within_move = stream.cursor.clone();

    assert_eq!(vault.terminate().code(), Some(0));
    assert!(!vault.log().contains("drain timeout"), "{}", vault.log());
    assert_eq!(stream.rest().await, ["deleted app/key 2"]);
    vault.resume();
    put(&vault, "app/earlier").await;
    let mut resumed = open(&vault, &format!("after={within_move}")).await;
    assert_eq!(resumed.events(2).await, ["deleted app/key 2", "updated app/earlier 2"]);

    let request = vault.admin(Method::GET, &format!("/v1/watch?after={}", resumed.cursor));
    let request = request.header("accept", "text/event-stream").header("last-event-id", &within_move);
    let mut events = Stream::from(request.send().await.unwrap(), "text/event-stream");
    let start =
        [format!("id: {within_move}"), format!(r#"data: {{"cursor":"{within_move}"}}"#), String::new()];
    for expected in start.into_iter().chain([format!("id: {}", stream.cursor)]) {
        assert_eq!(events.text().await.unwrap(), expected);
    }
    assert!(events.text().await.unwrap().contains(r#""event":"deleted""#));
}

#[tokio::test]
async fn refuses_cursors_that_would_miss_changes() {
    let vault = Vault::start(&[("VAULT_WATCH_KEEP", "8")]);
    let mut quiet = open(&vault, "prefix=quiet/").await;
    let oldest = quiet.cursor.clone();
    for _ in 0..12 {
        put(&vault, "busy").await;
        sleep(Duration::from_millis(20)).await;
    }
    let (query, started) = (format!("after={oldest}"), Instant::now());
    while vault.admin(Method::GET, &format!("/v1/watch?{query}")).send().await.unwrap().status() == 200 {
        assert!(started.elapsed() < Duration::from_secs(20), "the setting has no effect");
        sleep(Duration::from_millis(100)).await;
    }
    assert!(refusal(&vault, &query, 410).await.contains("VAULT_WATCH_KEEP"));
    assert!(quiet.line().await.unwrap()["event"].is_null() && quiet.cursor != oldest);

    let file = backup(&vault).await;
    // Only a full restore takes version numbers back.
    for (scope, event) in [("", "updated busy 13"), ("?prefix=busy", "updated busy 14")] {
        let mut before = open(&vault, "").await;
        assert_eq!(restore(&vault, scope, file.clone()).await.status(), 204);
        assert_eq!(before.rest().await, [""; 0]);
        assert!(refusal(&vault, &format!("after={}", before.cursor), 410).await.contains("restore"));
        let mut after = open(&vault, "").await;
        put(&vault, "busy").await;
        assert_eq!(after.events(1).await, [event]);
    }

    let cursor = open(&vault, "").await.cursor;
    let future = format!("{}{}", &cursor[..16], "f".repeat(24));
    assert!(refusal(&vault, &format!("after={future}"), 410).await.contains("does not have"));
    assert!(refusal(&Vault::start(&[]), &format!("after={cursor}"), 410).await.contains("lineage"));
    for (query, cause) in [
        ("after=7".to_owned(), "invalid cursor"),
        ("name=a".to_owned(), "expected one of: prefix, after"),
        ("prefix=a&".repeat(101), "at most 100 prefixes"),
        (format!("prefix={}", "a".repeat(513)), "at most 512 bytes"),
    ] {
        assert!(refusal(&vault, &query, 400).await.contains(cause), "{query}");
    }
}
