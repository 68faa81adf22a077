//! A rotation keeps its `login_secret` through moves and deletions.

use reqwest::Method;
use serde_json::{Value, json};

use super::{secret, server};
use crate::agreement::caller::Caller;
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault};

fn cli(vault: &Vault, line: &str, code: i32, text: &str) {
    expect_code(&run(vault, &Vec::from_iter(line.split(' '))), code, text);
}

async fn create_login(vault: &Vault, name: &str) {
    let login = json!({"name": name, "kind": "manual", "username": "rotator", "password": "of the rotator"});
    vault.expect(Method::POST, "/v1/secrets", login, 201).await;
}

async fn create_rotated(vault: &Vault, name: &str, login: &str) {
    let target = json!({"type": "postgres", "hosts": ["127.0.0.1:1"], "login_secret": login});
    let body = json!({"name": name, "kind": "automatic", "username": name.replace('/', "_"), "password": "p",
        "rotation_interval_secs": 86_400, "target": target});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
}

/// Lists all secrets as `NAME`, or as `NAME>LOGIN`.
async fn listing(vault: &Vault) -> String {
    let secrets = vault.expect(Method::GET, "/v1/secrets", Value::Null, 200).await;
    let describe = |secret: &Value| {
        let names = [&secret["name"], &secret["target"]["login_secret"]];
        Vec::from_iter(names.into_iter().filter_map(Value::as_str)).join(">")
    };
    Vec::from_iter(secrets.as_array().unwrap().iter().map(describe)).join(" ")
}

/// Regression test: the rotation failed after its folder was moved.
#[tokio::test]
async fn rotation_works_after_its_folder_has_moved() {
    let server = server();
    let vault = Vault::start(&[]);
    create_login(&vault, "db/rotator").await;
    let mut body = secret(&server, 86_400);
    body["target"]["login_secret"] = json!("db/rotator");
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    cli(&vault, "secret mv db/ moved/", 0, "moved 2 secrets");
    let rotated = vault.expect(Method::POST, "/v1/secrets/moved/app/rotate", Value::Null, 200).await;
    assert!(server.can_log_in("app", rotated["password"].as_str().unwrap()));
}

#[tokio::test]
async fn references_follow_every_kind_of_move() {
    let vault = Vault::start(&[("VAULT_ROTATION_ENABLED", "false")]);
    cli(&vault, "project create shop -e prod", 0, "");
    create_login(&vault, "db/m").await;
    for (name, login) in [("db/a", "db/m"), ("db/self", "db/self"), ("db/z", "db/m"), ("other", "db/m")] {
        create_rotated(&vault, name, login).await;
    }
    for (command, environment, login) in [
        ("secret mv db/ shop/prod/", "shop/prod", "m"),
        ("secret mv shop/prod/m shop/prod/n", "shop/prod", "n"),
        ("env rename prod live --in shop --yes", "shop/live", "n"),
        ("project rename shop store --yes", "store/live", "n"),
    ] {
        cli(&vault, command, 0, "");
        let expected = "other>@/# @ @/a>@/# @/# @/self>@/self @/z>@/#";
        assert_eq!(
            listing(&vault).await,
            expected.replace('@', environment).replace('#', login),
            "{command}"
        );
    }
}

#[tokio::test]
async fn a_needed_login_goes_only_if_the_caller_insists() {
    let vault = Vault::start(&[("VAULT_ROTATION_ENABLED", "false")]);
    vault.expect(Method::POST, "/v1/sys/mounts/kv", json!({"type": "kv-v2"}), 204).await;
    create_login(&vault, "db/aside").await;
    create_login(&vault, "db/root").await;
    create_rotated(&vault, "web/z", "db/root").await;
    let refusal = "db/root is the login_secret of 1 rotation target";
    let admin = Caller::sign_in(&vault, ADMIN).await;
    for request in [
        "DELETE /v1/secrets/db/root",
        "DELETE /v1/secret/data/db/root",
        "DELETE /v1/secret/metadata/db/root",
        r#"PUT /v1/secret/destroy/db/root {"versions": [1]}"#,
    ] {
        let response = admin.build(request).send().await.unwrap();
        assert_eq!(response.headers()["x-vault-error-code"], "force_required", "{request}");
        assert!(response.text().await.unwrap().contains(refusal), "{request}");
    }
    for command in ["delete db/root", "mv db/root /kv/root", "mv db/ /kv/db/"] {
        cli(&vault, &format!("secret {command} --dry-run"), 1, refusal);
    }
    cli(&vault, "secret mv db/ elsewhere/ --dry-run", 0, "nothing was changed");
    cli(&vault, "secret delete db/ --yes", 1, refusal);
    cli(&vault, "secret mv db/ /kv/db/", 1, refusal);
    assert_eq!(listing(&vault).await, "db/aside db/root web/z>db/root");

    // A login may go together with the secrets that need it.
    create_login(&vault, "web/a").await;
    create_rotated(&vault, "web/b", "web/a").await;
    cli(&vault, "secret mv web/ /kv/web/", 1, "0 of 3 done");
    cli(&vault, "secret delete db/root --yes --allow-broken", 0, "deleted db/root");
    cli(&vault, "secret delete web/ --yes", 0, "deleted web/a");
    assert_eq!(listing(&vault).await, "db/aside");
}

/// Regression test: dry runs succeeded where the change itself was refused.
#[tokio::test]
async fn a_check_beforehand_finds_a_needed_login() {
    let vault = Vault::start(&[("VAULT_ROTATION_ENABLED", "false")]);
    cli(&vault, "project create shop -e prod", 0, "");
    create_login(&vault, "shop/prod/root").await;
    create_rotated(&vault, "web/z", "shop/prod/root").await;
    let refusal = "shop/prod/root is the login_secret of 1 rotation target";
    let check = async |removals: &[&str], leaves_mount: bool, status| {
        let request = json!({"edits": [], "removals": removals, "leaves_mount": leaves_mount});
        vault.expect(Method::POST, "/v1/batch/changes/check", request, status).await.to_string()
    };
    assert!(check(&["shop/prod/root"], true, 400).await.contains(refusal));
    check(&["shop/prod/root"], false, 204).await;
    check(&["shop/prod/root", "web/z"], true, 204).await;

    cli(&vault, "project delete shop --dry-run", 1, refusal);
    cli(&vault, "project delete shop --dry-run --allow-broken", 0, "nothing was changed");
    cli(&vault, "project rename shop store --dry-run", 0, "nothing was changed");
}
