//! Notifications through the CLI, the API and the web UI, to real receivers. The tests of `app` cover their timing.

use std::fs::File;
use std::process::{Command, Output};
use std::time::Duration;

use hyperion_vault_fixtures::tools;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::webhook::{Receiver, URL_CREDENTIAL};
use reqwest::Method;
use serde_json::{Value, json};

use crate::agreement::caller::Caller;
use crate::backup::{backup, put, restore};
use crate::callers::issue_token;
use crate::engines::{send, token_with};
use crate::terminal::{command, run};
use crate::vault::{ADMIN, Vault, expect};

const VERIFY: &str = "import json, sys
from standardwebhooks import Webhook
key, requests = json.load(open(sys.argv[1]))
for body, headers in requests:
    Webhook(key).verify(body, headers)";

fn add(vault: &Vault, receiver: &Receiver, words: &[&str]) -> Output {
    let url = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&url, receiver.url() + "\n").unwrap();
    command(vault, &[&["notify", "add"], words].concat()).stdin(File::open(&url).unwrap()).output().unwrap()
}

fn printed(output: &Output) -> String {
    String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap()
}

/// Waits for this many changes, and returns each as its kind, path and author.
pub(crate) async fn changes(receiver: &Receiver, count: usize) -> Vec<String> {
    until("the changes arrive", async || {
        let events = receiver.events("secrets.changed");
        let changes = events.iter().flat_map(|event| event["changes"].as_array().unwrap());
        let line = |change: &Value| {
            ["change", "path", "author"].map(|key| change[key].as_str().unwrap_or("-")).join(" ")
        };
        Some(changes.map(line).collect::<Vec<_>>()).filter(|lines| lines.len() >= count)
    })
    .await
}

#[tokio::test]
async fn the_standardwebhooks_package_verifies_the_signatures() {
    let python = tools::installed("standardwebhooks").join("bin/python");
    let vault = Vault::start(&[]);
    let receiver = Receiver::start();
    let old_key = add(&vault, &receiver, &["hook", "--changes", "/"]).stdout;
    assert!(printed(&add(&vault, &receiver, &["hook"])).contains("exists"));
    let key = add(&vault, &receiver, &["hook", "--changes", "/", "--replace"]).stdout;
    put(&vault, "größe", "v").await;
    assert!(run(&vault, &["notify", "test", "hook"]).status.success());
    changes(&receiver, 1).await;
    let requests: Vec<_> =
        receiver.requests().into_iter().map(|request| (request.body, request.headers)).collect();
    let verify = |key: &[u8]| {
        let file = vault.home().join("requests.json");
        std::fs::write(&file, json!([String::from_utf8_lossy(key).trim(), requests]).to_string()).unwrap();
        Command::new(&python).args(["-X", "utf8", "-c", VERIFY]).arg(file).output().unwrap()
    };
    let verified = verify(&key);
    assert!(verified.status.success(), "{}", printed(&verified));
    assert!(printed(&verify(&old_key)).contains("No matching signature"));
}

#[tokio::test]
async fn every_kind_of_change_names_its_author_and_no_value() {
    let vault = Vault::start(&[]);
    let receiver = Receiver::start();
    send(&vault, ADMIN, "POST sys/mounts/old", json!({"type": "kv"}), 204).await;
    add(&vault, &receiver, &["hook", "--changes", "/"]);
    let token = issue_token(&vault, json!({"name": "deploy", "role": "admin"})).await;
    let value = "the value itself";
    let automatic =
        json!({"name": "a", "kind": "automatic", "value": value, "rotation_interval_secs": 86_400});
    let steps = [
        ("POST secrets", automatic, 201, "created /secret/a"),
        ("POST secrets/a/rotate", Value::Null, 200, "rotated /secret/a"),
        (
            "PUT secrets/a",
            json!({"description": "d", "custom_metadata": {"a": "b"}}),
            200,
            "metadata /secret/a,metadata /secret/a",
        ),
        ("POST secrets/a/copy", json!({"to": "b"}), 200, "created /secret/b"),
        ("DELETE secrets/a?recoverable=true", Value::Null, 204, "deleted /secret/a"),
        ("POST secrets/a/undelete", json!({}), 200, "undeleted /secret/a"),
        ("DELETE secret/metadata/b", Value::Null, 204, "deleted /secret/b"),
        ("POST secret/data/c", json!({"data": {"k": value}}), 200, "created /secret/c"),
        ("POST secret/data/c", json!({"data": {"l": value}}), 200, "updated /secret/c"),
        ("POST secret/destroy/c", json!({"versions": [2]}), 204, "deleted /secret/c"),
        ("POST old/d", json!({"k": value}), 204, "created /old/d"),
        ("DELETE old/d", Value::Null, 204, "deleted /old/d"),
    ];
    let mut expected = Vec::new();
    for (line, body, status, changes) in steps {
        let (method, path) = line.split_once(' ').unwrap();
        let request = vault.request(method.parse().unwrap(), &format!("/v1/{path}")).bearer_auth(&token);
        expect(if body.is_null() { request } else { request.json(&body) }, status).await;
        expected.extend(changes.split(',').map(|change| format!("{change} deploy")));
    }
    assert_eq!(changes(&receiver, expected.len()).await, expected);
    assert!(receiver.requests().iter().all(|request| !request.body.contains(value)));
}

#[tokio::test]
async fn a_url_is_never_shown_stored_in_clear_or_redirected() {
    let vault = Vault::start(&[]);
    let receiver = Receiver::start();
    receiver.respond_with(307);
    let url = receiver.url();
    let mut shown =
        printed(&add(&vault, &receiver, &["chat", "--format", "slack", "--changes", "/", "--delay", "0s"]));
    put(&vault, "a", "v").await;
    let list = || printed(&run(&vault, &["notify", "list"]));
    shown +=
        &until("the failure is listed", async || Some(list()).filter(|list| list.contains("not followed")))
            .await;
    for words in [&["notify", "test", "chat"][..], &["notify", "add", "x", &url], &["notify", "add", &url]] {
        let output = run(&vault, words);
        assert!(!output.status.success());
        shown += &printed(&output);
    }
    for (body, cause) in [
        (json!({"url": format!("http://receiver.invalid/{URL_CREDENTIAL}")}), "must start with https://"),
        (json!({"url": URL_CREDENTIAL}), "the URL is invalid"),
        (json!({"url": url, "format": url}), "the format must be"),
        (json!({"url": url, "changes": url}), "the path of the changes"),
        (json!({"url": url, "changes": "/typo/"}), "not in a KV mount"),
        (json!({"url": url, "problems": false}), "problems, changes or both"),
        (json!({"url": url, "format": "heartbeat", "interval_secs": 0}), "the interval must be"),
    ] {
        let error = vault.expect(Method::PUT, "/v1/admin/notifications/bad", body, 400).await.to_string();
        assert!(error.contains(cause), "{error}");
        shown += &error;
    }
    shown += &vault.expect(Method::GET, "/v1/admin/problems", Value::Null, 200).await.to_string();
    assert!(!shown.contains(URL_CREDENTIAL), "{shown}");
    let mut paths = vec![vault.data_dir(), vault.log_path(), vault.audit_path()];
    while let Some(path) = paths.pop() {
        match std::fs::read_dir(&path) {
            Ok(entries) => paths.extend(entries.map(|entry| entry.unwrap().path())),
            Err(_) => assert!(
                !String::from_utf8_lossy(&std::fs::read(&path).unwrap()).contains(URL_CREDENTIAL),
                "{path:?}"
            ),
        }
    }
    assert!(receiver.requests().iter().all(|request| request.path != "/redirected"));
}

#[tokio::test]
async fn a_restored_copy_sends_nothing_until_it_is_resumed() {
    let original = Vault::start(&[]);
    let receiver = Receiver::start();
    add(&original, &receiver, &["hook", "--changes", "/", "--problems"]);
    let file = backup(&original).await;
    drop(original);
    let copy = Vault::start(&[]);
    let of_the_original = receiver.requests().len();
    assert_eq!(restore(&copy, "", file).await.status(), 204);
    put(&copy, "a", "v").await;
    assert!(printed(&run(&copy, &["notify", "test", "hook"])).contains("lease resume"));
    // No event shows that nothing is sent. Without the pause, the first message follows the restore at once.
    tokio::time::sleep(Duration::from_millis(600)).await;
    assert_eq!(receiver.requests().len(), of_the_original);

    assert!(run(&copy, &["lease", "resume", "--yes"]).status.success());
    assert_eq!(changes(&receiver, 1).await, ["created /secret/a bootstrap-admin"]);
    until("the restore is reported", async || receiver.events("notifications.gap").pop()).await;
    assert!(
        receiver.events("problem.started").iter().all(|problem| problem["code"] != "notifications_paused")
    );
}

#[tokio::test]
async fn a_restore_keeps_a_live_destination_and_its_waiting_changes() {
    let vault = Vault::start(&[]);
    let replaced = Receiver::start();
    let receiver = Receiver::start();
    add(&vault, &replaced, &["hook", "--changes", "/"]);
    add(&vault, &replaced, &["removed-hook", "--changes", "/"]);
    let file = backup(&vault).await;
    assert!(run(&vault, &["notify", "remove", "removed-hook"]).status.success());
    receiver.respond_with(503);
    add(&vault, &receiver, &["hook", "--changes", "/", "--replace"]);
    put(&vault, "a", "v").await;
    until("the first attempt", async || receiver.requests().pop()).await;
    put(&vault, "b", "v").await;
    let preview = restore(&vault, "?dry_run=true", file.clone()).await;
    assert_eq!(preview.status(), 200);
    assert!(!preview.text().await.unwrap().contains("hook"));
    assert_eq!(restore(&vault, "", file).await.status(), 204);
    receiver.respond_with(200);
    assert_eq!(
        changes(&receiver, 2).await,
        ["created /secret/a bootstrap-admin", "created /secret/b bootstrap-admin"]
    );
    assert!(replaced.requests().is_empty());
    assert!(!printed(&run(&vault, &["notify", "list"])).contains("removed-hook"));
}

#[tokio::test]
async fn an_admin_adds_tests_and_removes_a_destination_in_the_web_ui() {
    let vault = Vault::start(&[]);
    let receiver = Receiver::start();
    let admin = Caller::sign_in(&vault, ADMIN).await;
    let token = token_with(&vault, "reader", &[("secret/*", "read")]).await;
    let reader = Caller::sign_in(&vault, &token).await;
    let form = |path| {
        format!(
            "POST /ui/notifications save=&name=ops&format=webhook&problems=no&changes={path}&url={}",
            receiver.url()
        )
    };
    reader.expect("GET /ui/notifications", 403).await;
    reader.expect(&form("/"), 403).await;
    let refused = admin.expect(&form("/typo/"), 400).await;
    assert!(refused.contains("not in a KV mount") && !refused.contains(URL_CREDENTIAL));
    assert!(admin.expect(&form("/"), 200).await.contains("whsec_"));

    let tested = admin.expect("POST /ui/notifications?name=ops test=", 200).await;
    assert!(
        tested.contains("accepted the test")
            && !tested.contains("whsec_")
            && !tested.contains(URL_CREDENTIAL)
    );
    assert_eq!(receiver.events("test").len(), 1);
    receiver.respond_with(404);
    assert!(admin.expect("POST /ui/notifications?name=ops test=", 200).await.contains("status 404"));
    admin.expect("POST /ui/notifications?name=ops remove=", 303).await;
    admin.expect("GET /ui/notifications?name=ops", 404).await;
}

/// Regression test: the destination stayed `ok`, although it would never get another change.
#[tokio::test]
async fn losing_the_watched_mount_is_a_gap() {
    let vault = Vault::start(&[]);
    let receiver = Receiver::start();
    send(&vault, ADMIN, "POST sys/mounts/pay", json!({"type": "kv"}), 204).await;
    add(&vault, &receiver, &["hook", "--changes", "/pay/"]);
    send(&vault, ADMIN, "DELETE sys/mounts/pay", Value::Null, 204).await;
    let gap = until("the gap is reported", async || receiver.events("notifications.gap").pop()).await;
    assert!(gap["cause"].as_str().unwrap().contains("the mount of /pay/"));
}
