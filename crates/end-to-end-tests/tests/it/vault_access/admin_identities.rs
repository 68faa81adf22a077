//! The right to manage identities and auth methods does not lead to an admin role that a group or entity holds.

use serde_json::{Value, json};

use super::{Api, token};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::ADMIN;

/// The user `ada` is in the group `leads`, which is in `admins`, which has the admin role `ops`.
struct Team {
    api: Api,
    manager: String,
    /// The entities of the users.
    ada: Value,
    bob: Value,
    leads: Value,
}

impl Api {
    async fn create(&self, resource: &str, body: Value) -> Value {
        self.post(ADMIN, &format!("identity/{resource}"), body, 200).await["data"]["id"].take()
    }

    async fn alias(&self, method: &str, name: &str, owner: &Value) -> Value {
        let mount = self.send(ADMIN, "GET", &format!("sys/auth/{method}"), Value::Null, 200).await;
        json!({"name": name, "mount_accessor": mount["data"]["accessor"], "canonical_id": owner})
    }

    async fn log_in_as(&self, user: &str) -> Value {
        self.auth(&format!("auth/userpass/login/{user}"), json!({"password": "p"})).await
    }

    async fn expect_admin(&self, auth: &Value, expected: bool) {
        let request = self.0.request(reqwest::Method::GET, "/v1/roles").bearer_auth(token(auth));
        crate::vault::expect(request, if expected { 200 } else { 403 }).await;
    }
}

impl Team {
    async fn start() -> Team {
        let api = Api::start().await;
        api.set("sys/auth/jwt", json!({"type": "jwt"})).await;
        api.native("roles", json!({"name": "ops", "is_admin": true}), 201).await;
        api.native("roles", json!({"name": "shop"}), 201).await;
        for user in ["ada", "bob"] {
            api.set(&format!("auth/userpass/users/{user}"), json!({"password": "p"})).await;
        }
        let ada = api.log_in_as("ada").await["entity_id"].take();
        let bob = api.log_in_as("bob").await["entity_id"].take();
        let leads = api.create("group", json!({"name": "leads", "member_entity_ids": [ada]})).await;
        api.create("group", json!({"name": "admins", "roles": "ops", "member_group_ids": [leads]})).await;
        let all = "create read update delete sudo";
        let manager = api.limited(&[("auth/*", all), ("identity/*", all)]).await;
        Team { api, manager, ada, bob, leads }
    }

    async fn refuses(&self, path: &str, body: Value) {
        let refusal = self.api.post(&self.manager, path, body, 403).await;
        assert!(refusal.to_string().contains("only an admin"), "{path}: {refusal}");
    }
}

#[tokio::test]
async fn only_an_admin_changes_admin_identities() {
    let team = Team::start().await;
    let Team { api, manager, ada, bob, leads } = &team;
    let staff = json!({"name": "staff", "roles": "shop", "member_entity_ids": [ada, bob]});
    let staff = api.post(manager, "identity/group", staff, 200).await["data"]["id"].take();
    let external = api.create("group", json!({"type": "external", "roles": "admin"})).await;
    for (path, body) in [
        ("group", json!({"name": "new", "roles": "admin"})),
        ("group", json!({"name": "staff", "roles": "ops"})),
        ("entity", json!({"id": bob, "roles": "ops"})),
        ("group", json!({"name": "admins", "member_entity_ids": [bob]})),
        ("group", json!({"name": "leads", "member_entity_ids": [ada, bob]})),
        ("group", json!({"name": "admins", "member_group_ids": [leads, staff]})),
        ("group", json!({"name": "admins", "roles": []})),
        ("entity-alias", api.alias("jwt", "bob", ada).await),
        ("entity-alias", api.alias("userpass", "ada", &api.create("entity", json!({})).await).await),
        ("group-alias", api.alias("jwt", "everyone", &external).await),
        ("entity/merge", json!({"from_entity_ids": [ada], "to_entity_id": bob})),
        (
            "entity/merge",
            json!({"from_entity_ids": [api.create("entity", json!({})).await], "to_entity_id": ada}),
        ),
        ("entity/batch-delete", json!({"entity_ids": [ada]})),
    ] {
        team.refuses(&format!("identity/{path}"), body).await;
    }
    api.post(manager, "identity/group", json!({"roles": "later"}), 400).await;
    api.send(manager, "DELETE", "identity/group/name/leads", Value::Null, 403).await;
    api.expect_admin(&api.log_in_as("ada").await, true).await;
    api.expect_admin(&api.log_in_as("bob").await, false).await;
    api.set("identity/entity", json!({"id": ada, "disabled": true})).await;
    team.refuses("identity/entity", json!({"id": ada, "disabled": false})).await;
}

#[tokio::test]
async fn only_an_admin_controls_the_logins_of_admin_identities() {
    let team = Team::start().await;
    let (api, password) = (&team.api, json!({"password": "new"}));
    team.refuses("auth/userpass/users/ADA/password", password.clone()).await;
    api.send(ADMIN, "DELETE", "auth/userpass/users/ada", Value::Null, 204).await;
    team.refuses("auth/userpass/users/ada", password.clone()).await;
    api.post(&team.manager, "auth/userpass/users/bob/password", password, 204).await;

    api.create("entity-alias", api.alias("approle", "deploy", &team.ada).await).await;
    api.post(&team.manager, "auth/approle/role/own", json!({}), 204).await;
    team.refuses("auth/approle/role/own/role-id", json!({"role_id": "Deploy"})).await;
    api.set("auth/approle/role/own/role-id", json!({"role_id": "deploy"})).await;
    team.refuses("auth/approle/role/own/secret-id", json!({})).await;

    let keys = json!({"jwt_validation_pubkeys": [JwtIssuer::generate().public_key_pem()]});
    let role = json!({"role_type": "jwt", "user_claim": "job", "bound_subject": "a", "groups_claim": "job"});
    let external = api.create("group", json!({"type": "external", "roles": "ops"})).await;
    for (kind, owner) in [("entity-alias", &team.ada), ("group-alias", &external)] {
        let alias = api.create(kind, api.alias("jwt", "ops", owner).await).await;
        team.refuses("auth/jwt/config", keys.clone()).await;
        team.refuses("auth/jwt/role/a", role.clone()).await;
        api.send(
            ADMIN,
            "DELETE",
            &format!("identity/{kind}/id/{}", alias.as_str().unwrap()),
            Value::Null,
            204,
        )
        .await;
        api.post(&team.manager, "auth/jwt/role/a", role.clone(), 204).await;
    }
}

#[tokio::test]
async fn created_tokens_get_an_admin_role_only_when_an_admin_names_it() {
    let team = Team::start().await;
    let api = &team.api;
    team.refuses("auth/token/create", json!({"roles": "ops"})).await;
    team.refuses("auth/token/roles/ops", json!({"allowed_roles": "ops"})).await;
    api.set("auth/token/roles/ops", json!({"allowed_roles": "ops"})).await;
    team.refuses("auth/token/create/ops", json!({})).await;
    let ada = api.log_in_as("ada").await;
    for (role, is_admin) in [("shop", false), ("ops", true)] {
        let child =
            api.post(token(&ada), "auth/token/create", json!({"roles": role}), 200).await["auth"].take();
        api.expect_admin(&child, is_admin).await;
        let check = format!("admin/access?name=a&who={}", child["accessor"].as_str().unwrap());
        assert_eq!(api.native(&check, Value::Null, 200).await["findings"][0]["allowed"], is_admin);
    }
    api.set("identity/group/name/leads", json!({"member_entity_ids": []})).await;
    api.expect_admin(&ada, false).await;
}

#[tokio::test]
async fn admin_through_a_group_is_told_which_token_a_restore_needs() {
    let Team { api, .. } = Team::start().await;
    let request =
        api.0.request(reqwest::Method::POST, "/v1/restore").bearer_auth(token(&api.log_in_as("ada").await));
    let request =
        request.header("content-type", "application/x-ndjson").body(crate::backup::backup(&api.0).await);
    assert!(crate::vault::expect(request, 403).await.to_string().contains("--role admin"));
}

/// Regression test: a manager linked their own entity to an admin's login, and became an admin at that admin's next sign-in.
#[tokio::test]
async fn only_an_admin_links_logins_that_can_join_an_admin_group() {
    let team = Team::start().await;
    let Team { api, manager, bob, .. } = &team;
    let external = api.create("group", json!({"type": "external"})).await;
    api.create("group-alias", api.alias("jwt", "ops", &external).await).await;
    let other = api.create("entity", json!({})).await;
    let alias = api.alias("jwt", "other", &other).await;
    let alias = api.post(manager, "identity/entity-alias", alias, 200).await["data"]["id"].take();
    api.set("identity/group/name/leads", json!({"member_group_ids": [external]})).await;
    let without_alias = api.create("entity", json!({})).await;
    for (path, body) in [
        ("entity-alias", api.alias("jwt", "boss", bob).await),
        ("entity-alias", api.alias("userpass", "bob", &other).await),
        ("entity-alias", json!({"id": alias, "name": "boss"})),
        ("entity/merge", json!({"from_entity_ids": [other], "to_entity_id": bob})),
        ("entity/merge", json!({"from_entity_ids": [without_alias], "to_entity_id": other})),
    ] {
        team.refuses(&format!("identity/{path}"), body).await;
    }
    api.post(manager, "identity/entity", json!({"id": other, "roles": "shop"}), 204).await;
    api.post(manager, "identity/entity-alias", api.alias("approle", "job", bob).await, 200).await;
    api.create("entity-alias", api.alias("jwt", "bob", bob).await).await;
}
