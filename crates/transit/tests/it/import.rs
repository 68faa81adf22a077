//! Importing keys.

use aws_lc_rs::key_wrap::{AES_256, AesKek, KeyWrapPadded};
use aws_lc_rs::rsa::{OAEP_SHA256_MGF1SHA256, OaepPublicEncryptingKey, PublicEncryptingKey};
use hyperion_vault_engine::{Host, Transaction};
use serde_json::{Value, json};

use crate::mount::{HELLO, Mount, decode, encode};
use crate::vectors;

/// Installs a recorded RSA-4096 key as the wrapping key, because generating one takes seconds.
async fn mount_with_wrapping_key() -> Mount {
    let mount = Mount::new();
    mount.call("restore", vectors::backup("rsa-4096")).await;
    let row = mount.host.get(mount.table("versions"), &mount.rows("versions")[0]).unwrap().unwrap();
    let version: Value = row.decode().unwrap();
    let transaction = Transaction::default().put(mount.table("wrapping_key"), "mount", None, &version, None);
    mount.host.commit(transaction.unwrap()).await.unwrap();
    mount
}

async fn wrap(mount: &Mount, secret: &[u8]) -> String {
    let pem = mount.get("wrapping_key").await["public_key"].take();
    let body: String = pem.as_str().unwrap().lines().filter(|line| !line.starts_with('-')).collect();
    let public = OaepPublicEncryptingKey::new(PublicEncryptingKey::from_der(&decode(&json!(body))).unwrap());
    let (temporary, mut encrypted, mut wrapped) = ([9; 32], [0; 512], vec![0; secret.len() + 15]);
    public.unwrap().encrypt(&OAEP_SHA256_MGF1SHA256, &temporary, &mut encrypted, None).unwrap();
    let wrapped = AesKek::new(&AES_256, &temporary).unwrap().wrap_with_padding(secret, &mut wrapped).unwrap();
    encode([&encrypted, &*wrapped].concat())
}

#[tokio::test]
async fn imported_key_gets_new_versions_by_import_until_it_is_rotated() {
    let mount = mount_with_wrapping_key().await;
    let (first, second) = (wrap(&mount, &[1; 32]).await, json!({"ciphertext": wrap(&mount, &[2; 32]).await}));
    for (body, reason) in [
        (json!({"ciphertext": first, "type": "aes128-gcm96"}), "not a valid aes128-gcm96 key"),
        (json!({"ciphertext": first, "hash_function": "SHA1"}), "cannot unwrap"),
        (json!({"ciphertext": encode([0; 512])}), "cannot unwrap"),
        (json!({"ciphertext": first, "auto_rotate_period": "1h"}), "allow_rotation"),
        (json!({}), "missing ciphertext"),
    ] {
        mount.refuses("keys/key/import", body, reason).await;
    }
    mount.call("keys/fixed/import", json!({"ciphertext": first, "type": "hmac"})).await;
    mount.refuses("keys/fixed/rotate", Value::Null, "without allow_rotation").await;
    mount.refuses("keys/fixed/import", second.clone(), "existing key").await;
    mount
        .call("keys/key/import", json!({"ciphertext": first, "allow_rotation": true, "exportable": true}))
        .await;
    mount.call("keys/key/import_version", second.clone()).await;
    let exported = mount.get("export/encryption-key/key").await;
    assert_eq!(exported["keys"], json!({"1": encode([1; 32]), "2": encode([2; 32])}));
    mount.call("keys/key/rotate", Value::Null).await;
    mount.refuses("keys/key/import_version", second, "only be used with an imported key").await;
}

#[tokio::test]
async fn public_key_verifies_and_signs_once_its_private_key_is_added() {
    let mount = mount_with_wrapping_key().await;
    for kind in ["ed25519", "ecdsa-p384", "rsa-2048"] {
        mount.call("restore", vectors::backup(kind)).await;
        let export = async |part: &str, format: &str| {
            mount.call(&format!("GET export/{part}-key/{kind}"), json!({"format": format})).await["keys"]
                .take()
        };
        let public_key = export("public", "pem").await["1"].take();
        let body = json!({"type": kind, "public_key": public_key, "exportable": true, "allow_plaintext_backup": true});
        mount.call(&format!("keys/public-{kind}/import"), body).await;
        let mut backup = mount.get(&format!("backup/public-{kind}")).await;
        backup["force"] = json!(true);
        mount.call("restore/key", backup).await;
        let mut body = json!({"input": HELLO, "key_version": 1});
        body["signature"] = mount.call(&format!("sign/{kind}"), body.clone()).await["signature"].take();
        assert_eq!(mount.call("verify/key", body.clone()).await["valid"], true);
        mount.refuses("sign/key", body.clone(), "only a public key").await;

        let private = export("signing", "der").await;
        let add = async |number: &str| json!({"version": 1, "ciphertext": wrap(&mount, &decode(&private[number])).await});
        mount.refuses("keys/key/import_version", add("2").await, "matches the version's public key").await;
        mount.call("keys/key/import_version", add("1").await).await;
        body["signature"] = mount.call("sign/key", body.clone()).await["signature"].take();
        assert_eq!(mount.call(&format!("verify/{kind}"), body).await["valid"], true);
    }
}

#[tokio::test]
async fn imports_an_rsa_pss_key_of_openssl() {
    let vector: Value = serde_json::from_str(include_str!("../vectors/openssl_rsa_pss.json")).unwrap();
    let mount = mount_with_wrapping_key().await;
    let ciphertext = wrap(&mount, &decode(&vector["pkcs8"])).await;
    mount
        .refuses("keys/key/import", json!({"type": "rsa-3072", "ciphertext": ciphertext}), "not a valid")
        .await;
    mount.call("keys/key/import", json!({"type": "rsa-2048", "ciphertext": ciphertext})).await;
    for signed in [mount.call("sign/key", json!({"input": HELLO})).await, vector] {
        let body = json!({"input": HELLO, "signature": signed["signature"]});
        assert_eq!(mount.call("verify/key", body).await["valid"], true);
    }
}
