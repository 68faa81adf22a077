//! Whatever a partial restore replaces or removes can be brought back.

use reqwest::Method;
use serde_json::{Value, json};

use super::{backup, put, restore};
use crate::terminal::{expect_code, run, run_piped};
use crate::vault::Vault;

#[track_caller]
fn ok(vault: &Vault, line: &str) -> String {
    let output = run(vault, &Vec::from_iter(line.split(' ')));
    expect_code(&output, 0, "");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[track_caller]
fn pipe(vault: &Vault, line: &str, input: &str) {
    expect_code(&run_piped(vault, &Vec::from_iter(line.split(' ')), input), 0, "");
}

/// Returns the ID of the only deleted secret with this name.
fn deleted_id(vault: &Vault, name: &str) -> String {
    let listed: Value = serde_json::from_str(&ok(vault, "secret list --deleted --json")).unwrap();
    let found = Vec::from_iter(listed.as_array().unwrap().iter().filter(|secret| secret["name"] == name));
    assert_eq!(found.len(), 1, "{listed}");
    found[0]["id"].as_str().unwrap().to_owned()
}

async fn read(vault: &Vault, name: &str) -> (Value, Value) {
    let mut read = vault.expect(Method::GET, &format!("/v1/secrets/{name}"), Value::Null, 200).await;
    (read["version"].take(), read["value"].take())
}

/// Regression test: a lowered limit stayed, so the next write erased the restored versions again.
#[tokio::test]
async fn the_higher_limit_on_past_versions_wins() {
    let vault = Vault::start(&[]);
    for name in ["shop/lowered", "shop/raised"] {
        pipe(&vault, &format!("secret put {name}"), "one");
        pipe(&vault, &format!("secret put {name}"), "two");
    }
    ok(&vault, "secret set shop/raised --keep 0");
    ok(&vault, "backup monday");
    ok(&vault, "secret set shop/lowered --keep 0");
    ok(&vault, "secret set shop/raised --keep 5");

    let attempt = |line: &str| run(&vault, &Vec::from_iter(line.split(' ')));
    expect_code(&attempt("restore monday --secret shop/raised --dry-run"), 0, "the backup's and stay");
    assert!(
        ok(&vault, "restore monday --prefix shop --dry-run")
            .contains("1 changed, 0 removed\n  ~ shop/lowered")
    );
    expect_code(&attempt("restore monday --prefix shop --yes"), 0, "are raised again");
    for name in ["shop/lowered", "shop/raised"] {
        pipe(&vault, &format!("secret put {name}"), "three");
        assert_eq!(ok(&vault, &format!("secret get {name} --version 2")), "two");
    }
    assert_eq!(ok(&vault, "secret get shop/lowered --version 1"), "one");

    // The deleted copy with the replaced settings does not make the secret a deleted one.
    deleted_id(&vault, "shop/lowered");
    let missing = attempt("secret get shop/lowered --version 9");
    assert!(!missing.status.success() && !String::from_utf8_lossy(&missing.stderr).contains("was deleted"));
}

/// An unset limit keeps ten versions of a manual secret, but no generated version of a rotating one.
#[tokio::test]
async fn a_limit_stays_if_rotation_has_been_turned_on_or_off() {
    let vault = Vault::start(&[]);
    pipe(&vault, "secret put key", "one");
    ok(&vault, "secret set key --rotate-every 30d");
    ok(&vault, "backup monday");
    ok(&vault, "secret set key --keep 5");
    ok(&vault, "secret rotate key");
    let generated = ok(&vault, "secret get key");
    ok(&vault, "secret set key --no-rotation");
    pipe(&vault, "secret put key", "three");

    ok(&vault, "restore monday --secret key --yes");
    ok(&vault, "secret rotate key");
    assert_eq!(ok(&vault, "secret get key --version 2"), generated);
}

/// Regression test: the restore of a folder erased all later values and secrets.
#[tokio::test]
async fn a_restore_from_the_wrong_day_can_be_undone() {
    let vault = Vault::start(&[]);
    ok(&vault, "project create shop -e prod");
    pipe(&vault, "env set KEY --in shop -e prod", "monday");
    pipe(&vault, "secret put shop/unkept", "monday");
    ok(&vault, "secret set shop/unkept --keep 0");
    for name in ["shop/changed", "shop/same", "shop/deleted", "shop/reused", "shop/described"] {
        put(&vault, name, "monday").await;
    }
    ok(&vault, "backup monday");
    pipe(&vault, "env set KEY --in shop -e prod", "tuesday");
    ok(&vault, "secret delete shop/reused --yes");
    for name in ["shop/changed", "shop/deleted", "shop/reused", "shop/new", "shop/binned"] {
        put(&vault, name, "tuesday").await;
    }
    pipe(&vault, "secret put shop/unkept", "tuesday");
    ok(&vault, "secret set shop/described --metadata owner=tuesday");
    ok(&vault, "secret delete shop/deleted --yes");
    ok(&vault, "secret delete shop/binned --yes");

    let preview = ok(&vault, "restore monday --prefix shop --dry-run");
    let changes = "secrets: 1 added, 5 changed, 1 removed\n  + shop/deleted\n  ~ shop/changed\n  ~ shop/described\n  \
                   ~ shop/prod\n  ~ shop/reused\n  ~ shop/unkept\n  - shop/new\n";
    assert!(preview.contains(changes), "{preview}");
    for _ in 0..2 {
        assert!(ok(&vault, "restore monday --prefix shop --yes").contains("to undo this"));
        for (name, version) in [("changed", 3), ("same", 1), ("deleted", 3), ("reused", 1), ("unkept", 3)] {
            assert_eq!(
                read(&vault, &format!("shop/{name}")).await,
                (json!(version), json!("monday")),
                "{name}"
            );
        }
        assert_eq!(ok(&vault, "secret get shop/prod --field KEY"), "monday");
        assert!(
            ok(&vault, "restore monday --prefix shop --dry-run")
                .contains("secrets: 0 added, 0 changed, 0 removed")
        );
    }
    let described =
        async || vault.expect(Method::GET, "/v1/secret/metadata/shop/described", Value::Null, 200).await;
    assert_eq!(described().await["data"]["custom_metadata"]["owner"], Value::Null);

    ok(&vault, "env rollback KEY --in shop -e prod");
    assert_eq!(ok(&vault, "secret get shop/prod --field KEY"), "tuesday");
    for name in ["changed", "deleted", "unkept"] {
        ok(&vault, &format!("secret rollback shop/{name} --to 2"));
    }
    ok(&vault, "secret undelete shop/new");
    ok(&vault, "secret undelete shop/binned");
    for name in ["changed", "deleted", "unkept", "new", "binned"] {
        assert_eq!(read(&vault, &format!("shop/{name}")).await.1, "tuesday", "{name}");
    }
    for (name, value) in
        [("shop/reused", "tuesday"), ("shop/unkept", "tuesday"), ("shop/described", "monday")]
    {
        let id = deleted_id(&vault, name);
        ok(&vault, &format!("secret delete {name} --yes"));
        ok(&vault, &format!("secret undelete {name} --id {id}"));
        assert_eq!(read(&vault, name).await.1, value, "{name}");
    }
    assert_eq!(described().await["data"]["custom_metadata"]["owner"], "tuesday");
    ok(&vault, "backup after");
    ok(&vault, "backup verify after");
    ok(&vault, "kms verify");
}

#[tokio::test]
async fn lost_and_newer_versions_return_under_their_numbers() {
    let vault = Vault::start(&[]);
    put(&vault, "key", "one").await;
    let early = backup(&vault).await;
    put(&vault, "key", "two").await;
    let late = backup(&vault).await;
    vault.expect(Method::POST, "/v1/secret/destroy/key", json!({"versions": [1, 2]}), 204).await;
    assert_eq!(restore(&vault, "?secret=key&restore_destroyed=true", late.clone()).await.status(), 204);
    assert_eq!(read(&vault, "key").await, (json!(2), json!("two")));
    assert_eq!(ok(&vault, "secret get key --version 1"), "one");

    assert_eq!(restore(&vault, "", early).await.status(), 204);
    assert_eq!(restore(&vault, "?secret=key", late).await.status(), 204);
    assert_eq!(read(&vault, "key").await, (json!(2), json!("two")));
    put(&vault, "key", "three").await;
    assert_eq!(read(&vault, "key").await, (json!(3), json!("three")));
}

/// Regression test: a leaked version came back, as a past one or as the current value.
#[tokio::test]
async fn a_destroyed_version_stays_destroyed() {
    let vault = Vault::start(&[]);
    put(&vault, "shop/past", "leaked").await;
    put(&vault, "shop/past", "monday").await;
    for name in ["shop/current", "shop/deleted"] {
        put(&vault, name, "leaked").await;
    }
    ok(&vault, "backup monday");
    let names = ["shop/past", "shop/current", "shop/deleted"];
    for name in names {
        put(&vault, name, "tuesday").await;
        vault
            .expect(Method::POST, &format!("/v1/secret/destroy/{name}"), json!({"versions": [1]}), 204)
            .await;
    }
    ok(&vault, "secret delete shop/deleted --yes");

    let restored = run(&vault, &["restore", "monday", "--prefix", "shop/", "--yes"]);
    expect_code(&restored, 0, "brings it back): shop/current, shop/deleted");
    for (name, value) in names.into_iter().zip(["monday", "tuesday", "tuesday"]) {
        assert_eq!(read(&vault, name).await.1, value, "{name}");
        let metadata =
            vault.expect(Method::GET, &format!("/v1/secret/metadata/{name}"), Value::Null, 200).await;
        assert_eq!(metadata["data"]["versions"]["1"]["destroyed"], true, "{name}");
    }
}

/// A write either precedes the restore, or is made on top of it. Its version keeps its value in both cases.
#[tokio::test]
async fn concurrent_writes_are_not_lost() {
    let vault = Vault::start(&[]);
    put(&vault, "key", "backed up").await;
    let file = backup(&vault).await;
    let mut written = Vec::new();
    for round in 0..10 {
        let write = async |value: String| {
            let answer = vault.expect(Method::PUT, "/v1/secrets/key", json!({"value": value}), 200).await;
            (answer["version"].clone(), value)
        };
        written.push(write(format!("before {round}")).await);
        let late_write = async {
            tokio::time::sleep(std::time::Duration::from_millis(round * 3)).await;
            write(format!("during {round}")).await
        };
        let (restored, write) = tokio::join!(restore(&vault, "?secret=key", file.clone()), late_write);
        assert_eq!(restored.status(), 204);
        written.push(write);
        for (version, value) in written.drain(..) {
            assert_eq!(ok(&vault, &format!("secret get key --version {version}")), value);
        }
    }
}
