//! Which capability a management call needs, and what it may change.

use serde_json::{Value, json};

use super::Api;
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn deny_holds_for_every_spelling() {
    let api = Api::start().await;
    let denied = ["sys/policies/acl/limited", "sys/policy/limited", "auth/userpass/users/Lead"];
    let mut rules = vec![("*", "create read update delete")];
    rules.extend(denied.map(|path| (path, "deny")));
    let token = api.limited(&rules).await;
    let body = json!({"policy": r#"path "*" { capabilities = ["sudo"] }"#});
    api.post(&token, "sys/policies/acl/Other", body.clone(), 204).await;
    for path in [
        "sys/policies/acl/Limited",
        "sys/policies/acl/%4cimited/",
        "sys/policy/LIMITED",
        "auth/userpass/users/lead",
        "auth/userpass/users/LEAD",
    ] {
        for method in ["GET", "POST", "DELETE"] {
            api.send(&token, method, path, body.clone(), 403).await;
        }
    }
}

/// Regression: these became separate policies, and deleting `limited/` deleted `limited`.
#[tokio::test]
async fn ambiguous_policy_names_are_rejected() {
    let api = Api::start().await;
    let token = api.limited(&[("*", "update")]).await;
    let body = json!({"policy": r#"path "a" { capabilities = ["read"] }"#});
    for (name, status) in [("%2Flimited", 400), (".%2Flimited", 400), ("x%2F..%2Flimited", 400), ("x/y", 204)]
    {
        api.post(&token, &format!("sys/policies/acl/{name}"), body.clone(), status).await;
    }
}

#[tokio::test]
async fn deny_stops_a_list_with_or_without_a_slash() {
    let api = Api::start().await;
    for rule in ["auth/approle/role", "auth/approle/role/"] {
        let token = api.limited(&[("auth/*", "list"), (rule, "deny")]).await;
        for (method, suffix) in [("LIST", ""), ("LIST", "/"), ("GET", "?list=true")] {
            api.send(&token, method, &format!("auth/approle/role{suffix}"), Value::Null, 403).await;
        }
    }
}

#[tokio::test]
async fn create_adds_and_update_changes() {
    let api = Api::start().await;
    for method in ["jwt", "kubernetes"] {
        api.set(&format!("sys/auth/{method}"), json!({"type": method})).await;
    }
    let account = json!({"bound_service_account_names": "a", "bound_service_account_namespaces": "a"});
    for (folder, body) in [
        ("userpass/users", json!({"password": "p"})),
        ("approle/role", json!({})),
        ("token/roles", json!({})),
        ("jwt/role", json!({"role_type": "jwt", "user_claim": "sub", "bound_subject": "a"})),
        ("jwt/group", json!({})),
        ("kubernetes/role", account),
    ] {
        for (capability, status) in [("update", 403), ("create", 204), ("create", 403), ("update", 204)] {
            let token = api.limited(&[("auth/*", capability)]).await;
            api.post(&token, &format!("auth/{folder}/a"), body.clone(), status).await;
        }
    }
    let token = api.limited(&[("auth/*", "create")]).await;
    for path in [
        "userpass/users/a/password",
        "userpass/users/a/policies",
        "approle/role/a/role-id",
        "approle/role/a/secret-id",
        "jwt/config",
    ] {
        api.post(&token, &format!("auth/{path}"), json!({}), 403).await;
    }
}

#[tokio::test]
async fn password_and_policies_endpoints_change_only_their_field() {
    let api = Api::start().await;
    let user = "auth/userpass/users/lead";
    api.set(user, json!({"password": "first", "token_bound_cidrs": "127.0.0.0/8"})).await;
    api.post(ADMIN, &format!("{user}/password"), json!({"password": ""}), 400).await;
    api.post(ADMIN, "auth/userpass/users/laed/password", json!({"password": "p"}), 400).await;
    let body =
        json!({"token_policies": "shop", "token_bound_cidrs": [], "token_roles": "admin", "password": "p"});
    api.post(ADMIN, &format!("{user}/policies"), body, 200).await;
    api.auth("auth/userpass/login/lead", json!({"password": "first"})).await;
    api.post(ADMIN, &format!("{user}/password"), json!({"password": "p", "token_policies": "x"}), 200).await;
    let auth = api.auth("auth/userpass/login/lead", json!({"password": "p"})).await;
    assert_eq!(auth["policies"], json!(["default", "shop"]));
    let stored = api.send(ADMIN, "GET", user, Value::Null, 200).await;
    assert_eq!(stored["data"]["token_bound_cidrs"], json!(["127.0.0.0/8"]));
}

#[tokio::test]
async fn policy_write_warns_while_reads_need_no_token() {
    let api = Api(Vault::start(&[("VAULT_READ_AUTH", "none")]));
    let body = json!({"policy": r#"path "secret/*" { capabilities = ["deny"] }"#});
    let response = api.post(ADMIN, "sys/policies/acl/none", body, 200).await;
    assert!(response["warnings"][0].as_str().unwrap().contains("VAULT_READ_AUTH"), "{response}");
    let Api(mut vault) = api;
    vault.terminate();
    assert!(
        vault
            .log()
            .lines()
            .any(|line| line.contains("VAULT_READ_AUTH") && line.contains(r#""policy":"none""#))
    );
}
