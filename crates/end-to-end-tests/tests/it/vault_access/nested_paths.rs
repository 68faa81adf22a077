//! Auth methods at paths with slashes.

use serde_json::{Value, json};

use super::{Api, token};
use crate::vault::ADMIN;

#[tokio::test]
async fn nested_method_logs_in_and_keeps_its_guards() {
    let api = Api::start().await;
    api.set("sys/auth/team/people", json!({"type": "userpass"})).await;
    for taken in ["team", "team/people/x", "userpass/x", "token/x", "a/users", "a//b"] {
        api.post(ADMIN, &format!("sys/auth/{taken}"), json!({"type": "userpass"}), 400).await;
    }
    api.set("auth/team/people/users/ann", json!({"password": "a long password"})).await;
    let session = api.auth("auth/team/people/login/ann", json!({"password": "a long password"})).await;
    api.post(token(&session), "auth/token/renew-self", json!({}), 200).await;
    let manager =
        api.limited(&[("auth/team/people/users/*", "read"), ("auth/team/people/users/ann", "deny")]).await;
    api.send(&manager, "GET", "auth/team/people/users/ANN", Value::Null, 403).await;
    api.send(ADMIN, "DELETE", "sys/auth/team/people", Value::Null, 204).await;
    api.send(token(&session), "GET", "auth/token/lookup-self", Value::Null, 403).await;
}
