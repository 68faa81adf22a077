//! Transit and database mounts.

use reqwest::Method;
use serde_json::{Value, json};

use super::source::Source;
use super::{Servers, paths};
use crate::engines::audit_records;

const RENAMES: [&str; 2] = ["--rename-mount=transit=keys", "--rename-mount=database=db"];
const PLAINTEXT: &str = "Y2FyZA==";
const CONTEXT: &str = "dGVuYW50";
const CIPHERS: [&str; 3] = ["aes", "tenants", "rsa"];
const SIGNERS: [&str; 2] = ["ecdsa", "ed25519"];

pub(super) async fn move_engines(source: Source) {
    add_engines(&source).await;
    let servers = Servers::start(source).await;
    let old = encrypt(&servers.source, "aes").await;
    servers.source.post("transit/keys/aes/rotate", json!({})).await;
    servers.source.post("transit/keys/aes/config", json!({"min_decryption_version": 2})).await;

    let report = servers.migrate(&[RENAMES[0], RENAMES[1], "--dry-run"], 0);
    assert_eq!(report["counts"]["transit_keys"]["created"], 6);
    assert!(servers.read("sys/mounts").await.get("keys/").is_none());

    let report = servers.migrate(&RENAMES, 0);
    reports_what_stays(&servers, &report).await;
    keys_are_equal(&servers).await;
    dry_run_takes_no_backup_of_unchanged_keys(&servers).await;
    // A version below the minimum is only in the backup's archive.
    servers.source.post("transit/keys/aes/config", json!({"min_decryption_version": 1})).await;
    rerun_adds_versions(&servers).await;
    assert_eq!(decrypt(&servers, "aes", &old).await, PLAINTEXT);
    other_key_material_is_never_overwritten(&servers).await;
}

async fn add_engines(source: &Source) {
    source.post("sys/mounts/transit", json!({"type": "transit"})).await;
    source.post("transit/config/keys", json!({"disable_upsert": true})).await;
    source.post("transit/keys/locked", json!({})).await;
    for (name, mut key) in [
        ("aes", json!({"auto_rotate_period": "24h"})),
        ("tenants", json!({"type": "chacha20-poly1305", "derived": true, "convergent_encryption": true})),
        ("rsa", json!({"type": "rsa-2048"})),
        ("ecdsa", json!({"type": "ecdsa-p384"})),
        ("hmac", json!({"type": "hmac", "key_size": 48})),
        ("ed25519", json!({"type": "ed25519"})),
    ] {
        (key["exportable"], key["allow_plaintext_backup"]) = (json!(true), json!(true));
        source.post(&format!("transit/keys/{name}"), key).await;
    }
    source.post("sys/mounts/database", json!({"type": "database"})).await;
    let connection = json!({"plugin_name": "postgresql-database-plugin", "verify_connection": false,
        "connection_url": format!("host=127.0.0.1 port=1 password={}", super::CANARY), "allowed_roles": "app"});
    source.post("database/config/shop", connection).await;
    let role =
        json!({"db_name": "shop", "creation_statements": r#"CREATE ROLE "{{name}}""#, "default_ttl": "1h"});
    source.post("database/roles/app", role).await;
    let rules = ["transit/decrypt/aes", "sys/leases/revoke/database/creds/app/*"]
        .map(|path| format!(r#"path "{path}" {{ capabilities = ["update"] }}"#));
    source
        .post(
            "sys/policies/password/pin",
            json!({"policy": r#"length = 4 rule "charset" { charset = "7" }"#}),
        )
        .await;
    source.post("sys/policies/acl/shop", json!({"policy": rules.join("\n")})).await;
}

fn context(key: &str) -> &str {
    if key == "tenants" { CONTEXT } else { "" }
}

async fn encrypt(source: &Source, key: &str) -> Value {
    let body = json!({"plaintext": PLAINTEXT, "context": context(key)});
    source.post(&format!("transit/encrypt/{key}"), body).await["data"]["ciphertext"].take()
}

async fn decrypt(servers: &Servers, key: &str, ciphertext: &Value) -> Value {
    let body = json!({"ciphertext": ciphertext, "context": context(key)});
    servers.post(&format!("keys/decrypt/{key}"), body, 200).await["data"]["plaintext"].take()
}

async fn reports_what_stays(servers: &Servers, report: &Value) {
    for command in [
        "`vault write transit/keys/locked/config exportable=true allow_plaintext_backup=true`",
        "`hyperion-vault transit key config aes --mount keys --rotate-every 86400s`",
        "`hyperion-vault write db/config/shop ",
        "${DB_URL:?}",
        " password_authentication=password ",
    ] {
        assert!(report.to_string().contains(command), "{command}: {report}");
    }
    assert_eq!(servers.source.read("transit/keys/locked").await["exportable"], false);
    assert_eq!(servers.read("keys/keys/aes").await["auto_rotate_period"], 0);
    assert_eq!(servers.read("keys/config/keys").await["disable_upsert"], true);
    assert_eq!(servers.read("db/roles/app").await["default_ttl"], 3_600);
    assert_eq!(servers.read("sys/policies/password/pin/generate").await["password"], "7777");
    let policy = servers.read("sys/policies/acl/shop").await["policy"].to_string();
    assert!(policy.contains("keys/decrypt/aes") && policy.contains("revoke/db/creds/app/*"), "{policy}");
}

async fn keys_are_equal(servers: &Servers) {
    for key in CIPHERS {
        assert_eq!(decrypt(servers, key, &encrypt(&servers.source, key).await).await, PLAINTEXT, "{key}");
    }
    for key in ["aes", "hmac"] {
        let input = json!({"input": PLAINTEXT});
        let theirs = servers.source.post(&format!("transit/hmac/{key}"), input.clone()).await;
        let ours = servers.post(&format!("keys/hmac/{key}"), input, 200).await;
        assert_eq!(ours["data"]["hmac"], theirs["data"]["hmac"], "{key}");
    }
    for key in SIGNERS {
        let signed = servers.source.post(&format!("transit/sign/{key}"), json!({"input": PLAINTEXT})).await;
        let body = json!({"input": PLAINTEXT, "signature": signed["data"]["signature"]});
        assert_eq!(
            servers.post(&format!("keys/verify/{key}"), body, 200).await["data"]["valid"],
            true,
            "{key}"
        );
    }
}

async fn dry_run_takes_no_backup_of_unchanged_keys(servers: &Servers) {
    let backups = async || audit_records(&servers.vault, "transit.key_backup").await.len();
    let before = backups().await;
    let report = servers.migrate(&[RENAMES[0], RENAMES[1], "--dry-run"], 0);
    assert_eq!((&report["counts"]["transit_keys"]["unchanged"], backups().await), (&json!(6), before));
}

async fn rerun_adds_versions(servers: &Servers) {
    servers.source.post("transit/keys/tenants/rotate", json!({})).await;
    let allow = json!({"exportable": true, "allow_plaintext_backup": true});
    servers.source.post("transit/keys/locked/config", allow).await;
    let report = servers.migrate(&RENAMES, 0);
    assert_eq!(report["counts"]["transit_keys"], json!({"created": 1, "updated": 2, "unchanged": 4}));
    for key in ["tenants", "locked"] {
        assert_eq!(decrypt(servers, key, &encrypt(&servers.source, key).await).await, PLAINTEXT, "{key}");
    }
}

async fn other_key_material_is_never_overwritten(servers: &Servers) {
    // `aes` is newer here, `tenants` has two different third versions, and `locked` is another key.
    for key in ["aes", "tenants"] {
        servers.post(&format!("keys/keys/{key}/rotate"), json!({}), 200).await;
    }
    for _ in 0..2 {
        servers.source.post("transit/keys/tenants/rotate", json!({})).await;
    }
    servers.post("keys/keys/locked/config", json!({"deletion_allowed": true}), 200).await;
    servers.vault.expect(Method::DELETE, "/v1/keys/keys/locked", Value::Null, 204).await;
    servers.post("keys/keys/locked", json!({}), 200).await;
    let mut ours = Vec::new();
    for key in ["aes", "locked", "tenants"] {
        let body = json!({"plaintext": PLAINTEXT, "context": context(key)});
        ours.push((
            key,
            servers.post(&format!("keys/encrypt/{key}"), body, 200).await["data"]["ciphertext"].take(),
        ));
    }
    let report = servers.migrate(&[RENAMES[0], RENAMES[1], "--overwrite=*"], 1);
    assert_eq!(paths(&report, "conflict"), ["keys/keys/aes", "keys/keys/locked", "keys/keys/tenants"]);
    for (key, ciphertext) in ours {
        assert_eq!(decrypt(servers, key, &ciphertext).await, PLAINTEXT, "{key}");
    }
}
