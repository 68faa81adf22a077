//! Tokens whose ID an admin chose.

use serde_json::{Value, json};

use super::{Api, token};
use crate::vault::ADMIN;

const CREATE: &str = "auth/token/create";
const LOOK_UP: &str = "auth/token/lookup-self";

#[tokio::test]
async fn only_admins_choose_ids_and_only_free_ones() {
    let api = Api::start().await;
    let created = api.post(ADMIN, CREATE, json!({"id": "ci"}), 200).await;
    assert_eq!(token(&created["auth"]), "ci");
    assert!(created["warnings"].to_string().contains("can be guessed"));
    api.send("ci", "GET", "sys/mounts", Value::Null, 200).await;
    for id in ["ci", ADMIN, "a.b", "a b", "é", "hvt_a", &"x".repeat(1_025)] {
        api.post(ADMIN, CREATE, json!({"id": id}), 400).await;
    }
    api.post(ADMIN, CREATE, json!({"id": "new", "type": "batch", "policies": "default"}), 400).await;

    let limited = api.limited(&[(CREATE, "update sudo")]).await;
    let taken = api.post(&limited, CREATE, json!({"id": "ci"}), 400).await;
    assert_eq!(api.post(&limited, CREATE, json!({"id": "new"}), 400).await, taken);
}

#[tokio::test]
async fn a_reused_id_inherits_nothing() {
    let api = Api::start().await;
    let first = api.auth(CREATE, json!({"id": "ci"})).await;
    let child = api.post("ci", CREATE, json!({}), 200).await;
    api.post("ci", "cubbyhole/note", json!({"a": 1}), 204).await;
    api.send("ci", "GET", "cubbyhole/note", Value::Null, 200).await;
    api.set("auth/token/revoke", json!({"token": "ci"})).await;

    let second = api.auth(CREATE, json!({"id": "ci", "policies": "default"})).await;
    assert_ne!(first["accessor"], second["accessor"]);
    api.send("ci", "GET", "sys/mounts", Value::Null, 403).await;
    api.send("ci", "GET", "cubbyhole/note", Value::Null, 404).await;
    api.send(token(&child["auth"]), "GET", LOOK_UP, Value::Null, 403).await;

    api.auth(CREATE, json!({"id": "once", "num_uses": 1, "policies": "default"})).await;
    for status in [200, 403] {
        api.send("once", "GET", LOOK_UP, Value::Null, status).await;
    }
}
