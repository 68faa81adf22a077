//! The Transit engine in a running server. `cluster/lagging_engines.rs` covers followers.

use reqwest::Method;
use serde_json::{Value, json};

use super::{mount, send, token_with};
use crate::backup::{backup, put, restore};
use crate::vault::{ADMIN, Vault, expect};

const HELLO: &str = "aGVsbG8=";
const TOKEN_READS: &[(&str, &str)] = &[("VAULT_READ_AUTH", "token")];

async fn post(vault: &Vault, path: &str, body: Value) -> Value {
    send(vault, ADMIN, &format!("POST transit/{path}"), body, 200).await["data"].take()
}

async fn encrypt(vault: &Vault, key: &str) -> Value {
    json!({"ciphertext": post(vault, &format!("encrypt/{key}"), json!({"plaintext": HELLO})).await["ciphertext"]})
}

async fn log_index(vault: &Vault) -> u64 {
    expect(vault.admin(Method::GET, "/v1/admin/cluster"), 200).await["nodes"][0]["log_index"]
        .as_u64()
        .unwrap()
}

#[tokio::test]
async fn cryptographic_operations_write_nothing_to_raft() {
    const ROUNDS: u64 = 10;
    let vault = Vault::start(TOKEN_READS);
    mount(&vault, "transit", "transit").await;
    post(&vault, "keys/signer", json!({"type": "ecdsa-p384"})).await;
    let (ciphertext, input) = (encrypt(&vault, "key").await, json!({"input": HELLO}));
    let signature = post(&vault, "sign/signer", input.clone()).await["signature"].take();
    let user = token_with(&vault, "user", &[("transit/*", "update")]).await;
    let before = log_index(&vault).await;
    for (path, body, status) in [
        ("encrypt/key", json!({"plaintext": HELLO}), 200),
        ("decrypt/key", ciphertext.clone(), 200),
        ("decrypt/key", json!({"ciphertext": "vault:v2:AAAA"}), 400),
        ("rewrap/key", ciphertext, 200),
        ("datakey/plaintext/key", json!({}), 200),
        ("sign/signer", input.clone(), 200),
        ("verify/signer", json!({"input": HELLO, "signature": signature}), 200),
        ("hmac/key", input.clone(), 200),
        ("hash", input, 200),
        ("random", json!({}), 200),
    ] {
        for _ in 0..ROUNDS {
            send(&vault, &user, &format!("POST transit/{path}"), body.clone(), status).await;
        }
    }
    // Background workers may write a few entries meanwhile.
    assert!(log_index(&vault).await - before < ROUNDS);
}

#[tokio::test]
async fn cluster_restore_loses_no_key_or_version() {
    let vault = Vault::start(TOKEN_READS);
    mount(&vault, "transit", "transit").await;
    let mut ciphertexts = Vec::new();
    for key in ["rotated", "deleted", "replaced"] {
        ciphertexts.push((key, encrypt(&vault, key).await));
        post(&vault, &format!("keys/{key}/config"), json!({"deletion_allowed": true})).await;
    }
    let file = backup(&vault).await;
    post(&vault, "keys/rotated/rotate", json!({})).await;
    for key in ["deleted", "replaced"] {
        send(&vault, ADMIN, &format!("DELETE transit/keys/{key}"), Value::Null, 204).await;
    }
    let (_, of_replaced_key) = ciphertexts.pop().unwrap();
    for key in ["rotated", "replaced", "new"] {
        ciphertexts.push((key, encrypt(&vault, key).await));
    }

    assert_eq!(restore(&vault, "", file).await.status(), 204);
    for (key, ciphertext) in ciphertexts {
        assert_eq!(post(&vault, &format!("decrypt/{key}"), ciphertext).await["plaintext"], HELLO, "{key}");
    }
    send(&vault, ADMIN, "POST transit/decrypt/replaced", of_replaced_key, 400).await;
    assert_eq!(post(&vault, "keys/rotated/rotate", json!({})).await["latest_version"], 3);
}

/// Regression test: a standby copy rotated keys too, so its versions displaced those in the original's later backups.
#[tokio::test]
async fn scheduled_rotation_pauses_in_a_copy() {
    let (vault, copy) = (Vault::start(TOKEN_READS), Vault::start(TOKEN_READS));
    mount(&vault, "transit", "transit").await;
    encrypt(&vault, "key").await;
    for (period, is_paused) in [("0", false), ("1h", true)] {
        post(&vault, "keys/key/config", json!({"auto_rotate_period": period})).await;
        let file = backup(&vault).await;
        for (target, is_announced) in [(&vault, false), (&copy, is_paused)] {
            let plan = restore(target, "?other_cluster=true&dry_run=true", file.clone()).await;
            assert_eq!(plan.text().await.unwrap().contains("lease resume"), is_announced);
        }
        assert_eq!(restore(&copy, "?other_cluster=true", file).await.status(), 204);
        let status = send(&copy, ADMIN, "GET sys/leases/status", Value::Null, 200).await;
        assert_eq!(status["data"]["paused"], is_paused);
    }
}

#[tokio::test]
async fn serves_as_key_provider_of_another_vault() {
    let provider = Vault::start(TOKEN_READS);
    mount(&provider, "transit", "transit").await;
    post(&provider, "keys/kms", json!({"derived": true})).await;
    let rules = [
        ("transit/encrypt/kms", "update"),
        ("transit/decrypt/kms", "update"),
        ("transit/rewrap/kms", "update"),
        ("transit/keys/kms", "read"),
    ];
    let token = token_with(&provider, "kms", &rules).await;
    let mut vault = Vault::prepare(&[
        ("VAULT_KMS_MODE", "transit"),
        ("VAULT_TRANSIT_ADDR", &format!("http://{}", provider.address())),
        ("VAULT_TRANSIT_TOKEN", &token),
        ("VAULT_TRANSIT_KEY", "transit/kms"),
    ]);
    vault.unset("VAULT_LOCAL_MASTER_KEY");
    vault.resume();
    put(&vault, "db/password", "one").await;

    post(&provider, "keys/kms/rotate", json!({})).await;
    vault.expect(Method::POST, "/v1/admin/kms/rewrap", Value::Null, 200).await;
    post(&provider, "keys/kms/config", json!({"min_decryption_version": 2})).await;
    vault.kill();
    vault.resume();
    assert_eq!(expect(vault.admin(Method::GET, "/v1/secrets/db/password"), 200).await["value"], "one");
}
