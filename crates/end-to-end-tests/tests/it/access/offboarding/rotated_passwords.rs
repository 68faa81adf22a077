//! A password counts as replaced only once the database and the vault refuse it.

use reqwest::Method;
use serde_json::{Value, json};

use crate::access::{get_as, post, texts, user, with_userpass};
use crate::backup::{backup, restore};
use crate::rotation::{FIRST, SECRET, secret, server};
use crate::vault::Vault;

async fn preview(vault: &Vault) -> Value {
    post(vault, "admin/people/confirm", json!({"name": "ada"})).await["exposure"].take()
}

async fn rotate(vault: &Vault) -> Value {
    vault.expect(Method::POST, &format!("{SECRET}/rotate"), Value::Null, 200).await;
    preview(vault).await
}

#[tokio::test]
async fn a_rotation_must_reach_the_account_that_they_know() {
    let server = server();
    server.sql("CREATE ROLE app_b LOGIN");
    let vault = with_userpass().await;
    let policy = json!({"policy": r#"path "secret/*" { capabilities = ["read"] }"#});
    post(&vault, "sys/policies/acl/reader", policy).await;
    let ada = user(&vault, "ada", json!({"token_policies": ["reader"]})).await;
    assert_eq!(preview(&vault).await["verdicts"], json!([]));
    let rotator =
        json!({"name": "db/rotator", "kind": "manual", "username": "rotator", "password": "of the rotator"});
    post(&vault, "secrets", rotator).await;
    let mut body = secret(&server, 86_400);
    // During a grace period, the vault itself would still accept the old password.
    body["grace_period_secs"] = json!(0);
    body["target"]["strategy"] = json!("alternating");
    body["target"]["roles"] = json!(["app", "app_b"]);
    body["target"]["login_secret"] = json!("db/rotator");
    post(&vault, "secrets", body).await;
    get_as(&vault, &ada, "secrets/db/app").await;

    let halfway = rotate(&vault).await;
    assert!(server.can_log_in("app", FIRST));
    assert_eq!(texts(&halfway["verdicts"], "/verdict"), ["unchanged"]);
    assert_eq!(texts(&halfway["items"], "/step"), ["rotate"]);
    assert_eq!(texts(&rotate(&vault).await["verdicts"], "/verdict"), ["rotated"]);
    assert!(!server.can_log_in("app", FIRST));

    // A restore leaves the rotations unproven, but the other role is still known to work.
    let cy = user(&vault, "cy", json!({"token_policies": ["reader"]})).await;
    get_as(&vault, &cy, "secrets/db/app").await;
    assert!(restore(&vault, "?prefix=db/rotator", backup(&vault).await).await.status().is_success());
    rotate(&vault).await;
    let report = post(&vault, "admin/people/confirm", json!({"name": "cy"})).await;
    assert!(texts(&report["exposure"]["items"], "/step").contains(&"rotate"), "{report}");

    // Bob sees only a generated password.
    let bob = user(&vault, "bob", json!({"token_policies": ["reader"]})).await;
    let seen = get_as(&vault, &bob, "secrets/db/app").await;
    vault.expect(Method::PUT, SECRET, json!({"target": null}), 200).await;
    rotate(&vault).await;
    assert!(server.can_log_in(seen["username"].as_str().unwrap(), seen["password"].as_str().unwrap()));
    let report = post(&vault, "admin/people/confirm", json!({"name": "bob"})).await;
    // That version is no longer kept, and its rotation did not reach the database.
    assert_eq!(texts(&report["selected"], "/verdict"), ["unknown"]);
}

/// A copy leaves the rotation unproven, which once made the value `changed`, so that any confirmation settled it.
#[tokio::test]
async fn a_value_is_unchanged_while_any_secret_accepts_it_in_a_grace_period() {
    let vault = with_userpass().await;
    let ada = user(&vault, "ada", json!({"token_roles": "admin"})).await;
    for (name, accepting) in [("one", "one"), ("two", "two-copy")] {
        let key = json!({"name": name, "kind": "automatic", "rotation_interval_secs": 86_400, "grace_period_secs": 0});
        post(&vault, "secrets", key).await;
        let copy = format!("{name}-copy");
        post(&vault, &format!("secrets/{name}/copy"), json!({"to": copy})).await;
        let seen = get_as(&vault, &ada, &format!("secrets/{name}")).await;
        vault
            .expect(Method::PUT, &format!("/v1/secrets/{accepting}"), json!({"grace_period_secs": 3600}), 200)
            .await;
        for name in [name, &copy] {
            vault.expect(Method::POST, &format!("/v1/secrets/{name}/rotate"), Value::Null, 200).await;
        }
        let verified =
            post(&vault, &format!("secrets/{accepting}/verify"), json!({"value": seen["value"]})).await;
        assert_eq!(verified["valid"], true);
    }
    let report = preview(&vault).await;
    let unchanged = report["verdicts"].as_array().unwrap().iter().filter(|it| it["verdict"] == "unchanged");
    assert_eq!(unchanged.count(), 2, "{report}");
}
