//! A restore names the leavers whom it lets in again.

use reqwest::Method;
use serde_json::{Value, json};

use super::single_sign_on::Provider;
use super::{log_in, post, put_secret, user, with_userpass};
use crate::backup::backup;
use crate::terminal::{expect_code, run};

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
    let preview = run(&vault, &["restore", file.to_str().unwrap(), "--dry-run"]);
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
    assert_eq!(named_by(&["--yes"]), [all.as_str()]);
    log_in(&vault, "userpass/login/deleted", json!({"password": "first"})).await;
    provider.sign_on("30", "30@example.org", 200).await;
    assert!(named_by(&["--yes"]).is_empty());
}
