//! Signatures, HMACs, hashes and random bytes.

use serde_json::{Value, json};

use crate::mount::{HELLO, Mount, decode, encode};
use crate::vectors;

#[tokio::test]
async fn verification_fails_for_other_input_or_key_version() {
    let mount = Mount::new();
    for name in ["ed25519", "ed25519-derived", "ecdsa-p256", "ecdsa-p384", "ecdsa-p521", "rsa-2048"] {
        mount.call("restore", vectors::backup(name)).await;
        for (action, field) in [("sign", "signature"), ("hmac", "hmac")] {
            let item = |input: &str, proof: &str| json!({"input": input, "context": "YQ==", field: proof});
            let output = mount.call(&format!("{action}/{name}"), item(HELLO, "")).await;
            let proof = output[field].as_str().unwrap();
            let relabeled = proof.replace(":v2:", ":v1:");
            let items =
                [item(HELLO, proof), item("", proof), item(HELLO, &relabeled), item(HELLO, "vault:v2:")];
            let results = mount.call(&format!("verify/{name}"), json!({"batch_input": items})).await;
            let expected = [true, false, false, false].map(|valid| json!({"valid": valid, "reference": ""}));
            assert_eq!(results["batch_results"], json!(expected), "{action} {name}");
        }
    }
}

#[tokio::test]
async fn explicit_salt_length_must_match() {
    let mount = Mount::new();
    mount.call("restore/key", vectors::backup("rsa-2048")).await;
    let signed = mount.call("sign/key", json!({"input": HELLO, "salt_length": 20})).await;
    for (length, valid) in [("20", true), ("auto", true), ("hash", false), ("222", false)] {
        let body = json!({"input": HELLO, "signature": signed["signature"], "salt_length": length});
        assert_eq!(mount.call("verify/key", body).await["valid"], valid, "{length}");
    }
}

#[tokio::test]
async fn refuses_unsupported_options() {
    let mount = Mount::new();
    for name in ["rsa-2048", "ecdsa-p256", "hmac"] {
        mount.call("restore", vectors::backup(name)).await;
    }
    for (path, body, reason) in [
        ("sign/rsa-2048", json!({"input": HELLO, "salt_length": 223}), "the limit for this key is 222"),
        ("sign/rsa-2048/sha1", json!({"input": HELLO}), "unsupported hash algorithm for RSA"),
        ("sign/rsa-2048", json!({"input": HELLO, "prehashed": true}), "digest of 32 bytes"),
        ("sign/ecdsa-p256", json!({"input": encode([1; 65]), "prehashed": true}), "digest of 20 to 64 bytes"),
        ("sign/ecdsa-p256/md5", json!({"input": HELLO}), "unsupported algorithm"),
        ("sign/ecdsa-p256", json!({}), "missing input"),
        ("sign/hmac", json!({"input": HELLO}), "does not support signing"),
        ("sign/absent", json!({"input": HELLO}), "signing key not found"),
        ("encrypt/hmac", json!({"plaintext": HELLO}), "does not support encryption"),
        ("verify/ecdsa-p256", json!({"signature": "vault:v1:AAAA"}), "missing input"),
        ("verify/hmac", json!({"hmac": "vault:v1:AAAA"}), "missing input"),
        ("verify/hmac", json!({"input": HELLO}), "neither"),
        ("verify/hmac", json!({"input": HELLO, "hmac": "a", "signature": "b"}), "provide one"),
        ("random/131073", json!({}), "between 1 and 131072"),
        ("random/seal", json!({}), "unsupported entropy source"),
    ] {
        mount.refuses(path, body, reason).await;
    }
}

#[tokio::test]
async fn hashes_and_generates_random_bytes() {
    let mount = Mount::new();
    // The digests of "abc" in NIST's examples.
    for (path, sum) in [
        ("hash", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
        ("hash/sha3-224", "e642824c3f8cf24ad09234ee7d3c766fc9a3a5168d0c94ad73b46fdf"),
    ] {
        assert_eq!(mount.call(path, json!({"input": encode("abc")})).await["sum"], sum);
    }
    for (path, length) in [("random", 32), ("random/5", 5), ("random/all", 32), ("random/platform/7", 7)] {
        assert_eq!(decode(&mount.call(path, Value::Null).await["random_bytes"]).len(), length);
    }
    assert_ne!(mount.call("random", Value::Null).await, mount.call("random", Value::Null).await);
}

#[tokio::test]
async fn hmac_warns_if_vault_would_use_another_hash() {
    let mount = Mount::new();
    mount.create("key", "aes256-gcm96", 1).await;
    for (field, hash, warnings) in
        [("hash_algorithm", "sha2-512", 1), ("hash_algorithm", "sha2-256", 0), ("algorithm", "sha2-512", 0)]
    {
        let response = mount.send("hmac/key", json!({"input": HELLO, field: hash})).await.unwrap();
        let expected = mount.call(&format!("hmac/key/{hash}"), json!({"input": HELLO})).await;
        assert_eq!((crate::mount::data(&response), response.warnings.len()), (expected, warnings));
    }
}

#[tokio::test]
async fn results_may_be_wrapped_into_lines() {
    let mount = Mount::new();
    for (kind, make, field, check) in [
        ("aes256-gcm96", "encrypt", "ciphertext", "decrypt"),
        ("ed25519", "sign", "signature", "verify"),
        ("aes128-gcm96", "hmac", "hmac", "verify"),
    ] {
        mount.create(kind, kind, 1).await;
        let made = mount
            .call(&format!("{make}/{kind}"), json!({"input": "aGVs\nbG8=", "plaintext": "aGVs\r\nbG8=\n"}))
            .await;
        let (start, end) = made[field].as_str().unwrap().split_at(30);
        let checked = mount
            .call(&format!("{check}/{kind}"), json!({"input": HELLO, field: format!("{start}\r\n{end}\n")}))
            .await;
        assert!(checked["valid"] == true || checked["plaintext"] == HELLO, "{field}");
    }
}
