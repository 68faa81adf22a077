//! `role/NAME` in a list of policies assigns that role.
//!
//! Regression tests: the name was accepted and shown in a token's lookup, and granted nothing.

use reqwest::Method;
use serde_json::{Value, json};

use super::{get, get_as, log_in, post, post_as, put_secret, status, user, with_userpass};
use crate::terminal::{expect_code, policy_token, run};
use crate::vault::Vault;

const SECRET: &str = "secrets/shop/db";

/// Has the role `Reader`, whose name in a list of policies is `role/reader`.
async fn start() -> Vault {
    let vault = with_userpass().await;
    put_secret(&vault, "shop/db").await;
    post(&vault, "roles", json!({"name": "Reader", "permissions": [{"action": "read", "path": "shop/*"}]}))
        .await;
    vault
}

async fn create(vault: &Vault, path: &str, body: Value) -> String {
    post(vault, path, body).await["auth"]["client_token"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn every_list_of_policies_reads_back_as_written() {
    let vault = start().await;
    for method in ["approle", "ldap"] {
        post(&vault, &format!("sys/auth/{method}"), json!({"type": method})).await;
    }
    user(&vault, "ada", json!({})).await;
    for (path, policies, roles) in [
        ("auth/approle/role/job", "token_policies", "token_roles"),
        ("auth/userpass/users/ada", "token_policies", "token_roles"),
        ("auth/ldap/groups/staff", "policies", "token_roles"),
        ("auth/ldap/users/ada", "policies", "token_roles"),
        ("auth/token/roles/ci", "allowed_policies", "allowed_roles"),
        ("identity/entity/name/grace", "policies", "roles"),
        ("identity/group/name/ops", "policies", "roles"),
    ] {
        for written in [json!(["app", "role/reader"]), json!(["role/reader"]), json!(["app"])] {
            post(&vault, path, json!({policies: written})).await;
            let read = get(&vault, path).await["data"].take();
            assert_eq!((&read[policies], &read[roles]), (&written, &Value::Null), "{path}");
        }
        let missing = json!({policies: ["role/typo"]});
        let refusal = vault.expect(Method::POST, &format!("/v1/{path}"), missing, 400).await;
        assert!(refusal.to_string().contains("token_roles"), "{refusal}");
    }
}

#[tokio::test]
async fn a_login_has_the_role_until_the_name_is_removed() {
    let vault = start().await;
    let ada = user(&vault, "ada", json!({"token_policies": "role/reader"})).await;
    post(&vault, "auth/userpass/users/ada", json!({"token_ttl": "2h", "token_roles": []})).await;
    assert_eq!(status(&vault, &ada, SECRET).await, 200);
    let lookup = get_as(&vault, &ada, "auth/token/lookup-self").await;
    assert_eq!(lookup["data"]["policies"], json!(["default", "role/Reader"]));
    expect_code(&run(&vault, &["access", "who-can", "read", "shop/db"]), 0, "ada");

    expect_code(&run(&vault, &["user", "edit", "ada", "--remove-policy", "role/reader"]), 0, "");
    assert_eq!(status(&vault, &ada, SECRET).await, 403);

    let entity = &lookup["data"]["entity_id"];
    for (policies, expected) in [(json!(["role/reader"]), 200), (json!([]), 403)] {
        post(&vault, "identity/group/name/ops", json!({"policies": policies, "member_entity_ids": [entity]}))
            .await;
        assert_eq!(status(&vault, &ada, SECRET).await, expected);
    }
}

#[tokio::test]
async fn a_created_token_gets_only_roles_that_its_creator_may_give() {
    let vault = start().await;
    let named = json!({"policies": ["role/reader"]});
    let token = create(&vault, "auth/token/create", named.clone()).await;
    assert_eq!(status(&vault, &token, SECRET).await, 200);
    let issued = post(&vault, "tokens", json!({"name": "job", "policies": ["role/reader"]})).await;
    assert_eq!(status(&vault, issued["token"].as_str().unwrap(), SECRET).await, 200);

    let creator = policy_token(&vault, r#"path "auth/token/create*" { capabilities = ["update"] }"#).await;
    let refusal = post_as(&vault, &creator, "auth/token/create", named.clone(), 400).await;
    assert_eq!(refusal["errors"][0], "child roles must be subset of parent");
    for (role, expected) in [
        (json!({"allowed_policies_glob": "role/*"}), 400),
        (json!({"allowed_policies": "role/reader"}), 200),
        (json!({"disallowed_policies_glob": "role/r*"}), 400),
    ] {
        post(&vault, "auth/token/roles/ci", role).await;
        let created = post_as(&vault, &creator, "auth/token/create/ci", named.clone(), expected).await;
        if let Some(token) = created["auth"]["client_token"].as_str() {
            assert_eq!(status(&vault, token, SECRET).await, 200);
        }
    }
}

#[tokio::test]
async fn a_delegate_gains_no_right_to_assign_roles() {
    let vault = start().await;
    user(&vault, "ada", json!({})).await;
    let ada = "auth/userpass/users/ada";
    let only_policies = "auth/userpass/users/ada/policies";
    let group = "identity/group/name/ops";
    for (path, constraint, name, expected) in [
        (ada, "", "role/admin", 403),
        (group, "", "role/admin", 403),
        (ada, r#"denied_parameters = { "token_roles" = [] }"#, "role/reader", 403),
        (ada, r#"allowed_parameters = { "policies" = [] }"#, "role/reader", 403),
        (group, r#"denied_parameters = { "roles" = ["Reader"] }"#, "role/reader", 403),
        (only_policies, "", "role/reader", 403),
        (only_policies, "", "app", 204),
        (ada, "", "role/reader", 204),
    ] {
        let policy =
            format!("path \"{path}\" {{\n capabilities = [\"create\", \"update\"]\n {constraint}\n }}");
        let delegate = policy_token(&vault, &policy).await;
        let request = vault.request(Method::POST, &format!("/v1/{path}")).bearer_auth(delegate);
        let response = request.json(&json!({"policies": [name]})).send().await.unwrap();
        assert_eq!(response.status(), expected, "{policy} {name}");
    }
}

/// A name that an earlier release stored is in the same state as that of a deleted policy.
#[tokio::test]
async fn a_name_that_is_stored_as_a_policy_never_becomes_the_role() {
    let vault = start().await;
    let policy = "sys/policies/acl/role/reader";
    post(&vault, policy, json!({"policy": r#"path "other" { capabilities = ["read"] }"#})).await;
    let named = json!({"token_policies": ["role/reader"]});
    let ada = user(&vault, "ada", named.clone()).await;
    assert_eq!(status(&vault, &ada, SECRET).await, 403);
    vault.expect(Method::DELETE, &format!("/v1/{policy}"), Value::Null, 204).await;

    let written = post(&vault, "auth/userpass/users/ada", named.clone()).await;
    assert!(written["warnings"].to_string().contains("grants nothing"), "{written}");
    let read = async || {
        let token = log_in(&vault, "userpass/login/ada", json!({"password": "first"})).await;
        status(&vault, &token, SECRET).await
    };
    assert_eq!(read().await, 403);
    post(&vault, "auth/userpass/users/ada", json!({"token_policies": []})).await;
    post(&vault, "auth/userpass/users/ada", named).await;
    assert_eq!(read().await, 200);
}

/// Regression test: a delegate moved a role into the list of policies, where it outlasted the admin's `token_roles=[]`.
#[tokio::test]
async fn a_delegate_cannot_move_a_role_into_the_policies() {
    let vault = start().await;
    let ada = user(&vault, "ada", json!({"token_roles": ["Reader"]})).await;
    let path = "auth/userpass/users/ada/policies";
    let delegate = policy_token(&vault, &format!(r#"path "{path}" {{ capabilities = ["update"] }}"#)).await;
    let named = json!({"token_policies": ["role/reader"]});
    let refusal = post_as(&vault, &delegate, path, named.clone(), 403).await;
    assert!(refusal.to_string().contains("cannot name a role"), "{refusal}");
    post(&vault, "auth/userpass/users/ada", json!({"token_roles": []})).await;
    assert_eq!(status(&vault, &ada, SECRET).await, 403);

    // A name that an admin has listed can be written back.
    post(&vault, path, named.clone()).await;
    post_as(&vault, &delegate, path, named, 204).await;
}

/// Regression test: `--set-roles ''` succeeded and kept the role.
#[tokio::test]
async fn the_cli_never_claims_to_remove_a_role_that_stays() {
    let vault = start().await;
    let ada = user(&vault, "ada", json!({"token_policies": "role/reader"})).await;
    post(&vault, "identity/group/name/ops", json!({"policies": ["role/reader"]})).await;
    let cli =
        |line: &str, code, text| expect_code(&run(&vault, &Vec::from_iter(line.split(' '))), code, text);
    for edit in ["user edit ada", "group edit ops"] {
        for option in ["--set-roles=", "--remove-role=Reader"] {
            cli(&format!("{edit} {option}"), 1, "--remove-policy role/reader");
        }
    }
    cli("user edit ada --set-roles= --add-policy role/reader", 0, "updated");
    assert_eq!(status(&vault, &ada, SECRET).await, 200);
    cli("user edit ada --set-roles= --remove-policy role/reader", 0, "updated");
    assert_eq!(status(&vault, &ada, SECRET).await, 403);
}
