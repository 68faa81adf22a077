//! `sign-self-issued`. The differential test compares its certificates with OpenBao's.

use serde_json::{Value, json};

use crate::mount::{HOUR, Mount, text};
use crate::openssl::{EC, Openssl};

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
async fn expires_with_its_issuer_unless_that_permits_more() {
    let end = |response: &Value| {
        let (_, pem) = x509_parser::pem::parse_x509_pem(text(&response["certificate"]).as_bytes()).unwrap();
        pem.parse_x509().unwrap().validity().not_after
    };
    let old = Mount::with_root(json!({"ttl": "1h"})).await;
    let root = root_of(&Mount::with_root(json!({"common_name": "New"})).await).await;
    for (rule, expected) in
        [("err", &root_of(&old).await), ("truncate", &root_of(&old).await), ("permit", &root)]
    {
        old.post("issuer/default", json!({"leaf_not_after_behavior": rule})).await;
        assert_eq!(end(&old.post(SIGN, root.clone()).await), end(expected), "{rule}");
    }
}

#[tokio::test]
async fn signs_only_the_names_that_it_has_checked() {
    let old = Mount::with_root(json!({})).await;
    let openssl = Openssl::new();
    let root = |arguments: &str| {
        let command = format!("req -x509 -nodes -keyout root.key {EC} {arguments}");
        json!({"certificate": openssl.run(&command)})
    };
    old.refuse(SIGN, root("-subj /"), "has no subject").await;
    old.refuse(SIGN, root("-subj /CN=New -addext subjectAltName=DNS:a/b"), "not a valid DNS name").await;
    let crossed =
        old.post(SIGN, root("-subj /CN=New -addext subjectAltName=critical,DNS:new.test,RID:1.2.3")).await;
    openssl.write("crossed.pem", text(&crossed["certificate"]));
    let names = openssl.run("x509 -in crossed.pem -noout -ext subjectAltName");
    assert_eq!(Vec::from_iter(names.lines().skip(1).map(str::trim)), ["DNS:new.test"]);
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
