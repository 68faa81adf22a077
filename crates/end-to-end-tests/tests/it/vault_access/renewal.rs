//! A renewal obeys the current settings of the token's user or role.

use serde_json::{Value, json};

use super::{Api, token};
use crate::vault::ADMIN;

/// Renews in all three ways, and returns the last TTL.
pub(super) async fn renew(api: &Api, auth: &Value, status: u16) -> Option<u64> {
    api.post(ADMIN, "auth/token/renew", json!({"token": token(auth)}), status).await;
    api.post(ADMIN, "auth/token/renew-accessor", json!({"accessor": auth["accessor"]}), status).await;
    let renewed = api.post(token(auth), "auth/token/renew-self", json!({"increment": "700h"}), status).await;
    renewed["auth"]["lease_duration"].as_u64()
}

#[tokio::test]
async fn demoted_user_cannot_renew() {
    let api = Api::start().await;
    for demotion in [json!({"token_policies": "shop"}), json!({"token_roles": []})] {
        let user = json!({"password": "p", "token_policies": "prod", "token_roles": "admin"});
        api.set("auth/userpass/users/lead", user).await;
        let auth = api.auth("auth/userpass/login/lead", json!({"password": "p"})).await;
        renew(&api, &auth, 200).await;
        api.set("auth/userpass/users/lead", demotion).await;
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
        api.send(ADMIN, method, path, change, 204).await;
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

#[tokio::test]
async fn renewal_fails_after_the_source_gains_a_policy() {
    let api = Api::start().await;
    api.set("auth/userpass/users/lead", json!({"password": "p"})).await;
    api.set("auth/approle/role/shop", json!({"role_id": "shop"})).await;
    for (source, login, credentials) in [
        ("auth/userpass/users/lead", "auth/userpass/login/lead", json!({"password": "p"})),
        ("auth/approle/role/shop", "auth/approle/login", api.secret_id(json!({})).await),
    ] {
        for (equivalent, extended) in [("default", "shop"), ("Shop,default", "shop,no-prod")] {
            let auth = api.auth(login, credentials.clone()).await;
            api.set(source, json!({"token_policies": equivalent})).await;
            renew(&api, &auth, 200).await;
            api.set(source, json!({"token_policies": extended})).await;
            renew(&api, &auth, 400).await;
        }
    }
}
