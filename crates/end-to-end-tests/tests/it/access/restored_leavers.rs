//! A restore keeps leavers out and passwords reset. With `--revive-tokens`, it names those whom it lets in again.

use reqwest::Method;
use serde_json::{Value, json};

use super::single_sign_on::Provider;
use super::{log_in, post, put_secret, user, with_userpass};
use crate::backup::backup;
use crate::terminal::{expect_code, run, run_piped};
use crate::vault::Vault;

async fn logs_in(vault: &Vault, name: &str, password: &str) -> bool {
    let request = vault.request(Method::POST, &format!("/v1/auth/userpass/login/{name}"));
    request.json(&json!({"password": password})).send().await.unwrap().status() == 200
}

/// Regression test: everyone could log in again with the password in the backup.
#[tokio::test]
async fn leavers_stay_out_and_passwords_stay_reset() {
    let vault = with_userpass().await;
    let provider = Provider::start(&vault).await;
    for name in ["offboarded", "enabled", "reset", "deleted", "replaced", "reused", "staying"] {
        user(&vault, name, json!({})).await;
    }
    post(&vault, "auth/userpass/users/unseen", json!({"password": "first"})).await;
    provider.sign_on("1", "ada@example.org", 200).await;
    expect_code(&run(&vault, &["user", "link", "userpass/offboarded", "oidc/ada@example.org"]), 0, "");
    post(&vault, "admin/people/disable", json!({"name": "reused"})).await;
    post(&vault, "admin/people/enable", json!({"name": "reused"})).await;
    expect_code(&run(&vault, &["backup", "night"]), 0, "");

    provider.sign_on("2", "later@example.org", 200).await;
    expect_code(&run(&vault, &["user", "offboard", "userpass/offboarded", "--yes"]), 0, "");
    for name in ["unseen", "enabled", "oidc/later@example.org"] {
        post(&vault, "admin/people/disable", json!({"name": name})).await;
    }
    post(&vault, "admin/people/enable", json!({"name": "enabled"})).await;
    post(&vault, "auth/userpass/users/reset/password", json!({"password": "the second"})).await;
    for name in ["deleted", "replaced", "reused"] {
        vault.expect(Method::DELETE, &format!("/v1/auth/userpass/users/{name}"), Value::Null, 204).await;
    }
    // Terraform replaces the same person, while the CLI creates a new one.
    post(&vault, "auth/userpass/users/replaced", json!({"password": "the second"})).await;
    expect_code(&run_piped(&vault, &["user", "create", "reused"], "the second"), 0, "");

    let preview = String::from_utf8(run(&vault, &["restore", "night", "--dry-run"]).stderr).unwrap();
    assert!(preview.contains("stay so: oidc/ada@example.org, oidc/later@example.org, "), "{preview}");
    assert!(preview.contains("reset-password`: userpass/deleted\n"), "{preview}");
    assert!(preview.contains("not a reset: userpass/reused\n"), "{preview}");
    for _ in 0..2 {
        let restored = run(&vault, &["restore", "night", "--yes"]);
        expect_code(&restored, 0, "userpass/unseen");
        assert!(!String::from_utf8(restored.stderr).unwrap().contains("offboard them again"));
        for (name, password) in
            [("staying", "first"), ("enabled", "first"), ("reset", "the second"), ("replaced", "the second")]
        {
            assert!(logs_in(&vault, name, password).await, "{name}");
        }
    }
    for name in ["offboarded", "unseen", "reset", "deleted", "reused"] {
        assert!(!logs_in(&vault, name, "first").await, "{name}");
    }
    assert!(!logs_in(&vault, "reused", "the second").await);
    provider.sign_on("1", "ada@example.org", 403).await;
    provider.sign_on("2", "later@example.org", 403).await;

    expect_code(&run(&vault, &["user", "enable", "userpass/offboarded"]), 0, "");
    expect_code(&run_piped(&vault, &["user", "reset-password", "deleted"], "the third"), 0, "");
    assert!(logs_in(&vault, "offboarded", "first").await && logs_in(&vault, "deleted", "the third").await);
}

/// Regression test: the preview stopped at 20 names and left out deleted users, and the restore itself named nobody.
#[tokio::test]
async fn the_preview_and_the_restore_name_every_leaver() {
    let vault = with_userpass().await;
    let provider = Provider::start(&vault).await;
    for name in ["linked", "deleted", "earlier", "staying"] {
        user(&vault, name, json!({})).await;
    }
    let mut leavers = Vec::new();
    for number in 10..31 {
        let address = format!("{number}@example.org");
        provider.sign_on(&number.to_string(), &address, 200).await;
        leavers.push(format!("oidc/{address}"));
    }
    expect_code(&run(&vault, &["user", "link", "userpass/linked", &leavers[0]]), 0, "");
    post(&vault, "admin/people/disable", json!({"name": "earlier"})).await;
    put_secret(&vault, "shop/db").await;
    let file = vault.home().join("backup");
    std::fs::write(&file, backup(&vault).await).unwrap();
    for name in &leavers {
        post(&vault, "admin/people/disable", json!({"name": name})).await;
    }
    for name in ["deleted", "earlier"] {
        vault.expect(Method::DELETE, &format!("/v1/auth/userpass/users/{name}"), Value::Null, 204).await;
    }
    let preview = run(&vault, &["restore", file.to_str().unwrap(), "--revive-tokens", "--dry-run"]);
    let preview = String::from_utf8(preview.stdout).unwrap();
    let (_, rest) = preview.split_once("suspensions: ").unwrap();
    let (suspensions, deletions) = rest.split_once("user deletions: ").unwrap();
    assert!(suspensions.contains(", 21 removed\n"), "{preview}");
    assert!((10..31).all(|number| suspensions.contains(&format!("{number}@example.org"))), "{preview}");
    assert!(deletions.contains(", 1 removed\n  - userpass/deleted\n"), "{preview}");
    leavers[0].push_str(" and userpass/linked");
    leavers.push("userpass/deleted".to_owned());

    let named_by = |options: &[&str]| {
        let output = run(&vault, &[&["restore", file.to_str().unwrap()], options].concat());
        expect_code(&output, 0, "");
        let warnings = String::from_utf8(output.stderr).unwrap();
        let notices = warnings.lines().filter_map(|line| line.split_once("so offboard them again: "));
        Vec::from_iter(notices.map(|(_, names)| names.to_owned()))
    };
    let all = leavers.join(", ");
    assert!(named_by(&["--prefix", "shop/", "--yes"]).is_empty());
    assert_eq!(named_by(&["--revive-tokens", "--yes"]), [all.as_str()]);
    log_in(&vault, "userpass/login/deleted", json!({"password": "first"})).await;
    provider.sign_on("30", "30@example.org", 200).await;
    assert!(named_by(&["--yes"]).is_empty());
}
