//! An edit changes only what the user changed, and never undoes someone else's change.

use serde_json::{Value, json};

use super::put;
use super::tab::Tab;
use crate::vault::Vault;

async fn data(tab: &Tab, name: &str) -> Value {
    tab.api.json(&format!("GET /v1/secrets/{name}")).await["data"].clone()
}

#[tokio::test]
async fn edits_expiry_dates_and_keeps_other_metadata() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    let metadata = json!({"owner": "shop", "vendor_expires": "2998-01-01"});
    let secret = json!({"name": "env", "kind": "manual", "data": {"KEY": "v"}, "custom_metadata": metadata});
    tab.api.json(&format!("POST /v1/secrets {secret}")).await;
    tab.open("/ui/edit/env")
        .await
        .press("save", &[("expires", "soon")])
        .await
        .expect(400, "must be a valid date");
    tab.press("save", &[("expires", "TYPO=2999-01-01")]).await.expect(400, "does not have");
    tab.press("save", &[("expires", "KEY=2999-01-01")]).await.shows("KEY expires on 2999-01-01.");
    let text = json!({"name": "key", "kind": "manual", "value": "v", "custom_metadata": {"vendor_expires": "2020-01-01"}});
    tab.api.json(&format!("POST /v1/secrets {text}")).await;
    tab.open("/ui/secrets/key").await.shows("This secret expired on 2020-01-01.");
    tab.open("/ui/edit/key").await.press("change=value", &[]).await;
    tab.press("save", &[("value", "new")]).await.shows("keeps its expiry date");
    let listed = &tab.api.json("GET /v1/secrets?prefix=env").await[0];
    assert_eq!(listed["custom_metadata"], json!({"owner": "shop", "vendor_expires.KEY": "2999-01-01"}));
}

/// Regression test: saving a map turned numbers, booleans and objects into strings.
#[tokio::test]
async fn map_edits_keep_types() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    let values =
        [json!(5432), json!(true), json!(null), json!({"a": [1], "b": null}), json!("7"), json!("a\r\nb")];
    for (number, value) in values.iter().enumerate() {
        let (name, stored) = (format!("m{number}"), json!({"key": value}));
        tab.api.json(&format!("POST /v1/secret/data/{name} {}", json!({"data": stored}))).await;
        tab.open(&format!("/ui/edit/{name}")).await.press("open=0", &[]).await.press("save", &[]).await;
        assert_eq!((tab.status, data(&tab, &name).await), (200, stored));
        tab.open(&format!("/ui/edit/{name}")).await.press("save", &[("pair_key", "new")]).await;
        assert_eq!(data(&tab, &name).await, json!({"new": value}));
    }
    // An edited object replaces the stored one, and a replaced number stays a number.
    tab.open("/ui/edit/m3").await.press("open=0", &[]).await;
    tab.press("save", &[("pair_value", "{oops")]).await.expect(400, "Enter valid JSON");
    tab.press("save", &[("pair_value", r#"{"c": 2}"#)]).await;
    assert_eq!(data(&tab, "m3").await, json!({"new": {"c": 2}}));
    tab.open("/ui/edit/m0").await.press("change=0", &[]).await.press("save", &[("pair_value", "6543")]).await;
    assert_eq!(data(&tab, "m0").await, json!({"new": 6543}));

    // Saving must not trim a stored key or reformat the description.
    let odd = json!({"name": "odd", "kind": "manual", "description": "a\nb", "data": {" k ": "v"}});
    tab.api.json(&format!("POST /v1/secrets {odd}")).await;
    tab.open("/ui/edit/odd").await.press("save", &[("versions_max", "3")]).await;
    let listed = &tab.api.json("GET /v1/secrets?prefix=odd").await[0];
    assert_eq!(
        [&listed["version"], &listed["description"], &listed["versions_max"]],
        [&json!(1), &json!("a\nb"), &json!(3)]
    );
}

#[tokio::test]
async fn imports_env_json_and_yaml() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    let typed = json!({"port": 5432, "tls": true, "db": {"hosts": ["a"]}, "zip": "007"});
    for (name, text, expected) in [
        // Regression test: after a preview, the CRLF was stored as LF.
        ("env", r#"PEM="a\r\nb""#.to_owned(), json!({"PEM": "a\r\nb"})),
        ("json", typed.to_string(), typed.clone()),
        ("yaml", "port: 5432\ntls: true\ndb:\n  hosts: [a]\nzip: '007'\n".to_owned(), typed.clone()),
    ] {
        tab.open("/ui/new?as=map").await.press("preview", &[("name", name), ("env", &text)]).await;
        tab.shows("Import preview").press("take", &[]).await.press("save", &[]).await;
        assert_eq!(data(&tab, name).await, expected);
    }
    tab.open("/ui/new?as=map").await.press("preview", &[("env", "A=1"), ("env_format", "json")]).await;
    tab.shows("invalid JSON").shows("A=1</textarea>");
}

#[tokio::test]
async fn imports_only_what_was_previewed() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/new?as=map").await.press("preview", &[("name", "edited"), ("env", "A=1")]).await;
    tab.press("take", &[("env", "A=2\nB=3")]).await.shows("changed after the preview");
    tab.press("take", &[]).await.press("save", &[]).await;
    assert_eq!(data(&tab, "edited").await, json!({"A": "2", "B": "3"}));

    // Saving without a preview stops once if there is something to read.
    for (name, text, note, expected) in [
        ("repeated", "A=1\nA=2", "the last value is used", json!({"A": "2"})),
        ("profile", "A: 1\n---\nspring.profiles: x\nA: 2", "Document 2 (line 3) is skipped", json!({"A": 1})),
    ] {
        tab.open("/ui/new?as=map").await.press("save", &[("name", name), ("env", text)]).await;
        tab.expect(400, note).press("save", &[]).await;
        assert_eq!(data(&tab, name).await, expected);
    }
    for (text, error) in [
        ("A=ENC[AES256_GCM,data:aGk=]".to_owned(), "encrypted with sops"),
        ("apiVersion: v1\nkind: Secret\ndata: {A: AP8=}".to_owned(), "contains binary data"),
        (format!("A='{}'", "\u{1}".repeat(180_000)), "at most 1048576 bytes"),
        ((0..4_000).map(|number| format!("K{number}=")).collect::<Vec<_>>().join("\n"), "at most 3980 keys"),
    ] {
        tab.open("/ui/new?as=map").await.press("preview", &[("env", &text)]).await;
        tab.shows(error).lacks("Import preview");
    }
}

/// Regression test: saving from an older tab restored the settings that it had been opened with.
#[tokio::test]
async fn older_tab_undoes_no_change() {
    let vault = Vault::start(&[]);
    put(&vault, "db", "one").await;
    let (mut older, mut newer) = (Tab::admin(&vault).await, Tab::admin(&vault).await);
    older.open("/ui/edit/db").await;
    newer.open("/ui/edit/db").await.press("save", &[("description", "shop"), ("versions_max", "50")]).await;
    older.press("change=value", &[]).await.press("save", &[("value", "two"), ("grace", "3600")]).await;
    let listed = &newer.api.json("GET /v1/secrets?prefix=db").await[0];
    let settings = ["version", "description", "versions_max", "grace_period_secs"].map(|name| &listed[name]);
    assert_eq!(json!(settings), json!([2, "shop", 50, 3600]));

    older.open("/ui/edit/db").await;
    newer.open("/ui/edit/db").await.press("save", &[("description", "newer")]).await;
    older.press("save", &[("description", "older")]).await.expect(400, "someone changed the description");
    newer.open("/ui/secrets/db").await.shows("newer");
    older.press("save", &[]).await.shows("older");

    // A new secret with the same name and version number is not the one that was opened.
    put(&vault, "reused", "first").await;
    older.open("/ui/edit/reused").await.press("change=value", &[]).await;
    newer.open("/ui/secrets/reused").await;
    newer.api.json("DELETE /v1/secrets/reused").await;
    put(&vault, "reused", "second").await;
    older.press("save", &[("value", "typed")]).await.expect(412, "typed</textarea>");
    newer.press("do=delete", &[]).await.expect(412, "its name has been reused");
    assert_eq!(super::read_secret(&vault, "reused").await, "second");
}

#[tokio::test]
async fn destroys_past_version_after_confirmation() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"POST /v1/sys/mounts/kv {"type":"kv-v2"}"#).await;
    for value in ["leaked", "good"] {
        tab.api.json(&format!(r#"POST /v1/kv/data/db {{"data":{{"key":"{value}"}}}}"#)).await;
    }
    tab.open("/ui/mounts/kv/-/secrets/db").await.shows("?destroy=1").lacks("?destroy=2");
    tab.open("/ui/mounts/kv/-/secrets/db?destroy=1").await.press("destroy=1", &[]).await;
    tab.shows(">destroyed<").lacks("?destroy=");
    let versions = tab.api.json("GET /v1/kv/metadata/db").await["data"]["versions"].clone();
    assert_eq!([&versions["1"]["destroyed"], &versions["2"]["destroyed"]], [true, false]);
}

#[tokio::test]
async fn import_preview_marks_unchanged_values_for_readers() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    tab.api.json(r#"POST /v1/secret/data/env {"data":{"A":"1","B":"2","C":3}}"#).await;
    tab.open("/ui/edit/env").await.press("preview", &[("env", "A=1\nB=x\nC=3")]).await;
    tab.shows(r#"A</th><td class="soft">unchanged"#).shows("Import 2 keys");
    tab.open("/ui/edit/env").await.press("save", &[("env", "A=1")]).await.shows("History");
    assert_eq!(tab.api.json("GET /v1/secrets/env").await["version"], 1);

    let token = crate::callers::token_with_permissions(&vault, "writer", &[("update", "env")]).await;
    let mut writer = Tab::new(&vault, &token).await;
    writer.open("/ui/edit/env").await.press("preview", &[("env", "A=1")]).await.shows("Import 1 key");
}
