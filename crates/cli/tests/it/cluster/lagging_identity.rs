//! Identity requests at a follower that has not received the latest changes.

use serde_json::{Value, json};

use super::lagging::Pair;
use crate::vault::ADMIN;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn identity_requests_act_on_the_latest_state() {
    let Some(pair) = Pair::start().await else { return };
    pair.policy("writer", &["create"]).await;
    pair.at_leader("POST sys/auth/approle", json!({"type": "approle"})).await;
    let role = json!({"role_id": "job", "bind_secret_id": false, "secret_id_bound_cidrs": "0.0.0.0/0", "token_policies": "writer"});
    pair.at_leader("POST auth/approle/role/job", role).await;
    let auth = pair.at_leader("POST auth/approle/login", json!({"role_id": "job"})).await["auth"].take();
    pair.stop_replication().await;
    pair.at_leader("POST identity/entity", json!({"id": auth["entity_id"], "disabled": true})).await;
    for name in ["kept", "deleted"] {
        pair.at_leader("POST identity/group", json!({"name": name})).await;
    }
    let token = auth["client_token"].as_str().unwrap();
    pair.race([
        (pair.at_follower(token, "POST secret/data/a", json!({"data": {}})), 403),
        (pair.at_follower(ADMIN, "POST auth/approle/login", json!({"role_id": "job"})), 403),
        (pair.at_follower(ADMIN, "POST identity/group", json!({"name": "kept"})), 204),
        (pair.at_follower(ADMIN, "POST identity/lookup/group", json!({"name": "kept"})), 200),
        (pair.at_follower(ADMIN, "DELETE identity/group/name/deleted", Value::Null), 204),
    ])
    .await;
    assert_eq!(
        pair.at_leader("LIST identity/group/name", Value::Null).await["data"]["keys"],
        json!(["kept"])
    );
}
