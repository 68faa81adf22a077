//! The server announces the rights that come with a name.

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::single_sign_on::Provider;
use super::{get, get_as, log_in, post, post_as, put_secret, status, user, with_userpass};
use crate::vault::{ADMIN, Vault, expect, notices};

async fn notice(request: RequestBuilder, status: u16) -> String {
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), status, "{}", response.url());
    notices(response).await
}

#[tokio::test]
async fn warns_in_the_body() {
    let vault = with_userpass().await;
    user(&vault, "bob", json!({})).await;
    let entity = json!({"name": "bob", "policies": ["payroll"]});
    let entity = expect(vault.admin(Method::POST, "/v1/identity/entity").json(&entity), 200).await;
    let methods = expect(vault.admin(Method::GET, "/v1/sys/auth"), 200).await;
    let accessor = &methods["data"]["userpass/"]["accessor"];
    let alias = json!({"name": "bob", "mount_accessor": accessor, "canonical_id": entity["data"]["id"]});
    expect(vault.admin(Method::POST, "/v1/identity/entity-alias").json(&alias), 200).await;
    let send = |method, name: &str| {
        vault.admin(method, &format!("/v1/auth/userpass/users/{name}")).json(&json!({"password": "new"}))
    };
    assert_eq!(notice(send(Method::DELETE, "bob"), 204).await, "");
    let warnings = expect(send(Method::POST, "bob"), 200).await["warnings"].to_string();
    assert!(warnings.contains("inherit") && warnings.contains("payroll"), "{warnings}");
    assert_eq!(notice(send(Method::POST, "eve"), 204).await, "");
}

#[tokio::test]
async fn announces_a_folder_that_passes_to_the_next_holder_of_a_name() {
    let vault = with_userpass().await;
    Provider::start(&vault).await.sign_on("1", "ada@example.org", 200).await;
    user(&vault, "bob", json!({})).await;
    for (method, path, body, status) in [
        ("oidc", "admin/people/offboard", json!({"name": "ada@example.org"}), 200),
        ("userpass", "auth/userpass/users/bob", json!({"password": "p"}), 200),
    ] {
        let policy =
            r#"path "secret/data/{{identity.entity.aliases.AT.name}}/*" { capabilities = ["read"] }"#;
        post(&vault, &format!("sys/policies/acl/{method}"), json!({"policy": policy.replace("AT", method)}))
            .await;
        delete(&vault, "auth/userpass/users/bob").await;
        let found = notice(vault.admin(Method::POST, &format!("/v1/{path}")).json(&body), status).await;
        assert!(found.ends_with(&format!(": personal path in policy {method}")), "{found}");
    }
}

#[tokio::test]
async fn announces_each_kind_of_name() {
    let vault = with_userpass().await;
    let paths =
        ["kv/*", "keys/*", "auth/apps/role/ci/secret-id", "identity/group/name/ops", "sys/policies/acl/own"];
    let policy = paths.map(|path| format!(r#"path "{path}" {{ capabilities = ["create", "update"] }}"#));
    let policy = json!({"policy": policy.join("\n")});
    let ada = user(&vault, "ada", json!({})).await;
    let id = get_as(&vault, &ada, "auth/token/lookup-self").await["data"]["entity_id"].take();
    let group = json!({"name": "staff", "policies": ["old", "own"], "member_entity_ids": [id]});
    post(&vault, "identity/group", group).await;

    assert_eq!(
        notice(vault.admin(Method::POST, "/v1/sys/policies/acl/old").json(&policy), 200).await,
        "the new policy old applies at once to those that still name it: group staff"
    );
    let delegated = vault.request(Method::POST, "/v1/sys/policies/acl/own").bearer_auth(&ada).json(&policy);
    assert!(notice(delegated, 200).await.ends_with(": 1 group"));
    assert!(delete(&vault, "sys/policies/acl/own").await.ends_with(": group staff"));
    delete(&vault, "auth/userpass/users/ada").await;
    for (path, body, status, expected) in [
        ("auth/userpass/users/ada", json!({"password": "p"}), 200, "group staff"),
        ("auth/userpass/users/ada", json!({"token_ttl": 60}), 204, ""),
        ("sys/policies/acl/old", policy, 204, ""),
        ("sys/mounts/k", json!({"type": "kv"}), 204, ""),
        ("sys/mounts/kv", json!({"type": "kv"}), 204, "policy old"),
        ("sys/mounts/keys", json!({"type": "transit"}), 204, "policy old"),
        ("sys/auth/apps", json!({"type": "approle"}), 204, "policy old"),
        ("auth/apps/role/ci", json!({"token_ttl": 60}), 200, "policy old"),
    ] {
        let found = notice(vault.admin(Method::POST, &format!("/v1/{path}")).json(&body), status).await;
        let list = found.split("; ").next().unwrap();
        assert_eq!(list.rsplit(": ").next(), Some(expected), "{path}: {found}");
    }
    let warnings = post(&vault, "identity/group", json!({"name": "ops"})).await["warnings"].to_string();
    assert!(warnings.contains("policy old"), "{warnings}");
}

const SHOP: &str = "admin/projects/shop";

async fn create_user(vault: &Vault, name: &str) -> String {
    let request = vault.admin(Method::POST, &format!("/v1/auth/userpass/users/{name}"));
    let response = request.json(&json!({"password": "new"})).send().await.unwrap();
    notices(response.error_for_status().unwrap()).await
}

async fn delete(vault: &Vault, path: &str) -> String {
    notice(vault.admin(Method::DELETE, &format!("/v1/{path}")), 204).await
}

/// Regression test: a new user owned the projects of a deleted namesake, and nothing said so.
#[tokio::test]
async fn lists_everything_that_a_user_inherits_through_the_vault_api() {
    let vault = with_userpass().await;
    let ada = user(&vault, "ada", json!({})).await;
    let id = get_as(&vault, &ada, "auth/token/lookup-self").await["data"]["entity_id"].take();
    let environments = json!({"environments": [{"name": "dev"}, {"name": "prod"}]});
    vault.expect(Method::PUT, &format!("/v1/{SHOP}"), environments, 200).await;
    vault.expect(Method::PATCH, &format!("/v1/{SHOP}"), json!({"add_people": ["ada"]}), 200).await;
    post(&vault, "identity/group", json!({"name": "oncall", "member_entity_ids": [id]})).await;
    post(
        &vault,
        &format!("{SHOP}/access"),
        json!({"kind": "person", "name": "ada", "access": {"prod": "read"}}),
    )
    .await;
    let brief = json!({"kind": "person", "name": "ada", "access": {"dev": "read"}, "duration_secs": 600, "reason": "fix"});
    post(&vault, &format!("{SHOP}/temporary-access"), brief).await;
    let token = json!({"name": "web", "environment": "prod", "level": "read"});
    post_as(&vault, &ada, &format!("{SHOP}/tokens"), token, 201).await;
    let policy = r#"path "auth/userpass/users/ada/password" { capabilities = ["update"] }"#;
    post(&vault, "sys/policies/acl/buddy", json!({"policy": policy})).await;

    let list = "owned project shop, group oncall, temporary role shop-dev-read, role shop-prod-read, \
                project credential web, management rule in policy buddy";
    delete(&vault, "auth/userpass/users/ada").await;
    let alias = get(&vault, &format!("identity/entity/id/{}", id.as_str().unwrap())).await;
    let alias = format!("identity/entity-alias/id/{}", alias["data"]["aliases"][0]["id"].as_str().unwrap());
    assert_eq!(
        create_user(&vault, "ada").await,
        format!(
            "user ada inherits what already belongs to that name: {list}; if this is someone else, separate them \
             with `hyperion-vault delete {alias}`"
        )
    );

    delete(&vault, &alias).await;
    let newcomer = log_in(&vault, "userpass/login/ada", json!({"password": "new"})).await;
    for path in [&format!("{SHOP}/access"), "secrets/shop/prod", "secrets/shop/dev"] {
        assert_eq!(status(&vault, &newcomer, path).await, 403, "{path}");
    }
}

/// Without an entity, only the secrets in a personal folder show that its name was in use.
#[tokio::test]
async fn announces_a_personal_folder_that_has_outlived_its_entity() {
    let vault = with_userpass().await;
    post(&vault, "sys/mounts/old", json!({"type": "kv"})).await;
    for (name, path) in [
        ("home", "secret/data/home/{{identity.entity.aliases.userpass.name}}/*"),
        ("notes", "old/{{ identity.entity.name }}"),
    ] {
        let policy = format!(r#"path "{path}" {{ capabilities = ["read"] }}"#);
        post(&vault, &format!("sys/policies/acl/{name}"), json!({"policy": policy})).await;
    }
    for name in ["home/adam/key", "home/eve/key", "home/joe/key"] {
        put_secret(&vault, name).await;
    }
    post(&vault, "old/adam", json!({"key": "v"})).await;
    let inherits = |who: &str, policy: &str| {
        format!("{who} inherits what already belongs to that name: personal path in policy {policy}")
    };

    assert_eq!(create_user(&vault, "ada").await, "");
    assert_eq!(create_user(&vault, "adam").await, inherits("user adam", "home"));
    let refusal = post_as(&vault, ADMIN, "admin/people/invite", json!({"name": "eve"}), 409).await;
    assert!(refusal.to_string().contains("personal path in policy home"), "{refusal}");
    post_as(&vault, ADMIN, "admin/people/invite", json!({"name": "ivy"}), 201).await;
    for (name, expected) in [("adam", json!([inherits("entity adam", "notes")])), ("ada", Value::Null)] {
        assert_eq!(post(&vault, "identity/entity", json!({"name": name})).await["warnings"], expected);
    }
    let accessor = get(&vault, "sys/auth/userpass").await["data"]["accessor"].take();
    let alias = |name: &str| json!({"name": name, "mount_accessor": accessor});
    let expected = json!([inherits("alias at userpass", "home")]);
    assert_eq!(post(&vault, "identity/entity-alias", alias("joe")).await["warnings"], expected);
    let repeated = vault.admin(Method::POST, "/v1/identity/entity-alias").json(&alias("joe"));
    assert_eq!(notice(repeated, 204).await, "");
    assert_eq!(post(&vault, "identity/entity-alias", alias("kim")).await["warnings"], Value::Null);
}

/// Regression test: the next account with an address could list and revoke the shares of the earlier one.
#[tokio::test]
async fn shares_stay_with_the_account_that_created_them() {
    let vault = with_userpass().await;
    let provider = Provider::start(&vault).await;
    let sign_on = async |subject: &str| {
        provider.token(json!({"sub": subject, "email": "ada@example.org", "email_verified": true})).await
    };
    let first = sign_on("1").await;
    post_as(&vault, &first, "shares", json!({"value": "v"}), 201).await;
    let listed = get_as(&vault, &sign_on("1").await, "shares").await;
    let path = format!("/v1/shares/{}", listed[0]["id"].as_str().unwrap());

    let successor = sign_on("2").await;
    assert_eq!(get_as(&vault, &successor, "shares").await, json!([]));
    expect(vault.request(Method::DELETE, &path).bearer_auth(&successor), 404).await;
    expect(vault.request(Method::DELETE, &path).bearer_auth(&first), 204).await;
}
