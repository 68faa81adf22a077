//! Wrong clocks neither revive nor lengthen temporary access.

use reqwest::Method;
use serde_json::json;

use super::{HOUR_SECS, RIGHT, call, cluster_command, post, reboot, start};
use crate::vault::Vault;

async fn lend(vault: &Vault, environment: &str) -> u16 {
    let body =
        json!({"kind": "person", "name": "bob", "access": {environment: "read"}, "duration_secs": HOUR_SECS});
    let request = vault.admin(Method::POST, "/v1/admin/projects/shop/temporary-access");
    request.json(&body).send().await.unwrap().status().as_u16()
}

async fn readable(vault: &Vault, token: &str) -> Vec<&'static str> {
    let mut found = Vec::new();
    for environment in ["early", "late"] {
        let request = vault.request(Method::GET, &format!("/v1/secret/data/shop/{environment}"));
        let status = request.header("x-vault-token", token).send().await.unwrap().status();
        found.extend(status.is_success().then_some(environment));
    }
    found
}

#[tokio::test]
async fn a_rewind_brings_no_grant_back() {
    let mut vault = start();
    let password = json!({"password": "a-long-password"});
    post(&vault, "sys/auth/userpass", json!({"type": "userpass"})).await;
    post(&vault, "auth/userpass/users/bob", json!({"password": password["password"], "token_ttl": "240h"}))
        .await;
    let login = post(&vault, "auth/userpass/login/bob", password).await;
    let token = login["auth"]["client_token"].as_str().unwrap();
    call(
        &vault,
        Method::PUT,
        "admin/projects/shop",
        json!({"environments": [{"name": "early"}, {"name": "late"}]}),
    )
    .await;
    assert_eq!(lend(&vault, "early").await, 200);

    reboot(&mut vault, "+2d");
    assert_eq!(lend(&vault, "late").await, 200);
    assert_eq!(readable(&vault, token).await, ["late"]);
    reboot(&mut vault, RIGHT);
    assert!(readable(&vault, token).await.is_empty());
    assert_eq!(lend(&vault, "late").await, 409);

    cluster_command(&vault, &["rewind-time", "--yes"]);
    assert!(readable(&vault, token).await.is_empty());
    assert_eq!(lend(&vault, "late").await, 200);
    assert_eq!(readable(&vault, token).await, ["late"]);
}
