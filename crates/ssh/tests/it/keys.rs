//! Every key type and format, as an issuer and as the subject of a certificate.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_engine::{EngineError, Verb};
use hyperion_vault_ssh::{PrivateKey, Ssh};
use serde_json::json;

use crate::mount::{Mount, assert_invalid};

/// With a longer message, `terraform plan` failed instead of planning to create the CA.
#[tokio::test]
async fn missing_ca_has_the_exact_message_of_vault() {
    let mount = Mount::empty();
    let result = mount.host.call(&Ssh, Verb::Read, "config/ca", "").await;
    assert!(matches!(result, Err(EngineError::Invalid(text)) if text == "keys haven't been configured yet"));
}

#[test]
fn refuses_a_guessable_ecdsa_key() {
    let parse = |length| {
        let sec1 = format!("30310201010420{:0>64}a00a06082a8648ce3d030107", "07".repeat(length));
        let body = STANDARD.encode(hex::decode(sec1).unwrap());
        PrivateKey::parse(&format!("-----BEGIN EC PRIVATE KEY-----\n{body}\n-----END EC PRIVATE KEY-----"))
    };
    for length in [1, 23] {
        assert!(matches!(parse(length), Err(EngineError::Invalid(text)) if text.contains("too small")));
    }
    let key = parse(24).unwrap();
    assert_eq!(PrivateKey::parse(&key.to_openssh().unwrap()).unwrap().public_key(), key.public_key());
}

#[tokio::test]
async fn imports_and_certifies_the_keys_of_ssh_keygen() {
    let mount = Mount::start().await;
    for (name, kind) in
        ["ed25519", "ecdsa -b 256", "ecdsa -b 384", "ecdsa -b 521", "rsa -b 2048"].iter().enumerate()
    {
        mount.keygen(&format!("-q -t {kind} -N  -f {name}"));
        let (public, listed) =
            (mount.file(&format!("{name}.pub")), mount.keygen(&format!("-l -f {name}.pub")));
        for format in ["RFC4716", "PEM", "PKCS8"] {
            mount.keygen(&format!("-p -m {format} -N  -f {name}"));
            mount.delete("config/ca").await;
            let pair = json!({"private_key": mount.file(&name.to_string()), "public_key": public});
            assert_eq!(
                mount.write("config/ca", pair).await.unwrap()["public_key"],
                public,
                "{kind} {format}"
            );
            let text = mount.describe(&mount.write("sign/r", json!({"public_key": public})).await.unwrap());
            assert_eq!(text.matches(listed.split(' ').nth(1).unwrap()).count(), 2, "{text}");
        }
    }
    for (signer, used) in [("default", "using rsa-sha2-256"), ("rsa-sha2-512", "using rsa-sha2-512")] {
        mount.role(json!({"algorithm_signer": signer})).await.unwrap();
        assert!(mount.describe(&mount.issue(json!({})).await.unwrap()).contains(used));
    }
}

#[tokio::test]
async fn issued_key_belongs_to_its_certificate() {
    let mount = Mount::start().await;
    mount.keygen("-q -t ed25519 -N  -f key");
    for (kind, bits) in [("ed25519", 0), ("ec", 0), ("ec", 384), ("ec", 521), ("rsa", 2_048)] {
        let issued = mount.issue(json!({"key_type": kind, "key_bits": bits})).await.unwrap();
        mount.save("key", issued["private_key"].as_str().unwrap());
        mount.save("key.pub", mount.keygen("-y -f key"));
        // Listing a self-signed certificate verifies a signature of the private key.
        mount.keygen("-q -s key -I self key.pub");
        let own = mount.keygen("-L -f key-cert.pub");
        assert!(
            mount
                .describe(&issued)
                .contains(own.split(' ').find(|word| word.starts_with("SHA256:")).unwrap())
        );
    }
}

#[tokio::test]
async fn certifies_a_security_key() {
    let mount = Mount::start().await;
    let parts: [&[u8]; 3] = [b"sk-ssh-ed25519@openssh.com", &[9; 32], b"ssh:"];
    let blob = parts.map(|part| [&[0, 0, 0, part.len() as u8], part].concat()).concat();
    let signed = mount.write("sign/r", json!({"public_key": STANDARD.encode(blob)})).await.unwrap();
    assert!(mount.describe(&signed).contains("sk-ssh-ed25519-cert-v01@openssh.com user certificate"));
}

#[tokio::test]
async fn refuses_unusable_keys() {
    let mount = Mount::start().await;
    mount.keygen("-q -t ed25519 -a 1 -N passphrase -f locked");
    let (public, issued) = (mount.file("locked.pub"), mount.issue(json!({})).await.unwrap());
    for key in [&issued["signed_key"], &issued["private_key"], &json!(public.repeat(2)), &json!(public[..60])]
    {
        assert_invalid(mount.write("sign/r", json!({"public_key": key})).await, "failed to parse public_key");
    }
    for (body, cause) in [
        (json!({"private_key": mount.file("locked"), "public_key": public}), "without a passphrase"),
        (json!({"private_key": issued["private_key"], "public_key": public}), "does not belong"),
        (json!({"public_key": public}), "only one of"),
        (json!({"generate_signing_key": false}), "set either"),
        (json!({"key_bits": 1_024}), "unsupported"),
        (json!({"key_type": "ec", "issuer_name": "first"}), "already in use"),
    ] {
        assert_invalid(mount.write("issuers/import", body).await, cause);
    }
    assert_invalid(mount.write("config/ca", json!({})).await, "already configured");
}

#[tokio::test]
async fn only_the_first_issuer_becomes_the_default() {
    let mount = Mount::empty();
    for is_default in [true, false] {
        let issuer = mount.write("issuers/import", json!({"key_type": "ed25519"})).await.unwrap();
        assert_eq!(issuer["is_default"], is_default);
    }
}
