//! Identity requests at a follower that has not received the latest changes.

use futures::future::join_all;
use serde_json::{Value, json};

use super::lagging::Pair;
use crate::authenticator::{answer, code};
use crate::vault::{ADMIN, expect};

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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mfa_codes_and_guesses_count_on_every_node() {
    const VALIDATE: &str = "POST sys/mfa/validate";
    let Some(pair) = Pair::start().await else { return };
    pair.at_leader("POST sys/auth/approle", json!({"type": "approle"})).await;
    let role = json!({"role_id": "job", "bind_secret_id": false, "secret_id_bound_cidrs": "0.0.0.0/0"});
    pair.at_leader("POST auth/approle/role/job", role).await;
    let method = json!({"method_name": "app", "issuer": "a", "enable_self_enrollment": true});
    pair.at_leader("POST identity/mfa/method/totp", method).await;
    pair.stop_replication().await;
    let rule = json!({"mfa_method_ids": "app", "auth_method_types": "approle"});
    pair.at_leader("POST identity/mfa/login-enforcement/all", rule).await;
    let begin = || pair.at_leader("POST auth/approle/login", json!({"role_id": "job"}));
    let (first, second, enroll) = (begin().await, begin().await, "POST identity/mfa/method/totp/self-enroll");
    let key = pair.at_leader(enroll, answer(&first, "")).await["data"].take();
    let used = code(key["url"].as_str().unwrap(), 0);
    pair.at_leader(VALIDATE, answer(&first, used.as_str())).await;
    let responses = pair
        .race([
            (pair.at_follower(ADMIN, "POST auth/approle/login", json!({"role_id": "job"})), 200),
            (pair.at_follower(ADMIN, VALIDATE, answer(&second, used)), 403),
            (pair.at_follower(ADMIN, enroll, answer(&second, "")), 403),
        ])
        .await;
    let guess = |number: u64| {
        expect(pair.request(number % 3 + 1, ADMIN, VALIDATE, answer(&responses[0], "wrong")), 403)
    };
    let refusals = join_all((0..12).map(guess)).await;
    assert_eq!(
        refusals.iter().filter(|refusal| refusal.to_string().contains("is wrong")).count(),
        5,
        "{refusals:?}"
    );
    expect(pair.at_follower(ADMIN, VALIDATE, answer(&second, key["recovery_codes"][0].clone())), 200).await;
}
