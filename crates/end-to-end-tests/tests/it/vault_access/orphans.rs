//! `revoke-orphan` ends a token and keeps its descendants.

use serde_json::{Value, json};

use super::{Api, token};
use crate::vault::ADMIN;

#[tokio::test]
async fn children_outlive_their_parent_only_with_sudo() {
    let api = Api::start().await;
    let parent =
        api.limited(&[("auth/token/create", "update"), ("auth/token/revoke-orphan", "update")]).await;
    let child = api.post(&parent, "auth/token/create", json!({}), 200).await["auth"].take();
    let grandchild = api.post(token(&child), "auth/token/create", json!({}), 200).await["auth"].take();
    let batch = api.post(&parent, "auth/token/create", json!({"type": "batch"}), 200).await["auth"].take();
    let look_up =
        async |token, status| api.send(token, "GET", "auth/token/lookup-self", Value::Null, status).await;
    api.post(&parent, "auth/token/revoke-orphan", json!({"token": parent}), 403).await;
    api.post(ADMIN, "auth/token/revoke-orphan", json!({"token": parent}), 204).await;
    look_up(&parent, 403).await;
    look_up(token(&batch), 403).await;
    assert_eq!(look_up(token(&child), 200).await["data"]["orphan"], true);
    assert_eq!(look_up(token(&grandchild), 200).await["data"]["orphan"], false);
    api.post(ADMIN, "auth/token/revoke-orphan", json!({"token": parent}), 400).await;
    api.post(ADMIN, "auth/token/revoke", json!({"token": token(&child)}), 204).await;
    look_up(token(&grandchild), 403).await;
}
