//! Auth method configuration: typos must not widen access, and disabling a method revokes its tokens.

use reqwest::Method;
use serde_json::{Value, json};

use crate::audit_log::records;
use crate::vault::{Vault, expect};

/// Ignoring `bound_claim`, a typo for `bound_claims`, would let any GitHub job log in with the role.
#[tokio::test]
async fn rejects_misspelled_limits_and_warns_on_unknown_fields() {
    let vault = Vault::start(&[]);
    vault.expect(Method::POST, "/v1/sys/auth/github", json!({"type": "jwt"}), 204).await;
    let role = |own: Value| {
        let mut role =
            json!({"role_type": "jwt", "user_claim": "sub", "bound_audiences": "https://vault.example"});
        role.as_object_mut().unwrap().extend(own.as_object().unwrap().clone());
        role
    };
    let path = "/v1/auth/github/role/shop";
    let mistyped = role(json!({"bound_claim": {"repository": "org/shop"}}));
    let refused = vault.expect(Method::POST, path, mistyped, 400).await;
    assert!(refused["errors"][0].as_str().unwrap().contains("did you mean bound_claims?"), "{refused}");
    vault.expect(Method::GET, path, Value::Null, 404).await;

    let odd =
        role(json!({"bound_claims": {"repository": "org/shop"}, "colour": "red", "token_roles": "shop"}));
    let response = vault.expect(Method::POST, path, odd, 200).await;
    let warnings = response["warnings"].to_string();
    assert!(warnings.contains("[colour]") && warnings.contains("does not exist"), "{response}");
    let last = records(&vault).into_iter().rfind(|record| record["action"] == "login_setting.write").unwrap();
    assert_eq!(last["status"], 200, "audited status should match the response");
    let plain = role(json!({"bound_claims": {"repository": "org/shop"}, "max_age": 0}));
    vault.expect(Method::POST, path, plain, 204).await;

    let created = vault.expect(Method::POST, "/v1/auth/token/create", json!({"policy": "shop"}), 400).await;
    assert!(created["errors"][0].as_str().unwrap().contains("did you mean policies?"), "{created}");
}

/// Regression test: deprecated field names used to be ignored.
#[tokio::test]
async fn honors_deprecated_field_names() {
    let vault = Vault::start(&[]);
    for kind in ["approle", "userpass"] {
        vault.expect(Method::POST, &format!("/v1/sys/auth/{kind}"), json!({"type": kind}), 204).await;
    }
    let network = json!(["192.0.2.0/24"]);
    let role = json!({"bound_cidr_list": network, "bound_cidrs": network, "num_uses": 3});
    vault.expect(Method::POST, "/v1/auth/approle/role/shop", role, 204).await;
    let role = vault.expect(Method::GET, "/v1/auth/approle/role/shop", Value::Null, 200).await;
    assert_eq!(role["data"]["secret_id_bound_cidrs"], network);
    assert_eq!(role["data"]["token_bound_cidrs"], network);
    assert_eq!(role["data"]["token_num_uses"], 3);
    let ada = json!({"password": "right", "bound_cidrs": network});
    vault.expect(Method::POST, "/v1/auth/userpass/users/ada", ada, 204).await;
    let login =
        vault.request(Method::POST, "/v1/auth/userpass/login/ada").json(&json!({"password": "right"}));
    expect(login, 400).await;
}

/// Terraform compares what it wrote with what it reads, so any difference is a change in every plan.
#[tokio::test]
async fn reads_fields_back_as_written() {
    let vault = Vault::start(&[]);
    for kind in ["approle", "jwt", "userpass"] {
        vault.expect(Method::POST, &format!("/v1/sys/auth/{kind}"), json!({"type": kind}), 204).await;
    }
    let claims = json!({"ref": "main", "repository": ["org/a", "org/b"]});
    let records = [
        ("auth/userpass/users/ada", json!({"password": "right", "policies": ["shop"], "ttl": 60})),
        ("auth/approle/role/shop", json!({"token_policies": ["z", "a"], "alias_metadata": {"team": "a"}})),
        ("auth/jwt/role/shop", json!({"role_type": "jwt", "user_claim": "sub", "bound_claims": claims})),
        ("auth/token/roles/shop", json!({"allowed_entity_aliases": ["ci"]})),
    ];
    for (path, fields) in records {
        let path = format!("/v1/{path}");
        let written = vault.admin(Method::POST, &path).json(&fields).send().await.unwrap();
        assert!(written.status().is_success(), "{path}: {}", written.text().await.unwrap());
        let read = vault.expect(Method::GET, &path, Value::Null, 200).await;
        for (name, value) in fields.as_object().unwrap().iter().filter(|(name, _)| *name != "password") {
            assert_eq!(read["data"][name], *value, "{path}: {name}");
        }
    }
}

/// `bao auth disable` is documented to revoke the method's tokens immediately.
#[tokio::test]
async fn disabling_method_revokes_tokens() {
    let vault = Vault::start(&[]);
    vault.expect(Method::POST, "/v1/sys/auth/people", json!({"type": "userpass"}), 204).await;
    vault.expect(Method::POST, "/v1/auth/people/users/ada", json!({"password": "right"}), 204).await;
    let login = vault.request(Method::POST, "/v1/auth/people/login/ada").json(&json!({"password": "right"}));
    let issued = expect(login, 200).await;
    let token = issued["auth"]["client_token"].as_str().unwrap();
    let own = || vault.request(Method::GET, "/v1/auth/token/lookup-self").header("x-vault-token", token);
    expect(own(), 200).await;
    vault.expect(Method::DELETE, "/v1/sys/auth/people", Value::Null, 204).await;
    expect(own(), 403).await;
    vault.expect(Method::POST, "/v1/sys/auth/people", json!({"type": "userpass"}), 204).await;
    vault.expect(Method::POST, "/v1/auth/people/users/ada", json!({"password": "right"}), 204).await;
    expect(own(), 403).await;
}

/// Listing `oidc` as `jwt` would make Terraform recreate the method on every run.
#[tokio::test]
async fn lists_method_with_original_type() {
    let vault = Vault::start(&[]);
    for kind in ["jwt", "oidc"] {
        vault.expect(Method::POST, &format!("/v1/sys/auth/{kind}"), json!({"type": kind}), 204).await;
    }
    let list = vault.expect(Method::GET, "/v1/sys/auth", Value::Null, 200).await;
    assert_eq!([&list["data"]["jwt/"]["type"], &list["data"]["oidc/"]["type"]], ["jwt", "oidc"]);
}
