//! Invitations by admins, help desks and owners.

use futures::future::join_all;
use serde_json::{Value, json};

use super::company::{Company, PROJECTS};
use super::{grant, in_shop};
use crate::agreement::caller::Caller;
use crate::callers::issue_token;
use crate::vault::{ADMIN, Vault};

const HELP_DESK: &str = r#"
path "auth/userpass/users/*" {
  capabilities = ["create"]
  allowed_parameters = { password = [], token_roles = [["admin"]], token_policies = [["staff"]] }
}
path "identity/entity-alias" { capabilities = ["update"] }
path "identity/group/name/invited-users" {
  capabilities = ["update"]
  allowed_parameters = { member_entity_ids = [] }
}"#;

fn invite(body: &Value) -> String {
    format!("POST /v1/admin/people/invite {body}")
}

#[tokio::test]
async fn parallel_invitations_succeed_and_a_refused_one_leaves_nothing() {
    let vault = Vault::start(&[]);
    let admin = Caller::sign_in(&vault, ADMIN).await;
    admin.expect(&invite(&json!({"name": "a", "mfa_method": "missing"})), 400).await;
    assert_eq!(admin.json("GET /v1/sys/auth").await["data"]["userpass/"], Value::Null);
    let requests = ["a", "b", "c", "d", "e"].map(|name| invite(&json!({"name": name})));
    join_all(requests.iter().map(|request| admin.expect(request, 201))).await;

    admin.json(&format!("POST /v1/sys/policies/acl/desk {}", json!({"policy": HELP_DESK}))).await;
    let desk =
        Caller::sign_in(&vault, &issue_token(&vault, json!({"name": "desk", "policies": ["desk"]})).await)
            .await;
    for refused in [
        json!({"name": "a"}),
        json!({"name": "g", "policies": ["desk"]}),
        json!({"name": "g", "roles": ["admin"]}),
    ] {
        desk.expect(&invite(&refused), 403).await;
    }
    desk.expect(&invite(&json!({"name": "f", "policies": ["staff"]})), 201).await;
    let group = admin.json("GET /v1/identity/group/name/invited-users").await;
    let users = admin.json("GET /v1/auth/userpass/users?list=true").await;
    for list in
        [&group["data"]["member_entity_ids"], &users["data"]["keys"], &admin.json("GET /v1/shares").await]
    {
        assert_eq!(list.as_array().unwrap().len(), 6, "{list}");
    }
}

#[tokio::test]
async fn owners_invite_only_new_people_and_only_to_their_project() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let to_shop = |name: &str| in_shop("invitations", &json!({"name": name, "access": {"prod": "read"}}));
    // The personal folder of this name is the other project.
    ada.expect(&to_shop("shop-eu"), 201).await;
    let replaced = ada.json(&to_shop("shop-eu")).await;
    let token = company.accept("shop-eu", replaced["code"].as_str().unwrap()).await;
    for (name, status) in [("shop/prod", 200), ("shop-eu/prod", 403), ("shared", 403)] {
        assert_eq!(company.read(&token, name).await, status, "{name}");
    }

    company.admin.json(&invite(&json!({"name": "pending"}))).await;
    ada.expect(&to_shop("eve"), 201).await;
    for (name, status) in [("eve", 409), ("userpass/eve", 204)] {
        let body = json!({"kind": "person", "name": name, "access": {"prod": "read"}});
        company.admin.expect(&format!("POST {PROJECTS}/shop-eu/access {body}"), status).await;
    }
    for name in ["BOB", "shop-eu", "former", "pending", "eve", "lee@example.com", "job"] {
        assert!(ada.expect(&to_shop(name), 400).await.contains("is or was in use"), "{name}");
    }
    ada.expect(&grant("group", "invited-users", "read"), 409).await;
    company.admin.json(&invite(&json!({"name": "eve", "policies": ["all"]}))).await;
    let eve = company.admin.json("GET /v1/auth/userpass/users/eve").await;
    assert_eq!(eve["data"]["token_no_default_policy"], false);
    company.post("identity/group/name/invited-users", json!({"policies": ["all"]})).await;
    ada.expect(&to_shop("new"), 409).await;
    company.admin.json(&format!("PATCH {PROJECTS}/shop {}", json!({"owners_may_invite": false}))).await;
    ada.expect(&to_shop("new"), 403).await;
}
