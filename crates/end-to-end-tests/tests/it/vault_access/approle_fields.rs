//! The routes for single fields of an AppRole, and the tidy routes.

use serde_json::{Value, json};

use super::Api;
use crate::terminal::run;
use crate::vault::ADMIN;

const ROLE: &str = "auth/approle/role/shop";
const POLICIES: &str = "auth/approle/role/shop/policies";

async fn read(api: &Api, path: &str) -> Value {
    api.send(ADMIN, "GET", path, Value::Null, 200).await["data"].take()
}

/// Whether a review says that the policy `limited` can do this to the role's policies.
fn is_listed(api: &Api, action: &str) -> bool {
    let output = run(&api.0, &["access", "who-can", action, &format!("/{POLICIES}")]);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).contains("limited")
}

#[tokio::test]
async fn each_route_changes_only_its_field() {
    let api = Api::start().await;
    api.set(ROLE, json!({"token_explicit_max_ttl": 900})).await;
    let original = read(&api, ROLE).await;
    for (route, field, value) in [
        ("policies", "token_policies", json!(["a"])),
        ("period", "token_period", json!(30)),
        ("secret-id-bound-cidrs", "secret_id_bound_cidrs", json!(["10.0.0.0/8"])),
        ("secret-id-num-uses", "secret_id_num_uses", json!(2)),
        ("secret-id-ttl", "secret_id_ttl", json!(40)),
        ("token-bound-cidrs", "token_bound_cidrs", json!(["10.0.0.0/8"])),
        ("token-max-ttl", "token_max_ttl", json!(50)),
        ("token-num-uses", "token_num_uses", json!(3)),
        ("token-ttl", "token_ttl", json!(60)),
    ] {
        let path = format!("{ROLE}/{route}");
        api.set(&path, json!({field: value})).await;
        assert_eq!(read(&api, &path).await, json!({field: value}));
        api.send(ADMIN, "DELETE", &path, Value::Null, 204).await;
        assert_eq!(read(&api, ROLE).await, original, "{route}");
    }
    api.post(ADMIN, &format!("{ROLE}/token-ttl"), json!({"token_ttl": 0, "policies": "a"}), 200).await;
    assert_eq!(read(&api, ROLE).await, original);
    api.post(ADMIN, "auth/approle/role/none/policies", json!({"policies": "a"}), 404).await;

    let bind = format!("{ROLE}/bind-secret-id");
    api.post(ADMIN, &bind, json!({"bind_secret_id": false}), 400).await;
    api.set(&format!("{ROLE}/bound-cidr-list"), json!({"bound_cidr_list": "10.0.0.0/8"})).await;
    api.post(ADMIN, &format!("{ROLE}/secret-id-bound-cidrs"), json!({"secret_id_bound_cidrs": []}), 400)
        .await;
    api.set(&bind, json!({"bind_secret_id": false})).await;
    api.send(ADMIN, "DELETE", &format!("{ROLE}/secret-id-bound-cidrs"), Value::Null, 400).await;
    api.send(ADMIN, "DELETE", &bind, Value::Null, 204).await;
    assert_eq!(read(&api, &bind).await, json!({"bind_secret_id": true}));
}

#[tokio::test]
async fn field_routes_allow_no_escalation() {
    let api = Api::start().await;
    api.set(ROLE, json!({})).await;
    let everything = r#"path "*" { capabilities = ["update", "sudo"] }"#;
    api.set("sys/policies/acl/everything", json!({"policy": everything})).await;
    for rules in [
        vec![("auth/approle/role/shop/*", "update delete")],
        vec![("auth/approle/*", "update delete"), (ROLE, "deny")],
    ] {
        let limited = api.limited(&rules).await;
        api.post(&limited, POLICIES, json!({"policies": "a"}), 403).await;
        api.send(&limited, "DELETE", POLICIES, Value::Null, 403).await;
        assert!(!is_listed(&api, "update"));
    }
    for pattern in ["auth/approle/role/+/policies", "auth/approle/*"] {
        let limited = api.limited(&[(pattern, "update delete")]).await;
        api.post(&limited, POLICIES, json!({"policies": "a"}), 204).await;
        assert!(is_listed(&api, "update"));
        api.post(&limited, POLICIES, json!({"policies": "root"}), 400).await;
        api.post(&limited, POLICIES, json!({"policies": "everything"}), 403).await;
        api.post(&limited, POLICIES, json!({"policies": "a", "token_roles": "admin"}), 400).await;
    }
    api.set(ROLE, json!({"token_roles": "admin"})).await;
    let limited = api.limited(&[("auth/approle/*", "update delete")]).await;
    api.send(&limited, "DELETE", &format!("{ROLE}/token-bound-cidrs"), Value::Null, 403).await;
}

/// Regression test: a wildcard read the fields of a role that the token could not read.
#[tokio::test]
async fn reading_a_field_needs_the_role_or_a_rule_that_names_it() {
    let api = Api::start().await;
    api.set(ROLE, json!({})).await;
    for (rules, status) in [
        (vec![("auth/approle/role/*", "read"), (ROLE, "deny")], 403),
        (vec![("auth/approle/role/shop/*", "read")], 403),
        (vec![("auth/approle/role/*", "read")], 200),
        (vec![("auth/approle/role/+/policies", "read")], 200),
    ] {
        let answer = api.send(&api.limited(&rules).await, "GET", POLICIES, Value::Null, status).await;
        assert_eq!(answer.to_string().contains("or read on the role"), status == 403, "{answer}");
        assert_eq!(is_listed(&api, "read"), status == 200, "{rules:?}");
    }
}

#[tokio::test]
async fn tidying_needs_update() {
    let api = Api::start().await;
    for path in ["auth/token/tidy", "auth/approle/tidy/secret-id"] {
        for (granted, status) in [("create read", 403), ("update", 202)] {
            api.post(&api.limited(&[(path, granted)]).await, path, Value::Null, status).await;
        }
    }
}
