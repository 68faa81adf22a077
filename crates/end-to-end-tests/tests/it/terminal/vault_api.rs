//! Interoperability between the CLI and the Vault-compatible API.

use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::program::{signal, wait_for_text};
use super::{command, expect_code, read_value, run, run_piped, run_with_input};
use crate::vault::{Vault, expect};

const POLICY: &str = r#"path "secret/*" { capabilities = ["read", "list"] }"#;

async fn kv_put(vault: &Vault, name: &str, data: Value) {
    vault.expect(Method::POST, &format!("/v1/secret/data/{name}"), json!({"data": data}), 200).await;
}

async fn kv_delete(vault: &Vault, name: &str) {
    vault.expect(Method::DELETE, &format!("/v1/secret/data/{name}"), Value::Null, 204).await;
}

async fn read_map(vault: &Vault, name: &str) -> Value {
    vault.expect(Method::GET, &format!("/v1/secrets/{name}"), Value::Null, 200).await["data"].clone()
}

/// A secret whose current version is deleted is still listed, and must not make its folder unreadable.
#[tokio::test]
async fn folder_read_skips_deleted_versions() {
    let vault = Vault::start(&[]);
    for (name, key) in [("fold/a", "A"), ("fold/b", "B"), ("fold/c", "C")] {
        kv_put(&vault, name, json!({key: "1"})).await;
    }
    kv_delete(&vault, "fold/b").await;
    let destroyed = json!({"versions": [1]});
    vault.expect(Method::POST, "/v1/secret/destroy/fold/c", destroyed, 204).await;
    vault.expect(Method::POST, "/v1/secret/metadata/fold/d", json!({"max_versions": 5}), 204).await;

    let program = run(&vault, &["run", "--all", "fold", "--", "sh", "-c", "echo \"$A|$B|$C\""]);
    expect_code(&program, 0, "1||");
    expect_code(&run(&vault, &["secret", "export", "fold"]), 0, "A=1");
    expect_code(&run(&vault, &["secret", "list", "fold/b"]), 0, "1, no value");
    let listed = vault.expect(Method::GET, "/v1/secrets?prefix=fold/", Value::Null, 200).await;
    let readable: Vec<_> =
        listed.as_array().unwrap().iter().map(|secret| secret["readable"].clone()).collect();
    assert_eq!(readable, [Value::Null, json!(false), json!(false), json!(false)]);

    kv_delete(&vault, "fold/a").await;
    expect_code(&run(&vault, &["run", "--all", "fold", "--", "true"]), 3, "no such folder");
}

/// Regression test: `undelete` did not find versions deleted through the KV API.
#[tokio::test]
async fn undeletes_or_overwrites_kv_deletion() {
    let vault = Vault::start(&[]);
    for value in ["1", "2"] {
        kv_put(&vault, "a", json!({"V": value})).await;
    }
    kv_delete(&vault, "a").await;
    for words in [["secret", "get", "a"], ["secret", "edit", "a"]] {
        expect_code(&run(&vault, &words), 3, "restore it with `secret undelete`");
    }
    expect_code(&run(&vault, &["secret", "undelete", "a"]), 0, "restored a (version 2)");
    assert_eq!(read_map(&vault, "a").await, json!({"V":"2"}));
    expect_code(&run(&vault, &["secret", "undelete", "a"]), 3, "no recoverable deleted secret");

    vault.expect(Method::POST, "/v1/secret/delete/a", json!({"versions": [1]}), 204).await;
    expect_code(&run(&vault, &["secret", "rollback", "a", "--to", "1"]), 1, "`secret undelete --version`");
    let first = ["secret", "undelete", "a", "--version", "1"];
    expect_code(&run(&vault, &first), 0, "restored version 1 of a");
    expect_code(&run(&vault, &first), 1, "is not deleted");
    expect_code(&run(&vault, &["secret", "undelete", "a", "--version", "9"]), 3, "no such version");
    expect_code(&run(&vault, &["secret", "rollback", "a", "--to", "1"]), 0, "new version 3");

    kv_delete(&vault, "a").await;
    expect_code(
        &run_piped(&vault, &["secret", "put", "a", "--field", "W"], "new"),
        0,
        "updated a (version 4)",
    );
    assert_eq!(read_map(&vault, "a").await, json!({"W":"new"}));
    kv_delete(&vault, "a").await;
    expect_code(
        &run_piped(&vault, &["secret", "import", "-", "--into", "a", "--yes"], "X=1\n"),
        0,
        "imported 1 secret",
    );
    assert_eq!(read_map(&vault, "a").await, json!({"X":"1"}));
}

/// Regression test: `bao kv undelete` reported success without restoring the secret.
#[tokio::test]
async fn kv_undelete_restores_deleted_secret() {
    let vault = Vault::start(&[]);
    for value in ["1", "2"] {
        kv_put(&vault, "a", json!({"V": value})).await;
    }
    expect_code(&run(&vault, &["secret", "delete", "a", "--yes"]), 0, "deleted a");
    let undelete = |version: u64| json!({"versions": [version]});
    vault.expect(Method::POST, "/v1/secret/undelete/a", undelete(9), 204).await;
    vault.expect(Method::GET, "/v1/secrets/a", Value::Null, 404).await;
    vault.expect(Method::POST, "/v1/secret/undelete/a", undelete(2), 204).await;
    assert_eq!(read_map(&vault, "a").await, json!({"V":"2"}));
    vault.expect(Method::POST, "/v1/secret/undelete/never", undelete(1), 204).await;
}

#[tokio::test]
async fn kv_patch_updates_value_and_password() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "value"], "old");
    run_piped(&vault, &["secret", "put", "login", "--username", "app"], "old");
    let patch = async |name: &str, data: Value, status: u16| {
        let request = vault.admin(Method::PATCH, &format!("/v1/secret/data/{name}"));
        let request = request.header("Content-Type", "application/merge-patch+json");
        expect(request.body(json!({"data": data}).to_string()), status).await
    };
    patch("value", json!({"value": "new"}), 200).await;
    assert_eq!(read_value(&vault, "value").await, "new");
    patch("login", json!({"password": "new"}), 200).await;
    let login = vault.expect(Method::GET, "/v1/secrets/login", Value::Null, 200).await;
    assert_eq!((&login["username"], &login["password"]), (&json!("app"), &json!("new")));
    patch("value", json!({"other": "x"}), 400).await;
}

async fn with_userpass(settings: &[(&str, &str)], ttl_settings: Value) -> Vault {
    let vault = Vault::start(settings);
    vault.expect(Method::POST, "/v1/sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    vault.expect(Method::POST, "/v1/sys/policies/acl/reader", json!({"policy": POLICY}), 204).await;
    let mut user = json!({"password": "of eve, secret", "token_policies": "reader"});
    user.as_object_mut().unwrap().extend(ttl_settings.as_object().unwrap().clone());
    vault.expect(Method::POST, "/v1/auth/userpass/users/eve", user, 204).await;
    vault
}

fn log_in(vault: &Vault) -> Output {
    let mut login = command(vault, &["login", "--method", "userpass", "--username", "eve"]);
    run_with_input(login.env_remove("VAULT_TOKEN"), b"of eve, secret")
}

#[tokio::test]
async fn lists_and_revokes_service_tokens() {
    let vault = with_userpass(&[], json!({})).await;
    expect_code(&log_in(&vault), 0, "logged in");
    expect_code(&run(&vault, &["token", "list"]), 0, "userpass/eve");
    let listed = run(&vault, &["token", "list", "--given", "--json"]);
    let listed: Value = serde_json::from_slice(&listed.stdout).unwrap();
    assert_eq!(
        (listed.as_array().unwrap().len(), &listed[0]["path"]),
        (1, &json!("auth/userpass/login/eve"))
    );
    let accessor = listed[0]["accessor"].as_str().unwrap();
    expect_code(&run(&vault, &["token", "list", "--given"]), 0, accessor);
    expect_code(&run(&vault, &["token", "revoke", accessor, "--yes"]), 0, "revoked token");
    expect_code(&run(&vault, &["token", "revoke", accessor, "--yes"]), 3, "");
    let own = command(&vault, &["secret", "list"]).env_remove("VAULT_TOKEN").output().unwrap();
    expect_code(&own, 4, "");
    vault.expect(Method::GET, "/v1/tokens?given=true&limit=1001", Value::Null, 400).await;
    vault.expect(Method::GET, "/v1/tokens?limit=1", Value::Null, 400).await;
}

/// `run` must keep polling after the saved token expires. The test lasts for the token's TTL, which has to exceed
/// process startup time on a loaded machine.
#[tokio::test]
async fn run_renews_and_reloads_token() {
    let settings = [("VAULT_READ_AUTH", "token")];
    let vault = with_userpass(&settings, json!({"token_ttl": "10s", "token_max_ttl": "12s"})).await;
    run_piped(&vault, &["secret", "put", "a"], "first");
    expect_code(&log_in(&vault), 0, "logged in");
    let script = "trap 'exit 0' TERM; echo \"has $KEY\"; while :; do sleep 0.05; done";
    let words = ["run", "--env", "KEY=a", "--on-rotate", "restart", "--poll", "1s", "--", "sh", "-c", script];
    let (out, stderr_path) = (vault.home().join("out"), vault.home().join("complaints"));
    let mut program = command(&vault, &words);
    program.env_remove("VAULT_TOKEN").stdout(fs::File::create(&out).unwrap());
    let mut program =
        program.stdin(Stdio::null()).stderr(fs::File::create(&stderr_path).unwrap()).spawn().unwrap();
    wait_for_text(&out, "has first").await;
    wait_for_poll_error(&stderr_path).await;
    run_piped(&vault, &["secret", "put", "a"], "second");
    expect_code(&log_in(&vault), 0, "logged in");
    wait_for_text(&out, "has second").await;
    signal(&program, "TERM");
    assert_eq!(program.wait().unwrap().code(), Some(0));
    let renewed = vault.expect(Method::GET, "/v1/admin/audit?action=token.renew", Value::Null, 200).await;
    assert!(!renewed["records"].as_array().unwrap().is_empty(), "{renewed}");
}

/// Waits until `run` reports a polling failure, which takes up to the token's maximum TTL.
async fn wait_for_poll_error(stderr_path: &Path) {
    for _ in 0..2_000 {
        if fs::read_to_string(stderr_path).is_ok_and(|out| out.contains("failed to check for new versions")) {
            return;
        }
        sleep(Duration::from_millis(25)).await;
    }
    panic!("the token never expired");
}

#[tokio::test]
async fn shows_retention_and_metadata() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a"], "v");
    let set = run(&vault, &["secret", "set", "a", "--keep", "50", "--metadata", "owner=team-a", "--json"]);
    let set: Value = serde_json::from_slice(&set.stdout).unwrap();
    let found = run(&vault, &["secret", "find", "a", "--json"]);
    let found: Value = serde_json::from_slice(&found.stdout).unwrap();
    for transcript in [&set, &found[0]] {
        assert_eq!(
            (&transcript["versions_max"], &transcript["custom_metadata"]["owner"]),
            (&json!(50), &json!("team-a"))
        );
    }
    expect_code(&run(&vault, &["secret", "list"]), 0, "owner=team-a");
}

/// An expired saved token must not take precedence over `VAULT_JWT_FILE`.
#[tokio::test]
async fn jwt_login_replaces_expired_saved_token() {
    let vault = with_userpass(&[], json!({"token_max_ttl": "1s"})).await;
    expect_code(&log_in(&vault), 0, "logged in");
    sleep(Duration::from_millis(1_200)).await;
    let mut list = command(&vault, &["secret", "list"]);
    let list = list.env_remove("VAULT_TOKEN").env("VAULT_JWT_FILE", "no-file").output().unwrap();
    expect_code(&list, 1, "failed to read login credentials");

    fs::write(vault.home().join("jwt"), "no.real.token").unwrap();
    let mut login = command(&vault, &["login", "--method", "jwt", "--role", "a"]);
    let login =
        login.env_remove("VAULT_TOKEN").env("VAULT_JWT_FILE", "jwt").env("VAULT_LOGIN_MOUNT", "github");
    expect_code(&login.output().unwrap(), 4, "enabled at auth/github");
}
