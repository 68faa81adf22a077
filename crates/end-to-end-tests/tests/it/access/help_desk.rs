//! A help desk looks after ordinary people, and not after admins. `careers` tries every way of being one.

use serde_json::{Value, json};

use super::directory::{try_login, with_directory};
use super::{get, post, post_as, start};
use crate::engines::{send, token_with};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::Vault;

const TOTP: &str = "identity/mfa/method/totp";

async fn help_desk(vault: &Vault) -> String {
    post(vault, TOTP, json!({"method_name": "app", "issuer": "Shop"})).await;
    token_with(vault, "help-desk", &[("identity/*", "create read update delete")]).await
}

/// Enrolls, resets and enables an entity, or expects that each is refused.
async fn expect_help(vault: &Vault, desk: &str, entity: &Value, is_allowed: bool) {
    let status = |success| if is_allowed { success } else { 403 };
    let factor = json!({"method_id": "app", "entity_id": entity});
    post_as(vault, desk, &format!("{TOTP}/admin-generate"), factor.clone(), status(200)).await;
    post(vault, &format!("{TOTP}/admin-generate"), factor.clone()).await;
    post_as(vault, desk, &format!("{TOTP}/admin-destroy"), factor, status(204)).await;
    post(vault, "identity/entity", json!({"id": entity, "disabled": true})).await;
    post_as(vault, desk, "identity/entity", json!({"id": entity, "disabled": false}), status(204)).await;
}

/// Regression test: an admin role from a group mapping did not protect its holder.
#[tokio::test]
async fn a_directory_user_is_protected_until_a_login_shows_that_they_are_no_admin() {
    let (_slapd, vault) = with_directory().await;
    let desk = help_desk(&vault).await;
    let ada = try_login(&vault, "ada", "ada", 200).await["entity_id"].take();
    post(&vault, "auth/ldap/groups/unix", json!({"token_roles": "admin"})).await;
    expect_help(&vault, &desk, &ada, false).await;

    let accessor = get(&vault, "sys/auth/ldap").await["data"]["accessor"].take();
    let alias = post_as(
        &vault,
        &desk,
        "identity/entity-alias",
        json!({"name": "bob", "mount_accessor": accessor}),
        200,
    )
    .await;
    let bob = &alias["data"]["canonical_id"];
    post_as(&vault, &desk, "identity/entity", json!({"id": bob, "metadata": {"desk": "4"}}), 204).await;
    post_as(
        &vault,
        &desk,
        &format!("{TOTP}/admin-generate"),
        json!({"method_id": "app", "entity_id": bob}),
        403,
    )
    .await;
    try_login(&vault, "bob", "bob", 200).await;

    // It can lift a requirement that concerns no admin.
    for (entity, status) in [(bob, 204), (&ada, 403)] {
        let rule = json!({"mfa_method_ids": "app", "identity_entity_ids": [entity]});
        post_as(&vault, &desk, "identity/mfa/login-enforcement/rule", rule, 204).await;
        send(&vault, &desk, "DELETE identity/mfa/login-enforcement/rule", Value::Null, status).await;
    }
    expect_help(&vault, &desk, bob, true).await;
}

/// Regression test: a promotion in the directory protected nobody before their next login.
#[tokio::test]
async fn the_directory_is_asked_whether_someone_has_become_an_admin() {
    let (slapd, vault) = with_directory().await;
    let desk = help_desk(&vault).await;
    post(&vault, "auth/ldap/groups/admins", json!({"token_roles": "admin"})).await;
    let ada = try_login(&vault, "ada", "ada", 200).await["entity_id"].take();
    let bob = try_login(&vault, "bob", "bob", 200).await["entity_id"].take();
    let members = |ids: Value| json!({"name": "staff", "member_entity_ids": ids});
    let group = post(&vault, "identity/group", members(json!([ada, bob]))).await["data"]["id"].take();
    let rule = json!({"mfa_method_ids": "app", "identity_group_ids": [group]});
    post(&vault, "identity/mfa/login-enforcement/rule", rule).await;
    slapd.add_group("admins", "bob");
    expect_help(&vault, &desk, &bob, false).await;
    post_as(&vault, &desk, "identity/group", members(json!([ada])), 403).await;
    post_as(&vault, &desk, "identity/group", members(json!([bob])), 204).await;
    expect_help(&vault, &desk, &ada, true).await;

    slapd.rename("ada", "king");
    expect_help(&vault, &desk, &ada, false).await;
    drop(slapd);
    post_as(&vault, &desk, "identity/entity", json!({"id": ada, "disabled": false}), 503).await;
}

/// Regression test: the help desk's own login enrolled the second factor of an admin who had not logged in yet.
#[tokio::test]
async fn a_possible_admin_gets_no_second_login_and_a_promotion_names_them_all() {
    let (_slapd, vault) = with_directory().await;
    let desk = help_desk(&vault).await;
    post(&vault, "sys/auth/userpass", json!({"type": "userpass"})).await;
    let link = async |entity: &Value, method: &str, name: &str, status| {
        let accessor = get(&vault, &format!("sys/auth/{method}")).await["data"]["accessor"].take();
        let alias = json!({"name": name, "mount_accessor": accessor, "canonical_id": entity});
        post_as(&vault, &desk, "identity/entity-alias", alias, status).await["data"]["canonical_id"].take()
    };
    let bob = link(&Value::Null, "ldap", "bob", 200).await;
    link(&bob, "userpass", "mole", 200).await;
    let promoted =
        post(&vault, "identity/group", json!({"roles": "admin", "member_entity_ids": [bob]})).await;
    assert!(promoted["warnings"].to_string().contains("ldap/bob, userpass/mole"), "{promoted}");

    post(&vault, "auth/ldap/groups/unix", json!({"token_roles": "admin"})).await;
    link(&link(&Value::Null, "userpass", "desk", 200).await, "ldap", "ada", 403).await;
    link(&link(&Value::Null, "ldap", "ada", 200).await, "userpass", "other", 403).await;
}

#[tokio::test]
async fn an_admin_login_role_protects_everyone_whom_its_claims_may_admit() {
    let vault = start();
    let issuer = JwtIssuer::generate();
    let desk = help_desk(&vault).await;
    post(&vault, "sys/auth/jwt", json!({"type": "jwt"})).await;
    post(&vault, "auth/jwt/config", json!({"jwt_validation_pubkeys": [issuer.public_key_pem()]})).await;
    for (name, team, role) in [("staff", "all", json!([])), ("admins", "ops", json!(["admin"]))] {
        let claims = json!({"teams": team});
        let fields = json!({"role_type": "jwt", "user_claim": "sub", "groups_claim": "teams", "bound_claims": claims, "token_roles": role});
        post(&vault, &format!("auth/jwt/role/{name}"), fields).await;
    }
    for (name, teams, is_allowed) in [("ada", json!(["all", "ops"]), false), ("bob", json!(["all"]), true)] {
        let login = json!({"role": "staff", "jwt": issuer.sign(json!({"sub": name, "teams": teams}))});
        let entity = post_as(&vault, "", "auth/jwt/login", login, 200).await["auth"]["entity_id"].take();
        expect_help(&vault, &desk, &entity, is_allowed).await;
    }
}

/// Regression test: a future admin counted as a member of every group, so that any group seemed to cover them.
#[tokio::test]
async fn a_requirement_for_future_admins_cannot_move_to_another_group() {
    let (_slapd, vault) = with_directory().await;
    let desk = help_desk(&vault).await;
    post(&vault, "auth/ldap/groups/admins", json!({"token_roles": "admin"})).await;
    post(&vault, "auth/ldap/groups/staff", json!({})).await;
    let path = "identity/mfa/login-enforcement/rule";
    post(&vault, path, json!({"mfa_method_ids": "app", "group_mappings": "ldap/admins"})).await;
    for (groups, status) in [("ldap/staff", 403), ("ldap/staff,ldap/admins", 204)] {
        post_as(&vault, &desk, path, json!({"mfa_method_ids": "app", "group_mappings": groups}), status)
            .await;
    }
}

/// Regression test: a child token with an inherited policy is an admin, and the guards saw only roles.
#[tokio::test]
async fn an_admin_policy_of_an_entity_or_group_counts() {
    let vault = start();
    let desk = help_desk(&vault).await;
    token_with(&vault, "boss", &[("*", "create read update delete list sudo")]).await;
    for kind in ["entity", "group"] {
        post_as(&vault, &desk, &format!("identity/{kind}"), json!({"policies": "boss"}), 403).await;
    }
    let entity = post(&vault, "identity/entity", json!({})).await["data"]["id"].take();
    post(&vault, "identity/group", json!({"policies": "boss", "member_entity_ids": [entity]})).await;
    expect_help(&vault, &desk, &entity, false).await;
}
