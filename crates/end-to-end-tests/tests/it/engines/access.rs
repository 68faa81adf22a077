//! Authorization, auditing and mount management that the host provides to every engine, shown with Transit.

use reqwest::Method;
use serde_json::{Value, json};

use super::{audit_records, create_token, mount, send, token_with, write_policy};
use crate::vault::{ADMIN, Vault, expect};

const NONE: Value = Value::Null;

fn plaintext() -> Value {
    json!({"plaintext": "aGVsbG8="})
}

#[tokio::test]
async fn policies_decide_every_engine_request() {
    let vault = Vault::start(&[]);
    mount(&vault, "team/transit", "transit").await;
    let creator = token_with(&vault, "creator", &[("team/transit/encrypt/*", "create")]).await;
    let user = token_with(&vault, "user", &[("team/transit/encrypt/*", "update")]).await;
    let encrypt = "POST team/transit/encrypt/orders";
    for (token, line, status) in [
        ("", encrypt, 403),
        (&user, encrypt, 403),
        (&creator, encrypt, 200),
        (&creator, encrypt, 403),
        (&user, encrypt, 200),
        (&user, "POST team/transit/encrypt/%6frders/", 200),
        (&user, "POST team/transit/decrypt/orders", 403),
        (&user, "POST team/transit/encrypt//orders", 404),
        (&user, "DELETE team/transit/encrypt/orders", 403),
        (ADMIN, "DELETE team/transit/encrypt/orders", 405),
        ("", "POST team/transit/nothing", 403),
    ] {
        send(&vault, token, line, plaintext(), status).await;
    }
    let records = audit_records(&vault, "transit.encrypt").await;
    let outcomes: Vec<_> = records.iter().map(|record| record["outcome"].as_str().unwrap()).collect();
    assert_eq!(outcomes, ["unauthenticated", "denied", "ok", "denied", "ok", "ok"]);
    assert!(records.iter().all(|record| record["mount"] == "team/transit" && record["name"] == "orders"));
    let metrics = vault.admin(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    assert!(metrics.contains(r#"requests_total{endpoint="transit.encrypt",status="200"} 3"#), "{metrics}");

    let misspelled = json!({"plaintext": "", "contxt": "x"});
    assert!(
        send(&vault, &user, encrypt, misspelled.clone(), 200).await["warnings"]
            .to_string()
            .contains("[contxt]")
    );
    let policy = r#"path "team/transit/encrypt/*" { capabilities = ["update"] allowed_parameters = { plaintext = [] } }"#;
    write_policy(&vault, "user", policy).await;
    send(&vault, &user, encrypt, plaintext(), 200).await;
    send(&vault, &user, encrypt, misspelled, 403).await;

    let once = create_token(&vault, ADMIN, json!({"policies": ["user"], "num_uses": 1})).await;
    send(&vault, &once, encrypt, plaintext(), 200).await;
    send(&vault, &once, encrypt, plaintext(), 403).await;

    mount(&vault, "hidden", "transit").await;
    let visible = send(&vault, &user, "GET sys/internal/ui/mounts", NONE, 200).await;
    assert_eq!(Vec::from_iter(visible["data"]["secret"].as_object().unwrap().keys()), ["team/transit/"]);
    send(&vault, &user, "GET sys/internal/ui/mounts/hidden/keys", NONE, 403).await;
}

#[tokio::test]
async fn mount_keeps_its_data_through_a_move_and_a_recovery() {
    let mut vault = Vault::start(&[]);
    mount(&vault, "old", "transit").await;
    let refused = send(&vault, ADMIN, "POST sys/mounts/consul", json!({"type": "consul"}), 400).await;
    assert!(refused.to_string().contains("kv, transit, totp, pki, ssh, database"), "{refused}");
    send(&vault, ADMIN, "POST sys/mounts/old/kv", json!({"type": "kv"}), 400).await;
    let encrypted = send(&vault, ADMIN, "POST old/encrypt/key", plaintext(), 200).await;
    let ciphertext = json!({"ciphertext": encrypted["data"]["ciphertext"]});
    send(&vault, ADMIN, "POST sys/mounts/old/tune", json!({"max_lease_ttl": "1h"}), 204).await;
    send(&vault, ADMIN, "POST sys/remount", json!({"from": "old", "to": "new"}), 200).await;
    let entry = send(&vault, ADMIN, "GET sys/mounts", NONE, 200).await["data"]["new/"].take();
    assert_eq!((&entry["type"], &entry["config"]["max_lease_ttl"]), (&json!("transit"), &json!(3_600)));
    send(&vault, ADMIN, "POST old/decrypt/key", ciphertext.clone(), 404).await;

    send(&vault, ADMIN, "DELETE sys/mounts/new", NONE, 204).await;
    mount(&vault, "new", "transit").await;
    send(&vault, ADMIN, "POST new/decrypt/key", ciphertext.clone(), 400).await;
    let id = entry["uuid"].as_str().unwrap().replace('-', "");
    send(&vault, ADMIN, &format!("POST sys/deleted-mounts/{id}"), json!({"path": "back"}), 204).await;
    let request = vault.admin(Method::POST, "/v1/back/decrypt/key").header("x-vault-wrap-ttl", "1m");
    let wrapped = expect(request.json(&ciphertext), 200).await;
    let code = wrapped["wrap_info"]["token"].as_str().unwrap();
    assert_eq!(send(&vault, code, "POST sys/wrapping/unwrap", NONE, 200).await["data"], plaintext());

    vault.kill();
    vault.set("VAULT_ALLOWED_IPS", "192.0.2.0/24");
    vault.resume();
    send(&vault, ADMIN, "POST back/encrypt/key", plaintext(), 200).await;
    let refused = send(&vault, ADMIN, "POST back/decrypt/key", ciphertext, 403).await;
    assert!(refused.to_string().contains("not allowed from this address"), "{refused}");
}
