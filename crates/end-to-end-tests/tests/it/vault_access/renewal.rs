//! A renewal obeys the current settings of the token's user or role.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Api, token};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::{ADMIN, expect};

/// Renews in all three ways, and returns the last TTL.
pub(super) async fn renew(api: &Api, auth: &Value, status: u16) -> Option<u64> {
    api.post(ADMIN, "auth/token/renew", json!({"token": token(auth)}), status).await;
    api.post(ADMIN, "auth/token/renew-accessor", json!({"accessor": auth["accessor"]}), status).await;
    let renewed = api.post(token(auth), "auth/token/renew-self", json!({"increment": "700h"}), status).await;
    renewed["auth"]["lease_duration"].as_u64()
}

/// Returns the warnings of a write, which has a body only for them.
async fn notices(api: &Api, path: &str, change: Value) -> String {
    let response = api.0.admin(Method::POST, &format!("/v1/{path}")).json(&change).send().await.unwrap();
    let status = response.status();
    let said = crate::vault::notices(response).await;
    assert_eq!(status, if said.is_empty() { 204 } else { 200 }, "{said}");
    said
}

/// Makes a write that must warn, with this reason.
pub(super) async fn stop_renewals(api: &Api, path: &str, change: Value, reason: &str) {
    let said = notices(api, path, change).await;
    assert!(said.contains("stops the renewal of running tokens") && said.contains(reason), "{said}");
}

/// Writes `shop`, two policies that leave its rights alone, and three that each restrict it in another way.
pub(super) async fn write_policies(api: &Api) {
    for (name, path, rule) in [
        ("shop", "shop/*", r#"capabilities = ["read", "update"]"#),
        ("flags", "flags", r#"capabilities = ["read"]"#),
        ("no-payroll", "payroll", r#"capabilities = ["deny"]"#),
        ("no-cards", "shop/cards", r#"capabilities = ["deny"]"#),
        ("read-cards", "shop/cards", r#"capabilities = ["read"]"#),
        (
            "few-fields",
            "shop/cards",
            "capabilities = [\"read\", \"update\"]\ndenied_parameters = { \"data\" = [] }",
        ),
    ] {
        let policy = format!("path \"secret/data/{path}\" {{\n{rule}\n}}");
        api.set(&format!("sys/policies/acl/{name}"), json!({"policy": policy})).await;
    }
}

#[tokio::test]
async fn demoted_user_cannot_renew() {
    let api = Api::start().await;
    for demotion in [json!({"token_policies": "shop"}), json!({"token_roles": []})] {
        let user = json!({"password": "p", "token_policies": "prod", "token_roles": "admin"});
        api.set("auth/userpass/users/lead", user).await;
        let auth = api.auth("auth/userpass/login/lead", json!({"password": "p"})).await;
        renew(&api, &auth, 200).await;
        stop_renewals(&api, "auth/userpass/users/lead", demotion, "a login no longer gives the").await;
        renew(&api, &auth, 400).await;
    }
}

#[tokio::test]
async fn restricted_or_deleted_token_role_stops_renewals() {
    let api = Api::start().await;
    let path = "auth/token/roles/job";
    for (method, change) in [
        ("POST", json!({"allowed_policies": "shop"})),
        ("POST", json!({"renewable": false})),
        ("DELETE", Value::Null),
    ] {
        api.set(path, json!({"allowed_policies": "prod", "renewable": true})).await;
        let auth = api.auth("auth/token/create/job", json!({})).await;
        renew(&api, &auth, 200).await;
        let write = api.0.admin(method.parse().unwrap(), &format!("/v1/{path}")).json(&change);
        assert!(expect(write, 200).await["warnings"].to_string().contains("stops the renewal"));
        renew(&api, &auth, 400).await;
    }
}

#[tokio::test]
async fn removed_period_no_longer_applies() {
    let api = Api::start().await;
    api.set("auth/approle/role/shop", json!({"role_id": "shop", "token_period": 3600})).await;
    let auth = api.auth("auth/approle/login", api.secret_id(json!({})).await).await;
    assert!(renew(&api, &auth, 200).await.unwrap() > 3500);
    api.set("auth/approle/role/shop", json!({"token_period": 0, "token_max_ttl": 600})).await;
    assert!(renew(&api, &auth, 200).await.unwrap() <= 600);
}

/// Regression test: any added policy made the running tokens unrenewable.
#[tokio::test]
async fn a_token_renews_with_its_own_rights_unless_it_would_escape_a_restriction() {
    let api = Api::start().await;
    write_policies(&api).await;
    api.set("auth/userpass/users/lead", json!({"password": "p", "token_policies": "shop"})).await;
    api.set("auth/approle/role/shop", json!({"role_id": "shop", "token_policies": "shop"})).await;
    for (source, login, credentials) in [
        ("auth/userpass/users/lead", "auth/userpass/login/lead", json!({"password": "p"})),
        ("auth/approle/role/shop", "auth/approle/login", api.secret_id(json!({})).await),
    ] {
        let auth = api.auth(login, credentials.clone()).await;
        for harmless in ["Shop,default", "shop,no-payroll", "shop,missing", "shop,flags"] {
            assert_eq!(notices(&api, source, json!({"token_policies": harmless})).await, "");
            renew(&api, &auth, 200).await;
        }
        api.send(token(&auth), "GET", "secret/data/flags", Value::Null, 403).await;

        let later = api.auth(login, credentials).await;
        stop_renewals(&api, source, json!({"token_policies": "shop"}), "no longer gives the policy flags")
            .await;
        renew(&api, &later, 400).await;
        for restriction in ["no-cards", "read-cards", "few-fields"] {
            renew(&api, &auth, 200).await;
            stop_renewals(&api, source, json!({"token_policies": ["shop", restriction]}), restriction).await;
            renew(&api, &auth, 400).await;
            for harmless in [json!({"token_ttl": "15m"}), json!({"token_policies": "shop"})] {
                assert_eq!(notices(&api, source, harmless).await, "");
            }
        }
    }
    let write = api.0.admin(Method::POST, "/v1/auth/approle/role/shop/policies");
    let written = expect(write.json(&json!({"token_policies": "other"})), 200).await;
    assert!(written["warnings"].to_string().contains("no longer gives the policy shop"), "{written}");
}

/// Regression test: it renewed until its maximum TTL.
#[tokio::test]
async fn a_jwt_login_renews_only_while_its_role_admits_its_claims() {
    const ROLE: &str = "auth/jwt/role/ci";
    let api = Api::start().await;
    let issuer = JwtIssuer::generate();
    api.set("sys/auth/jwt", json!({"type": "jwt"})).await;
    api.set("auth/jwt/config", json!({"jwt_validation_pubkeys": [issuer.public_key_pem()]})).await;
    let role = json!({
        "role_type": "jwt", "user_claim": "sub", "bound_audiences": "vault", "bound_subject": "",
        "bound_claims": {"repo": "org/app"}, "bound_claims_type": "string",
    });
    api.set(ROLE, role.clone()).await;
    let jwt = issuer.sign(json!({"sub": "job", "aud": "vault", "repo": "org/app", "ref": "dev"}));
    let auth = api.auth("auth/jwt/login", json!({"role": "ci", "jwt": jwt})).await;
    for harmless in [
        role.clone(),
        json!({"bound_claims": {"repo": ["org/other", "org/app"]}, "bound_audiences": "other,vault"}),
        json!({"bound_claims": {"repo": "org/*"}, "bound_claims_type": "glob", "bound_subject": "job"}),
    ] {
        assert!(!notices(&api, ROLE, harmless).await.contains("stops the renewal"));
        renew(&api, &auth, 200).await;
    }
    for (narrower, reason) in [
        (json!({"bound_claims": {"repo": "org/other"}}), "bound_claims"),
        (json!({"bound_claims": {"repo": "org/app", "ref": "main"}}), "bound_claims"),
        (json!({"bound_subject": "another"}), "bound_subject"),
        (json!({"bound_audiences": "other"}), "bound_audiences"),
    ] {
        stop_renewals(&api, ROLE, narrower, reason).await;
        renew(&api, &auth, 400).await;
        api.send(token(&auth), "GET", "auth/token/lookup-self", Value::Null, 200).await;
        api.set(ROLE, role.clone()).await;
        renew(&api, &auth, 200).await;
    }
}

#[tokio::test]
async fn an_approle_login_does_not_renew_after_a_condition_that_it_did_not_meet() {
    const ROLE: &str = "auth/approle/role/shop";
    let api = Api::start().await;
    let role = json!({"role_id": "shop", "bind_secret_id": false, "secret_id_bound_cidrs": "127.0.0.0/8"});
    api.set(ROLE, role.clone()).await;
    let auth = api.auth("auth/approle/login", json!({"role_id": "shop"})).await;
    for (narrower, reason) in [
        (json!({"bind_secret_id": true}), "requires a secret ID"),
        (json!({"secret_id_bound_cidrs": "192.0.2.0/24"}), "secret_id_bound_cidrs"),
    ] {
        stop_renewals(&api, ROLE, narrower, reason).await;
        renew(&api, &auth, 400).await;
        api.set(ROLE, role.clone()).await;
        renew(&api, &auth, 200).await;
    }
}
