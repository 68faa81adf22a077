//! Logins that look like one person's.

use hyperion_vault_api::people::NOTICE_HEADER;
use reqwest::Method;
use serde_json::json;

use super::single_sign_on::Provider;
use super::{get, get_as, log_in, post, post_as, put_secret, status, texts, user, with_userpass};

const LINK: &str = "admin/people/link";
const OFFBOARD: &str = "admin/people/offboard";

/// Regression test: each of these logins was left out of an all-clear.
#[tokio::test]
async fn offboarding_names_disabled_replaced_and_future_logins() {
    let vault = with_userpass().await;
    let provider = Provider::start(&vault).await;
    let gaps = async |name: &str| {
        post(&vault, OFFBOARD, json!({"name": name})).await["exposure"]["gaps"].to_string()
    };
    for name in ["ada", "bob@example.org"] {
        post(&vault, &format!("auth/userpass/users/{name}"), json!({"password": "first"})).await;
    }
    provider.sign_on("1", "ada@example.org", 200).await;
    post(&vault, "admin/people/disable", json!({"name": "oidc/ada@example.org"})).await;
    assert!(gaps("userpass/ada").await.contains("as oidc/ada@example.org;"));
    assert_eq!(gaps("oidc/ada@example.org").await, "[]");
    provider.sign_on("2", "eve@example.org", 200).await;
    provider.sign_on("3", "eve@example.org", 200).await;
    let replaced = gaps("oidc/eve@example.org").await;
    assert!(replaced.contains("as oidc/eve@example.org~") && replaced.contains("--different`"), "{replaced}");

    let bob = "userpass/bob@example.org";
    assert!(gaps(bob).await.contains("as oidc/bob@example.org;"));
    vault
        .expect(Method::POST, "/v1/admin/people/offboard", json!({"name": "oidc/bbo@example.org"}), 404)
        .await;
    post(&vault, LINK, json!({"name": bob, "other": "oidc/bob@example.org"})).await;
    provider.sign_on("4", "bob@example.org", 403).await;
    let enabled =
        vault.admin(Method::POST, "/v1/admin/people/enable").json(&json!({"name": bob})).send().await;
    assert!(enabled.unwrap().headers()[NOTICE_HEADER].to_str().unwrap().contains("oidc/bob@example.org"));
}

#[tokio::test]
async fn offboarding_names_a_lookalike_until_an_admin_decides() {
    let vault = with_userpass().await;
    let provider = Provider::start(&vault).await;
    put_secret(&vault, "known").await;
    let ada = user(&vault, "ada_king", json!({"token_roles": "admin"})).await;
    assert_eq!(status(&vault, &ada, "secrets/known").await, 200);
    provider.sign_on("1", "ada.king@example.org", 200).await;
    post(&vault, "auth/userpass/users/adaking", json!({"password": "first"})).await;

    let name = "oidc/ada.king@example.org";
    let gaps = post(&vault, OFFBOARD, json!({"name": name})).await["exposure"]["gaps"].to_string();
    assert!(gaps.contains("as userpass/ada_king;") && gaps.contains("as userpass/adaking;"), "{gaps}");
    assert_eq!(status(&vault, &ada, "auth/token/lookup-self").await, 200);

    let link = json!({"name": name, "other": "userpass/ada_king"});
    let policy = r#"path "identity/*" { capabilities = ["create", "read", "update", "sudo"] }"#;
    post(&vault, "sys/policies/acl/desk", json!({"policy": policy})).await;
    let desk = user(&vault, "desk", json!({"token_policies": "desk"})).await;
    post_as(&vault, &desk, LINK, link.clone(), 403).await;
    post_as(&vault, &ada, LINK, link.clone(), 400).await;
    post_as(&vault, &ada, LINK, json!({"name": "desk", "other": "adaking"}), 400).await;
    post(&vault, LINK, link).await;
    post(&vault, LINK, json!({"name": name, "other": "userpass/adaking", "different": true})).await;

    let report = post(&vault, OFFBOARD, json!({"name": name})).await;
    assert_eq!(report["exposure"]["gaps"], json!([]));
    assert_eq!(texts(&report["secrets"], "/name"), ["known"]);
    let found = get(&vault, &format!("admin/audit/search?action=secret.read&person={name}")).await;
    assert_eq!(texts(&found["records"], "/name"), ["known"]);
    for (name, status) in [("ada_king", 403), ("adaking", 200)] {
        post_as(&vault, "", &format!("auth/userpass/login/{name}"), json!({"password": "first"}), status)
            .await;
    }
}

#[tokio::test]
async fn offboarding_lists_received_shares_and_what_a_linked_approle_created() {
    let vault = with_userpass().await;
    let ada = user(&vault, "ada", json!({})).await;
    for token in [ada.as_str(), "stale"] {
        let share = post(&vault, "shares", json!({"value": "v"})).await;
        post_as(&vault, token, "shares/open", json!({"code": share["code"]}), 200).await;
    }
    post(&vault, "sys/auth/approle", json!({"type": "approle"})).await;
    post(&vault, "auth/approle/role/ci", json!({"token_roles": "admin"})).await;
    let role_id = get(&vault, "auth/approle/role/ci/role-id").await["data"]["role_id"].clone();
    let alias = json!({
        "name": role_id,
        "canonical_id": get_as(&vault, &ada, "auth/token/lookup-self").await["data"]["entity_id"],
        "mount_accessor": get(&vault, "sys/auth").await["data"]["approle/"]["accessor"],
    });
    post(&vault, "identity/entity-alias", alias).await;
    let issue = "auth/approle/role/ci/secret-id";
    let first = post(&vault, issue, json!({})).await;
    let login = json!({"role_id": role_id, "secret_id": first["data"]["secret_id"]});
    let machine = log_in(&vault, "approle/login", login).await;
    let second = post_as(&vault, &machine, issue, json!({}), 200).await;

    let report = post(&vault, OFFBOARD, json!({"name": "userpass/ada"})).await;
    let ids = texts(&report["exposure"]["items"], "/id");
    assert_eq!(ids.iter().filter(|id| id.starts_with("/v1/shares/")).count(), 1, "{ids:?}");
    let accessor = second["data"]["secret_id_accessor"].as_str().unwrap();
    assert!(ids.iter().any(|id| id.ends_with(accessor)), "{ids:?}");
}
