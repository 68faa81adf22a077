//! What a denial says, and how an admin grants what is missing.

use std::fs;

use reqwest::Method;
use serde_json::json;

use super::{VALUE, expect_code, run, run_piped};
use crate::vault::Vault;

#[tokio::test]
async fn denials_are_the_same_whatever_exists() {
    let vault = Vault::start(&[]);
    let admin = |line: &str| expect_code(&run(&vault, &line.split(' ').collect::<Vec<_>>()), 0, "");
    admin("role create dev --allow read:dev");
    admin("token create dev --role dev --out dev.token");
    admin("mount create keys --type transit");
    let token = fs::read_to_string(vault.home().join("dev.token")).unwrap();
    let check = async || {
        for (method, path, need) in [
            (Method::GET, "versions/prod", "read (metadata) on prod"),
            (Method::DELETE, "secrets/a?mount=pay", "a permission on /pay"),
            (Method::GET, "roles", "an admin role, or read on /sys/review"),
            (Method::GET, "tokens", "an admin role"),
            (Method::POST, "secret/data/prod", "create (if new) or update on secret/data/prod"),
            (Method::POST, "keys/keys/a", "create (if new) or update on keys/keys/a"),
        ] {
            let request = vault.request(method, &format!("/v1/{path}")).bearer_auth(token.trim());
            let text = request.send().await.unwrap().text().await.unwrap();
            assert!(
                text.contains(&format!("\"permission denied: the token needs {need}\"")),
                "{path}: {text}"
            );
        }
    };
    check().await;
    expect_code(&run_piped(&vault, &["secret", "put", "prod"], VALUE), 0, "created");
    admin("mount create pay");
    admin("transit key create a --mount keys");
    check().await;
}

#[tokio::test]
async fn role_edit_keeps_other_rules() {
    let vault = Vault::start(&[]);
    let role = |line: &str| run(&vault, &["role"].into_iter().chain(line.split(' ')).collect::<Vec<_>>());
    role("create dev --allow read:a --allow read:b --allow read:/secret/c");
    expect_code(&role("edit dev --allow update:a --allow read:a --remove read:b"), 0, "dev");
    expect_code(&role("edit dev --allow read:d --remove read:b"), 1, "has no rule read:b");
    let stale = json!({"permissions": [], "replaces": [{"action": "read", "path": "b"}]});
    let request = vault.admin(Method::PUT, "/v1/roles/dev/permissions").json(&stale);
    assert_eq!(request.send().await.unwrap().status(), 409);
    expect_code(&role("show dev"), 0, "read:a update:a read:/secret/c");
}
