//! Salt creates a root if it finds none, and replaces one that differs in any way from what Vault would generate.

use std::collections::BTreeMap;

use hyperion_vault_engine::{EngineError, Verb};
use hyperion_vault_fixtures::openbao::OpenBao;
use serde_json::{Value, json};
use x509_parser::extensions::GeneralName;

use crate::mount::{Mount, merged, text};

#[derive(Debug, PartialEq, Eq)]
struct Profile {
    subject: Vec<u8>,
    /// Whether each is critical, and its encoded value.
    extensions: BTreeMap<String, (bool, Vec<u8>)>,
}

fn profile(signed: &Value) -> Profile {
    let (_, pem) = x509_parser::pem::parse_x509_pem(text(&signed["certificate"]).as_bytes()).unwrap();
    let certificate = pem.parse_x509().unwrap();
    let extensions = certificate
        .extensions()
        .iter()
        .map(|extension| (extension.oid.to_id_string(), (extension.critical, extension.value.to_vec())))
        .collect();
    Profile { subject: certificate.subject().as_raw().to_vec(), extensions }
}

/// These reads were refused as invalid, so Salt failed instead of creating the first CA.
#[tokio::test]
async fn missing_issuers_and_keys_are_not_found() {
    let mount = Mount::new().await;
    for path in [
        "issuer/default",
        "issuer/a",
        "issuer/a/pem",
        "issuer/a/crl",
        "issuer/a/crl/delta",
        "cert/crl",
        "key/a",
    ] {
        assert_eq!(mount.send(Verb::Read, path, Value::Null).await, Err(EngineError::NotFound), "{path}");
    }
}

/// The key usages, names and URLs differed, so Salt replaced the root on every run.
#[tokio::test]
async fn root_has_the_same_subject_and_extensions_as_in_openbao() {
    let bao = OpenBao::without_engine();
    let mount = Mount::new().await;
    bao.post("sys/mounts/pki", &json!({"type": "pki"}));
    let key = mount.post("keys/generate/exported", json!({"key_type": "ec"})).await;
    bao.post("pki/keys/import", &json!({"pem_bundle": key["private_key"]}));
    let urls = json!({
        "issuing_certificates": "http://example.com/ca",
        "crl_distribution_points": "http://example.com/crl",
        "ocsp_servers": "http://example.com/ocsp",
    });
    let names = json!({
        "common_name": "ca.example.com",
        "alt_names": "ca@example.com,www.example.com",
        "ip_sans": "192.0.2.1",
        "uri_sans": "spiffe://example.com/ca",
        "other_sans": "1.2.3.4;UTF8:ca",
    });
    for (urls, fields) in [
        (json!({}), json!({"common_name": "Example Root"})),
        (json!({}), json!({"common_name": "Root", "key_usage": "DigitalSignature", "max_path_length": 1})),
        (
            json!({}),
            json!({"common_name": "Root", "exclude_cn_from_sans": true, "ou": ["Operations", "Web"]}),
        ),
        (urls, names),
    ] {
        bao.post("pki/config/urls", &urls);
        mount.post("config/urls", urls).await;
        let theirs = bao.post("pki/root/generate/existing", &fields);
        let ours = mount.post("root/generate/existing", fields.clone()).await;
        assert_eq!(profile(&ours), profile(&theirs["data"]), "{fields}");
    }
}

/// OpenBao has only constraints on DNS names. Salt expects this order of HashiCorp Vault.
#[tokio::test]
async fn ip_ranges_precede_email_addresses_in_name_constraints() {
    let limits = json!({"permitted_email_addresses": "example.com", "permitted_ip_ranges": "10.0.0.0/8"});
    let der = Mount::with_root(limits).await.raw("ca").await;
    let (_, root) = x509_parser::parse_x509_certificate(&der).unwrap();
    let permitted = root.name_constraints().unwrap().unwrap().value.permitted_subtrees.as_ref().unwrap();
    assert!(matches!(permitted[0].base, GeneralName::IPAddress(_)), "{permitted:?}");
}

#[tokio::test]
async fn ca_with_several_units_keeps_its_name() {
    let name = json!({"common_name": "Example CA", "ou": ["Operations", "Web"]});
    let parent = Mount::with_root(json!({})).await;
    let grouped = Mount::with_root(name.clone()).await;
    // Like a root of an earlier release, an intermediate lists the units separately.
    let separate = Mount::new().await;
    separate.add_intermediate(&parent, name.clone()).await;
    for mount in [grouped, separate] {
        let subject = profile(&mount.get("issuer/default").await).subject;
        let request = mount.post("intermediate/cross-sign", name.clone()).await;
        let terms = merged(name.clone(), json!({"csr": request["csr"]}));
        assert_eq!(profile(&parent.post("root/sign-intermediate", terms).await).subject, subject);
        assert_eq!(profile(&mount.post("root/generate/existing", name.clone()).await).subject, subject);
    }
}
