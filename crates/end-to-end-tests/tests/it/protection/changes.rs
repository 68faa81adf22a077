//! Regression tests: copies, moves, restores and changes of projects left protected values readable without a token.

use serde_json::{Value, json};

use super::{NO_PAY, cli, send, start};
use crate::agreement::caller::Caller;
use crate::backup::put;
use crate::callers::token_with_permissions;
use crate::terminal::{command, expect_code, run};
use crate::vault::{ADMIN, Vault};
use crate::web_ui::tab::Tab;

const INSIST: &str = "--allow-tokenless-reads";

fn expect_refusal(vault: &Vault, line: &str, opened: &str) {
    let output = run(vault, &Vec::from_iter(line.split(' ')));
    expect_code(&output, 1, &format!("every allowed address could then read {opened} without a token"));
    expect_code(&output, 1, INSIST);
}

async fn expect_tokenless(vault: &Vault, name: &str, status: u16) {
    send(vault, "", &format!("GET secrets/{name}"), Value::Null, status).await;
}

#[tokio::test]
async fn a_protected_value_is_copied_or_moved_into_the_open_only_if_the_caller_insists() {
    let vault = start(&[], &["pay/card", "shop/key"]).await;
    cli(&vault, "project create shop -e prod", "");
    cli(&vault, "mount create kv", "");
    send(&vault, ADMIN, "PUT sys/policies/acl/no-pay", json!({"policy": NO_PAY}), 204).await;
    send(&vault, ADMIN, "POST kv/data/key", json!({"data": {"a": "v"}}), 200).await;
    for line in [
        "secret cp shop/key open",
        "secret cp shop/key open --history --allow-broken",
        "secret cp shop/key open --dry-run",
        "secret cp pay/card open",
        "secret mv shop/key open",
        "secret mv /kv/key /secret/open",
    ] {
        expect_refusal(&vault, line, "open");
    }
    expect_tokenless(&vault, "open", 404).await;

    for line in ["secret cp plain other", "secret cp shop/key pay/key", "secret cp shop/key /kv/copy"] {
        cli(&vault, line, "copied");
    }
    cli(&vault, &format!("secret mv shop/key open {INSIST}"), "moved");
    expect_tokenless(&vault, "open", 200).await;
}

#[tokio::test]
async fn a_folder_is_checked_before_its_first_secret_moves() {
    let vault = start(&[], &["team/a", "team/shop/key"]).await;
    cli(&vault, "project create team/shop", "");
    let mover = token_with_permissions(&vault, "mover", &[("*", "team/*"), ("*", "old/*")]).await;
    let output = command(&vault, &["secret", "mv", "team/", "old/"]).env("VAULT_TOKEN", mover).output();
    expect_code(&output.unwrap(), 1, "could then read old/shop/key without a token");

    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/move-folder/team/").await.lacks("allow_tokenless_reads").press("", &[("to", "old")]).await;
    tab.expect(400, "could then read old/shop/key without a token").expect(400, "allow_tokenless_reads");
    expect_tokenless(&vault, "team/a", 200).await;

    tab.open("/ui/copy/team/shop/key").await.press("", &[("to", "open")]).await;
    tab.expect(400, "could then read open without a token").expect(400, "allow_tokenless_reads");
    let admin = Caller::sign_in(&vault, ADMIN).await;
    admin.expect("POST /ui/copy/team/shop/key to=open&allow_tokenless_reads=allow", 303).await;
    expect_tokenless(&vault, "open", 200).await;
}

#[tokio::test]
async fn a_restore_brings_a_projects_secret_back_only_into_a_project() {
    let vault = start(&[], &["shop/key"]).await;
    cli(&vault, "backup unadopted.jsonl", "");
    cli(&vault, "project create shop", "");
    cli(&vault, "backup adopted.jsonl", "");
    cli(&vault, "project rename shop store --yes", "");
    for line in ["adopted.jsonl --dry-run", "adopted.jsonl --yes", "unadopted.jsonl --yes"] {
        expect_refusal(&vault, &format!("restore {line} --prefix shop/"), "shop/key");
    }
    expect_tokenless(&vault, "shop/key", 404).await;

    put(&vault, "plain", "later").await;
    cli(&vault, "restore adopted.jsonl --secret plain --yes", "");
    cli(&vault, &format!("restore adopted.jsonl --prefix shop/ --yes {INSIST}"), "");
    expect_tokenless(&vault, "shop/key", 200).await;
    expect_refusal(&vault, "project delete store --keep-secrets --yes", "store/key");
}

#[tokio::test]
async fn a_restore_keeps_track_of_what_a_project_protected() {
    let vault = start(&[], &["old/key", "shop/first"]).await;
    cli(&vault, "project create shop", "");
    cli(&vault, "backup before.jsonl", "");
    cli(&vault, "secret mv old/key shop/key", "");
    expect_refusal(&vault, "restore before.jsonl --prefix old/ --yes", "old/key");

    cli(&vault, "restore before.jsonl --prefix shop/ --yes", "");
    cli(&vault, "project delete shop --yes", "");
    expect_refusal(&vault, "secret undelete shop/key", "shop/key");
}

#[tokio::test]
async fn a_login_needs_a_token_while_it_is_shared_with_a_project() {
    let vault = start(&[], &[]).await;
    let login = json!({"name": "db/web", "kind": "manual", "username": "web", "password": "v"});
    send(&vault, ADMIN, "POST secrets", login, 201).await;
    expect_tokenless(&vault, "db/web", 200).await;
    for project in ["shop", "blog"] {
        cli(&vault, &format!("project create {project} -e prod"), "");
    }
    let add = "project layer shop -e prod --add /secret/db/web --as PG --yes";
    cli(&vault, &format!("{add} --dry-run"), "127.0.0.1 read db/web without a token");
    cli(&vault, add, "");
    expect_tokenless(&vault, "db/web", 401).await;

    let remove = "project layer shop -e prod --remove /secret/db/web --yes";
    for line in [
        remove,
        "project share /secret/db/web --withdraw shop --yes",
        "project delete shop --yes",
        "env undo --in shop -e prod",
    ] {
        expect_refusal(&vault, line, "db/web");
    }
    cli(&vault, "project share /secret/db/web --with blog --yes", "");
    cli(&vault, remove, "");
    expect_tokenless(&vault, "db/web", 401).await;
    cli(&vault, &format!("project delete blog --yes {INSIST}"), "");
    expect_tokenless(&vault, "db/web", 200).await;
}
