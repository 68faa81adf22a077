//! Reviews and offboarding of the users of a directory.

use serde_json::{Value, json};

use super::offboarding::items;
use super::{get, log_in, post, post_as, start, texts};
use crate::engines::token_with;
use crate::ldap::slapd::{SERVICE_PASSWORD, Slapd};
use crate::vault::{ADMIN, Vault};

const OFFBOARD: &str = "admin/people/offboard";

pub(super) async fn with_directory() -> (Slapd, Vault) {
    let slapd = Slapd::start().await;
    let vault = start();
    post(&vault, "sys/auth/ldap", json!({"type": "ldap"})).await;
    post(&vault, "auth/ldap/config", slapd.config()).await;
    (slapd, vault)
}

pub(super) async fn try_login(vault: &Vault, name: &str, first_name: &str, status: u16) -> Value {
    let password = json!({"password": format!("password-of-{first_name}")});
    post_as(vault, "", &format!("auth/ldap/login/{name}"), password, status).await["auth"].take()
}

/// Regression test: reviews knew only the groups that had a mapping at the time of the login.
#[tokio::test]
async fn reviews_use_every_group_of_the_last_login() {
    let (_slapd, vault) = with_directory().await;
    for name in ["ada", "bob"] {
        let login = try_login(&vault, name, name, 200).await;
        post_as(&vault, login["client_token"].as_str().unwrap(), "auth/token/revoke-self", json!({}), 204)
            .await;
    }
    for name in ["mapped", "external"] {
        token_with(&vault, name, &[(&format!("secret/data/{name}"), "read")]).await;
    }
    post(&vault, "auth/ldap/groups/unix", json!({"policies": "mapped"})).await;
    let group = post(&vault, "identity/group", json!({"type": "external", "policies": "external"})).await;
    let accessor = get(&vault, "sys/auth/ldap").await["data"]["accessor"].take();
    let alias = json!({"name": "dev ops", "mount_accessor": accessor, "canonical_id": group["data"]["id"]});
    post(&vault, "identity/group-alias", alias).await;

    for name in ["mapped", "external"] {
        let check = get(&vault, &format!("admin/access?who=ldap/ada&name={name}")).await;
        assert_eq!(check["findings"][0]["allowed"], true, "{check}");
        let all = get(&vault, &format!("admin/access?name={name}")).await;
        let allowed = texts(&all["findings"], "/subject/name");
        assert!(allowed.contains(&"ldap/ada") && !allowed.contains(&"ldap/bob"), "{allowed:?}");
    }
}

/// Regression test: there was "no such person" before the first login.
#[tokio::test]
async fn offboards_an_account_that_has_never_logged_in() {
    let (slapd, vault) = with_directory().await;
    post_as(&vault, ADMIN, OFFBOARD, json!({"name": "ldap/nobody"}), 404).await;
    assert_eq!(post(&vault, OFFBOARD, json!({"name": "bob"})).await["name"], "ldap/bob");
    try_login(&vault, "bob", "bob", 403).await;
    slapd.rename("bob", "robert");
    try_login(&vault, "robert", "bob", 403).await;
    try_login(&vault, "ada", "ada", 200).await;
    post(&vault, "auth/ldap/config", json!({"binddn": ""})).await;
    let unknown = post_as(&vault, ADMIN, OFFBOARD, json!({"name": "nobody"}), 404).await;
    assert!(unknown.to_string().contains("binddn"), "{unknown}");
}

#[tokio::test]
async fn follows_a_renamed_account_and_not_the_next_holder_of_its_name() {
    let (slapd, vault) = with_directory().await;
    post(&vault, "auth/ldap/config", json!({"token_roles": "admin"})).await;
    let issue = async |name: &str, token: &str| {
        let login =
            log_in(&vault, "ldap/login/bob", json!({"password": format!("password-of-{name}")})).await;
        post_as(&vault, &login, "tokens", json!({"name": token, "policies": ["default"]}), 201).await;
        login
    };
    let first = issue("bob", "of-the-first").await;
    post_as(&vault, &first, "auth/ldap/config", json!({"bindpass": SERVICE_PASSWORD}), 204).await;
    slapd.rename("bob", "robert");
    slapd.add_user("bob", "password-of-newcomer");
    issue("newcomer", "of-the-newcomer").await;

    let report = post(&vault, OFFBOARD, json!({"name": "ldap/robert"})).await;
    assert_eq!(items(&report), ["/auth/ldap/config current manual", "token:of-the-first current revoke"]);
    try_login(&vault, "robert", "bob", 403).await;
    try_login(&vault, "bob", "newcomer", 200).await;
    assert_eq!(
        items(&post(&vault, OFFBOARD, json!({"name": "ldap/bob"})).await),
        ["token:of-the-newcomer current revoke"]
    );
}
