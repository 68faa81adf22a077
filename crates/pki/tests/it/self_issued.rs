//! `sign-self-issued`. The differential test compares its certificates with OpenBao's.

use serde_json::{Value, json};

use crate::mount::{HOUR, Mount, text};
use crate::openssl::Openssl;

const SIGN: &str = "root/sign-self-issued";

async fn root_of(mount: &Mount) -> Value {
    json!({"certificate": mount.get("cert/ca").await["certificate"]})
}

/// Returns the serial number and the maximum path length.
fn serial_and_length(response: &Value) -> (String, Option<u32>) {
    let (_, pem) = x509_parser::pem::parse_x509_pem(text(&response["certificate"]).as_bytes()).unwrap();
    let certificate = pem.parse_x509().unwrap();
    let length = certificate.basic_constraints().unwrap().unwrap().value.path_len_constraint;
    (certificate.raw_serial_as_string(), length)
}

#[tokio::test]
async fn the_old_root_vouches_for_the_new_one_until_it_revokes_it() {
    let old = Mount::with_root(json!({"max_path_length": 2})).await;
    let new = Mount::with_root(json!({"common_name": "New", "key_type": "ed25519"})).await;
    let root = root_of(&new).await;
    let crossed = old.post(SIGN, root.clone()).await;
    let (serial, _) = serial_and_length(&root);
    assert_eq!(serial_and_length(&crossed), (serial.clone(), Some(1)));
    let mut leaf = new.issue(json!({})).await;
    leaf["ca_chain"] = json!([crossed["certificate"], crossed["issuing_ca"]]);
    Openssl::new().verify(&leaf, "").unwrap();

    assert_eq!(old.post("issuer/default/sign-self-issued", root.clone()).await, crossed);
    old.revoke(&json!({"serial_number": serial})).await;
    assert_eq!(old.crl("default").await.serials, [serial.as_str()]);
    assert_ne!(serial_and_length(&old.post(SIGN, root).await).0, serial);
}

#[tokio::test]
async fn a_root_of_the_same_mount_gets_another_serial_number() {
    let mount = Mount::with_root(json!({})).await;
    let next = mount.post("root/rotate/internal", json!({"common_name": "Next", "key_type": "ec"})).await;
    let crossed = mount.post(SIGN, json!({"certificate": next["certificate"]})).await;
    for response in [&next, &crossed] {
        let stored = mount.get(&format!("cert/{}", serial_and_length(response).0)).await;
        assert_eq!(stored["certificate"], response["certificate"]);
    }
}

#[tokio::test]
async fn refuses_what_the_issuer_may_not_sign() {
    let new =
        Mount::with_root(json!({"common_name": "New", "alt_names": "ca.example.org", "ttl": "2h"})).await;
    let root = root_of(&new).await;
    for (limits, reason) in [
        (json!({"max_path_length": 0}), "allows no further CA"),
        (json!({"permitted_dns_domains": "example.com"}), "outside the name constraints"),
    ] {
        Mount::with_root(limits).await.refuse(SIGN, root.clone(), reason).await;
    }
    let old = Mount::with_root(json!({"key_type": "ed25519", "ttl": "1h"})).await;
    let matching =
        json!({"certificate": root["certificate"], "require_matching_certificate_algorithms": true});
    old.refuse(SIGN, matching, "does not match").await;
    old.post("issuer/default", json!({"leaf_not_after_behavior": "always_enforce_err"})).await;
    old.refuse(SIGN, root.clone(), "beyond the expiration").await;

    let old = Mount::with_root(json!({})).await;
    old.advance(3 * HOUR).await;
    old.refuse(SIGN, root, "expired").await;
}
