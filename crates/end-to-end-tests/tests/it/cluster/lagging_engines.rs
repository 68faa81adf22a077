//! Requests to a secrets engine at a follower that has not received the latest changes.

use serde_json::{Value, json};

use super::lagging::Pair;
use crate::vault::{ADMIN, expect};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_computes_locally_and_catches_up_before_refusing() {
    let Some(pair) = Pair::start().await else { return };
    let plaintext = || json!({"plaintext": "aGVsbG8="});
    pair.at_leader("POST sys/mounts/transit", json!({"type": "transit"})).await;
    pair.at_leader("POST secret/data/known", json!({"data": {"a": "b"}})).await;
    pair.at_leader("POST transit/keys/old", json!({})).await;
    for capability in ["create", "update"] {
        let policy = format!("path \"transit/*\" {{ capabilities = [{capability:?}] }}");
        pair.at_leader(&format!("PUT sys/policies/acl/{capability}"), json!({"policy": policy})).await;
    }
    let ([creator, _], [user, _]) = (pair.token("create", 0).await, pair.token("update", 0).await);
    expect(pair.at_follower(&creator, "POST transit/encrypt/upserted", plaintext()), 200).await;

    pair.stop_replication().await;
    pair.at_leader("POST transit/keys/old/rotate", json!({})).await;
    pair.at_leader("POST transit/keys/new", json!({})).await;
    pair.at_leader("POST sys/mounts/later", json!({"type": "transit"})).await;
    pair.at_leader("POST sys/mounts/team", json!({"type": "kv"})).await;
    pair.at_leader("POST team/app", json!({"a": "b"})).await;
    let rotated = pair.at_leader("POST transit/encrypt/old", plaintext()).await["data"]["ciphertext"].take();
    let local = expect(pair.at_follower(&user, "POST transit/encrypt/old", plaintext()), 200).await;
    assert_eq!(local["data"]["key_version"], 1);
    let in_new_mount =
        pair.at_follower(ADMIN, "POST later/encrypt/key", plaintext()).header("x-vault-request", "true");
    let responses = pair
        .race([
            (pair.at_follower(ADMIN, "GET transit/keys/old", Value::Null), 200),
            (pair.at_follower(&user, "POST transit/decrypt/old", json!({"ciphertext": rotated})), 200),
            (pair.at_follower(&user, "POST transit/encrypt/new", plaintext()), 200),
            (pair.at_follower(&creator, "POST transit/encrypt/new", plaintext()), 403),
            (in_new_mount, 200),
            // Regression test: without a header of Vault clients, the native API answered these with 404.
            (pair.at_follower(ADMIN, "POST later/encrypt/other", plaintext()), 200),
            (pair.at_follower(ADMIN, "GET team/app", Value::Null), 200),
            (pair.at_follower(ADMIN, "GET nowhere/app", Value::Null), 404),
            (pair.at_follower(ADMIN, "GET sys/internal/ui/mounts/team/app", Value::Null), 200),
            (pair.at_follower(ADMIN, "POST secrets/known/move", json!({"to": "/team/moved"})), 200),
        ])
        .await;
    assert_eq!(responses[0]["data"]["latest_version"], 2);
    assert_eq!(responses[7]["error"], "no such path");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_refuses_a_totp_code_that_the_leader_has_accepted() {
    let Some(pair) = Pair::start().await else { return };
    let key = |seed: &str| json!({"key": seed, "period": 1_000_000_000});
    pair.at_leader("POST sys/mounts/totp", json!({"type": "totp"})).await;
    pair.at_leader("POST totp/keys/door", key("MFRGGZDF")).await;
    pair.stop_replication().await;
    pair.at_leader("POST totp/keys/door", key("JBSWY3DPEHPK3PXP")).await;
    let code = pair.at_leader("GET totp/code/door", Value::Null).await["data"]["code"].take();
    assert_eq!(pair.at_leader("POST totp/code/door", json!({"code": code})).await["data"]["valid"], true);
    let requests = [
        (pair.at_follower(ADMIN, "GET totp/code/door", Value::Null), 200),
        (pair.at_follower(ADMIN, "POST totp/code/door", json!({"code": code})), 400),
    ];
    assert_eq!(pair.race(requests).await[0]["data"]["code"], code);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_never_serves_a_stale_ssh_revocation_list() {
    let Some(pair) = Pair::start().await else { return };
    pair.at_leader("POST sys/mounts/ssh", json!({"type": "ssh"})).await;
    pair.at_leader("POST ssh/config/ca", json!({"key_type": "ed25519"})).await;
    pair.at_leader(
        "POST ssh/roles/ops",
        json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "*"}),
    )
    .await;
    let request = json!({"key_type": "ed25519", "valid_principals": "ops"});
    let serial = expect(pair.at_follower(ADMIN, "POST ssh/issue/ops", request.clone()), 200).await["data"]["serial_number"].take();
    pair.stop_replication().await;
    pair.at_leader("POST ssh/revoke", json!({"serial_number": serial})).await;
    pair.at_leader("DELETE ssh/config/ca", Value::Null).await;
    let (list, _) = futures::join!(
        pair.at_follower("", "GET ssh/krl", Value::Null).send(),
        pair.race([(pair.at_follower(ADMIN, "POST ssh/issue/ops", request), 400)]),
    );
    assert!(hex::encode(list.unwrap().bytes().await.unwrap()).ends_with(serial.as_str().unwrap()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_uses_no_stale_crl_or_issuer() {
    let Some(pair) = Pair::start().await else { return };
    let request = || json!({"common_name": "localhost", "key_type": "ed25519"});
    pair.at_leader("POST sys/mounts/pki", json!({"type": "pki"})).await;
    pair.at_leader("POST pki/root/generate/internal", request()).await;
    pair.at_leader("POST pki/roles/web", json!({"key_type": "any"})).await;
    let issue = || pair.at_follower(ADMIN, "POST pki/issue/web", request());
    let fetch = || pair.at_follower(ADMIN, "GET pki/cert/crl", Value::Null);
    let (issued, before) = (expect(issue(), 200).await, expect(fetch(), 200).await);
    pair.stop_replication().await;
    pair.at_leader("POST pki/revoke", json!({"serial_number": issued["data"]["serial_number"]})).await;
    pair.at_leader("POST pki/issuer/default", json!({"usage": "crl-signing"})).await;
    let current = pair.at_leader("GET pki/cert/crl", Value::Null).await;
    assert_ne!(before["data"], current["data"]);
    assert_eq!(pair.race([(fetch(), 200), (issue(), 400)]).await[0]["data"], current["data"]);
}
