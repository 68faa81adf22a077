//! The right to manage an auth method does not lead to an admin role.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Api, token};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::ADMIN;

/// Returns a vault with every auth method, and a non-admin token that manages them.
async fn start() -> (Api, String) {
    let api = Api::start().await;
    for method in ["jwt", "kubernetes", "cert"] {
        api.set(&format!("sys/auth/{method}"), json!({"type": method})).await;
    }
    let manager = api.limited(&[("auth/*", "create read update delete")]).await;
    (api, manager)
}

fn jwt_role() -> Value {
    json!({"role_type": "jwt", "user_claim": "sub", "bound_subject": "a"})
}

fn kubernetes_role() -> Value {
    json!({"bound_service_account_names": "a", "bound_service_account_namespaces": "a"})
}

fn with_role(body: &Value, role: &str) -> Value {
    let mut body = body.clone();
    body["token_roles"] = json!(role);
    body
}

#[tokio::test]
async fn only_an_admin_assigns_an_admin_role_or_edits_its_login() {
    let (api, manager) = start().await;
    api.0.expect(Method::POST, "/v1/roles", json!({"name": "shop"}), 201).await;
    let certificate = rcgen::generate_simple_self_signed(["app.example".to_owned()]).unwrap().cert.pem();
    for (path, body) in [
        ("auth/userpass/users/a", json!({"password": "p"})),
        ("auth/approle/role/a", json!({})),
        ("auth/jwt/role/a", jwt_role()),
        ("auth/jwt/group/a", json!({})),
        ("auth/kubernetes/role/a", kubernetes_role()),
        ("auth/cert/certs/a", json!({"certificate": certificate})),
    ] {
        for (role, status) in [("admin", 403), ("missing", 403), ("shop", 204), ("missing", 403)] {
            api.post(&manager, path, with_role(&body, role), status).await;
        }
        api.set(path, with_role(&body, "admin")).await;
        api.post(&manager, path, with_role(&body, "shop"), 403).await;
        api.post(&manager, path, body, 403).await;
        api.send(&manager, "DELETE", path, Value::Null, 403).await;
        api.send(&manager, "GET", path, Value::Null, 200).await;
    }
}

#[tokio::test]
async fn only_an_admin_obtains_the_credentials_of_an_admin_login() {
    let (api, manager) = start().await;
    api.set("auth/userpass/users/a", json!({"password": "p", "token_roles": "admin"})).await;
    api.set("auth/approle/role/a", json!({"token_roles": "admin"})).await;
    let admin = api.auth("auth/userpass/login/a", json!({"password": "p"})).await;
    for (path, body, status) in [
        ("auth/userpass/users/A/password", json!({"password": "new"}), 204),
        ("auth/userpass/users/a/policies", json!({"token_policies": "shop"}), 204),
        ("auth/approle/role/a/role-id", json!({"role_id": "known"}), 204),
        ("auth/approle/role/a/secret-id", json!({}), 200),
        ("auth/approle/role/a/custom-secret-id", json!({"secret_id": "chosen-by-the-client"}), 200),
    ] {
        api.post(&manager, path, body.clone(), 403).await;
        api.post(token(&admin), path, body, status).await;
    }
    for (needs_secret_id, status) in [(true, 200), (false, 403)] {
        let role = json!({"bind_secret_id": needs_secret_id, "token_bound_cidrs": "127.0.0.0/8"});
        api.set("auth/approle/role/a", role).await;
        api.send(&manager, "GET", "auth/approle/role/a/role-id", Value::Null, status).await;
    }
}

#[tokio::test]
async fn admin_login_issuer_changes_require_admin() {
    let (api, manager) = start().await;
    let keys = json!({"jwt_validation_pubkeys": [JwtIssuer::generate().public_key_pem()]});
    let cluster = json!({"kubernetes_host": "https://cluster.example"});
    let mut with_groups = jwt_role();
    with_groups["groups_claim"] = json!("groups");
    for (login, login_body, path, body) in [
        ("auth/jwt/role/a", jwt_role(), "auth/jwt/config", keys.clone()),
        ("auth/jwt/group/a", json!({}), "auth/jwt/config", keys),
        ("auth/jwt/group/a", json!({}), "auth/jwt/role/b", with_groups),
        ("auth/kubernetes/role/a", kubernetes_role(), "auth/kubernetes/config", cluster),
    ] {
        api.set(login, with_role(&login_body, "admin")).await;
        api.post(&manager, path, body.clone(), 403).await;
        api.post(&manager, "auth/jwt/role/unrelated", jwt_role(), 204).await;
        api.send(ADMIN, "DELETE", login, Value::Null, 204).await;
        api.post(&manager, path, body, 204).await;
    }
}
