//! Group mappings apply at login and at renewal, however many groups a user has.

use serde_json::{Value, json};

use super::Api;
use super::renewal::{renew, stop_renewals, write_policies};
use crate::jwt_issuer::JwtIssuer;

async fn start() -> (Api, JwtIssuer) {
    let (api, issuer) = (Api::start().await, JwtIssuer::generate());
    api.set("sys/auth/jwt", json!({"type": "jwt"})).await;
    api.set("auth/jwt/group/staff", json!({"token_policies": "staff"})).await;
    api.set("auth/jwt/group/others", json!({"token_policies": "others"})).await;
    api.set("auth/jwt/config", json!({"jwt_validation_pubkeys": [issuer.public_key_pem()]})).await;
    let role = json!({"user_claim": "sub", "bound_subject": "a", "groups_claim": "groups"});
    api.set("auth/jwt/role/a", role).await;
    (api, issuer)
}

/// Logs in as a member of `count` numbered groups, followed by `staff`.
async fn log_in(api: &Api, issuer: &JwtIssuer, count: usize) -> Value {
    let groups: Vec<_> = (0..count).map(|number| format!("g{number}")).chain(["staff".to_owned()]).collect();
    let jwt = issuer.sign(json!({"sub": "a", "groups": groups}));
    api.auth("auth/jwt/login", json!({"role": "a", "jwt": jwt})).await
}

#[tokio::test]
async fn applies_a_mapping_after_many_unmapped_groups() {
    let (api, issuer) = start().await;
    assert_eq!(log_in(&api, &issuer, 1_000).await["policies"], json!(["default", "staff"]));
}

#[tokio::test]
async fn renewal_fails_after_a_group_gains_a_restriction() {
    // The names of 1,000 groups are too long to be recorded in the token.
    for count in [1, 1_000] {
        let (api, issuer) = start().await;
        write_policies(&api).await;
        api.set("auth/jwt/group/others", json!({"token_policies": "no-cards"})).await;
        for (group, policies) in [("staff", "shop,flags,read-cards"), ("g0", "no-cards")] {
            api.set("auth/jwt/group/staff", json!({"token_policies": "shop"})).await;
            let auth = log_in(&api, &issuer, count).await;
            api.set("auth/jwt/group/others", json!({"token_policies": "others,no-cards"})).await;
            api.set("auth/jwt/group/staff", json!({"token_policies": "shop,flags"})).await;
            renew(&api, &auth, 200).await;
            let change = json!({"token_policies": policies});
            stop_renewals(&api, &format!("auth/jwt/group/{group}"), change, "-cards").await;
            renew(&api, &auth, 400).await;
        }
    }
}

#[tokio::test]
async fn renewal_ignores_a_new_mapping_of_another_group() {
    let (api, issuer) = start().await;
    let auth = log_in(&api, &issuer, 10).await;
    api.set("auth/jwt/group/new", json!({"token_policies": "new"})).await;
    renew(&api, &auth, 200).await;
}
