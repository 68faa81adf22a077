//! Records a Transit key of every type, with the ciphertexts, signatures and key backups that applications keep.

use serde_json::{Value, json};

use super::script::Script;

const INPUT: &str = "Y2FyZCA0MTEx";
const CONTEXT: &str = "dGVuYW50IDc=";
const CIPHERS: [&str; 4] = ["aes128-gcm96", "aes256-gcm96", "chacha20-poly1305", "xchacha20-poly1305"];
const CURVES: [&str; 4] = ["ed25519", "ecdsa-p256", "ecdsa-p384", "ecdsa-p521"];
const RSA: [&str; 3] = ["rsa-2048", "rsa-3072", "rsa-4096"];

pub(super) async fn fill(script: &mut Script<'_>) {
    script.send("POST sys/mounts/transit", json!({"type": "transit"})).await;
    script.send("POST transit/config/keys", json!({"disable_upsert": true})).await;
    script.probe("GET transit/config/keys", Value::Null);
    script.probe("GET transit/keys?list=true", Value::Null);
    // The first read generates the key.
    script.send("GET transit/wrapping_key", Value::Null).await;
    script.probe("GET transit/wrapping_key", Value::Null);
    for kind in CIPHERS.into_iter().chain(CURVES).chain(RSA) {
        add_key(script, kind, json!({"type": kind})).await;
    }
    for key in CIPHERS {
        encrypt(script, key, json!({"associated_data": CONTEXT})).await;
    }
    for key in RSA {
        encrypt(script, key, json!({})).await;
    }
    for key in CURVES.into_iter().chain(RSA) {
        sign(script, key, json!({"input": INPUT})).await;
    }
    add_key(script, "hmac", json!({"type": "hmac", "key_size": 48})).await;
    script.probe("POST transit/hmac/hmac", json!({"input": INPUT}));
    add_derived_keys(script).await;
    add_rotated_key(script).await;
}

async fn add_key(script: &mut Script<'_>, key: &str, options: Value) {
    script.send(&format!("POST transit/keys/{key}"), options).await;
    script.probe(&format!("GET transit/keys/{key}"), Value::Null);
}

/// Encrypts now and decrypts in a probe. Returns the probe's body.
async fn encrypt(script: &mut Script<'_>, key: &str, mut options: Value) -> Value {
    let mut body = options.clone();
    body["plaintext"] = json!(INPUT);
    options["ciphertext"] =
        script.send(&format!("POST transit/encrypt/{key}"), body).await["ciphertext"].take();
    script.probe(&format!("POST transit/decrypt/{key}"), options.clone());
    options
}

/// Signs now and verifies in a probe.
async fn sign(script: &mut Script<'_>, key: &str, mut body: Value) {
    let mut signed = script.send(&format!("POST transit/sign/{key}"), body.clone()).await;
    body["signature"] = signed["signature"].take();
    script.probe(&format!("POST transit/verify/{key}"), body);
}

async fn add_derived_keys(script: &mut Script<'_>) {
    add_key(script, "derived", json!({"derived": true})).await;
    encrypt(script, "derived", json!({"context": CONTEXT})).await;
    // These two have deterministic output.
    add_key(script, "convergent", json!({"derived": true, "convergent_encryption": true})).await;
    script.probe("POST transit/encrypt/convergent", json!({"plaintext": INPUT, "context": CONTEXT}));
    add_key(script, "derived-ed25519", json!({"type": "ed25519", "derived": true})).await;
    script.probe("POST transit/sign/derived-ed25519", json!({"input": INPUT, "context": CONTEXT}));
}

/// Version 1 is trimmed, 2 is disabled, 3 only decrypts and 4 is current.
async fn add_rotated_key(script: &mut Script<'_>) {
    let options = json!({"exportable": true, "allow_plaintext_backup": true, "auto_rotate_period": "24h"});
    add_key(script, "rotated", options).await;
    let mut encrypted = Vec::new();
    for _ in 1..=3 {
        encrypted.push(encrypt(script, "rotated", json!({})).await);
        script.send("POST transit/keys/rotated/rotate", json!({})).await;
    }
    let limits = json!({"min_decryption_version": 3, "min_encryption_version": 4});
    script.send("POST transit/keys/rotated/config", limits).await;
    script.send("POST transit/keys/rotated/trim", json!({"min_available_version": 2})).await;
    script.probe("GET transit/export/encryption-key/rotated", Value::Null);
    script.probe("POST transit/hmac/rotated", json!({"input": INPUT}));
    let backup = script.send("GET transit/backup/rotated", Value::Null).await;
    script.probe_once("admin", "POST transit/restore/copy", backup);
    script.probe_once("admin", "POST transit/decrypt/copy", encrypted[2].clone());
    script.probe_once("admin", "POST transit/keys/rotated/config", json!({"min_decryption_version": 2}));
    script.probe_once("admin", "POST transit/decrypt/rotated", encrypted[1].clone());
}
