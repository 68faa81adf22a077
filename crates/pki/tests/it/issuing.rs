//! Leaf certificates: their keys, names, lifetimes and formats.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_engine::Verb;
use serde_json::json;

use crate::mount::{HOUR, Mount, leaf, merged, text};
use crate::openssl::{EC, Openssl};

#[tokio::test]
async fn openssl_accepts_every_kind_of_key() {
    let openssl = Openssl::new();
    for (fields, label, algorithm) in [
        (json!({"key_type": "rsa"}), "RSA PRIVATE", "sha256WithRSA"),
        (
            json!({"key_type": "rsa", "use_pss": true, "signature_bits": 384, "private_key_format": "pkcs8"}),
            "PRIVATE",
            "rsassaPss",
        ),
        (json!({"key_type": "ec"}), "EC PRIVATE", "ecdsa-with-SHA256"),
        (
            json!({"key_type": "ec", "key_bits": 384, "private_key_format": "pkcs8"}),
            "PRIVATE",
            "ecdsa-with-SHA384",
        ),
        (json!({"key_type": "ec", "key_bits": 521}), "EC PRIVATE", "ecdsa-with-SHA512"),
        (json!({"key_type": "ed25519"}), "PRIVATE", "ED25519"),
    ] {
        let mount = Mount::with_root(fields.clone()).await;
        mount.post("roles/any", merged(json!({"allow_any_name": true}), fields.clone())).await;
        let issued = mount.issue(fields).await;
        assert!(openssl.describe(&issued).contains(algorithm), "{algorithm}");
        assert!(text(&issued["private_key"]).starts_with(&format!("-----BEGIN {label} KEY")));
        openssl.write("key.pem", text(&issued["private_key"]));
        assert_eq!(openssl.run("pkey -in key.pem -pubout"), openssl.run("x509 -in leaf.pem -noout -pubkey"));
        let csr = openssl.run("req -new -key key.pem -subj /CN=a.example.com");
        let signed = mount.post("sign/any", json!({"csr": csr})).await;
        openssl.verify(&signed, "-check_ss_sig -purpose sslserver -verify_hostname a.example.com").unwrap();
        let proof = json!({"serial_number": signed["serial_number"], "private_key": issued["private_key"]});
        assert_eq!(mount.post("revoke-with-key", proof).await["state"], "revoked");
    }
}

#[tokio::test]
async fn csr_cannot_make_a_ca_or_add_forbidden_names() {
    let (mount, openssl) = (Mount::with_root(json!({})).await, Openssl::new());
    let role = json!({"allowed_domains": "example.com", "allow_subdomains": true, "allow_ip_sans": false, "key_type": "ec"});
    mount.post("roles/web", role).await;
    let request =
        |rest: &str| json!({"csr": openssl.csr(&format!("{EC} -subj /O=Admins/CN=a.example.com{rest}"))});
    let ca = request(
        " -addext basicConstraints=CA:TRUE -addext keyUsage=keyCertSign,digitalSignature -addext 1.2.3.4=ASN1:NULL",
    );
    for (path, is_verbatim) in [("sign/web", false), ("sign-verbatim", true)] {
        let shown = openssl.describe(&mount.post(path, ca.clone()).await);
        let found = ["CA:TRUE", "Certificate Sign", "Admins", "1.2.3.4"].map(|part| shown.contains(part));
        assert_eq!(found, [false, false, is_verbatim, is_verbatim], "{shown}");
    }
    for name in
        ["DNS:b.test", "email:a@b.test", "IP:10.0.0.1", "URI:spiffe://a/b", "otherName:1.2.3.4;UTF8:a"]
    {
        mount
            .refuse(
                "sign/web",
                request(&format!(" -addext subjectAltName={name}")),
                "not allowed by this role",
            )
            .await;
    }
    mount.refuse("sign/web", request("/serialNumber=1"), "not allowed by this role").await;
    mount.refuse("sign-verbatim", request("/CN=b.test"), "several common names").await;
    mount.refuse("sign-verbatim", request(" -addext subjectAltName=RID:1.2.3.4"), "unsupported type").await;
    mount.refuse("issue/web", json!({"common_name": "b.test\0.example.com"}), "control character").await;
}

#[tokio::test]
async fn malformed_weak_and_oversized_csrs_are_refused() {
    let (mount, openssl) = (Mount::with_root(json!({})).await, Openssl::new());
    let pem = |der: &[u8]| {
        format!(
            "-----BEGIN CERTIFICATE REQUEST-----\n{}\n-----END CERTIFICATE REQUEST-----",
            STANDARD.encode(der)
        )
    };
    openssl.csr(&format!(
        "{EC} -subj /CN=a.example.com -addext subjectAltName=DNS:b.test -outform der -out csr.der"
    ));
    let der = std::fs::read(openssl.path("csr.der")).unwrap();
    for position in 0..der.len() {
        let mut altered = der.clone();
        altered[position] ^= 0x10;
        for bytes in [&altered[..], &der[..position]] {
            mount.refuse("sign/any", json!({"csr": pem(bytes)}), "").await;
        }
    }
    for (csr, reason) in [
        (String::new(), "must contain unencrypted PEM"),
        (pem(&der).repeat(2), "exactly one"),
        (pem(&vec![0; 40_000]), "too large"),
        ("a".repeat(300_000), "too large"),
        (openssl.csr("-newkey rsa:1024 -subj /CN=a"), "unsupported key"),
        (openssl.csr("-newkey ed25519 -subj /CN=a"), "role requires keys of type ec"),
        (openssl.csr("-newkey rsa:2048 -md5 -subj /CN=a"), "sign it with SHA-256"),
    ] {
        mount.refuse("sign/any", json!({"csr": csr}), reason).await;
    }
    assert_eq!(mount.count("certs").await, 1);
    // cert-manager sends every field as a string.
    let fields = json!({"csr": pem(&der), "common_name": "", "alt_names": "", "ip_sans": "", "ttl": "2h0m0s", "exclude_cn_from_sans": "true"});
    assert!(!openssl.describe(&mount.post("sign/any", fields).await).contains("DNS:a.example.com"));
}

#[tokio::test]
async fn name_constraints_of_the_whole_chain_apply_on_every_route() {
    let limits = json!({
        "permitted_dns_domains": "example.com", "excluded_dns_domains": "secret.example.com", "permitted_ip_ranges": "10.0.0.0/8",
        "permitted_email_addresses": "example.com", "permitted_uri_domains": ".example.com",
    });
    let (root, mount, openssl) = (Mount::with_root(limits).await, Mount::new().await, Openssl::new());
    mount.add_intermediate(&root, json!({})).await;
    let inside = json!({"alt_names": "*.a.example.com,a@example.com", "ip_sans": "10.1.2.3", "uri_sans": "spiffe://a.example.com/b"});
    openssl.verify(&mount.issue(inside).await, "").unwrap();
    for (field, prefix, name) in [
        ("alt_names", "DNS", "notexample.com"),
        ("alt_names", "DNS", "a.SECRET.example.com"),
        ("alt_names", "DNS", "*.example.com"),
        ("alt_names", "email", "a@b.example.com"),
        ("ip_sans", "IP", "192.0.2.1"),
        ("uri_sans", "URI", "https://a.example.com@b.test/"),
    ] {
        let csr =
            openssl.csr(&format!("{EC} -subj /CN=a.example.com -addext subjectAltName={prefix}:{name}"));
        for path in
            ["issue/any", "sign/any", "issuer/default/sign/any", "sign-verbatim", "root/sign-intermediate"]
        {
            mount.refuse(path, leaf(json!({field: name, "csr": csr})), "outside the name constraints").await;
        }
    }
    mount
        .refuse(
            "issue/any",
            json!({"common_name": "b.test", "exclude_cn_from_sans": true}),
            "outside the name",
        )
        .await;
}

#[tokio::test]
async fn identity_values_are_never_wildcards() {
    let mount = Mount::with_root(json!({})).await;
    let role = json!({
        "allowed_domains": "{{identity.entity.name}}.example.com", "allowed_domains_template": true, "allow_bare_domains": true,
        "allowed_uri_sans": "spiffe://a/{{identity.entity.name}}", "allowed_uri_sans_template": true, "allow_glob_domains": true,
        "key_type": "ec",
    });
    mount.post("roles/own", role).await;
    for value in ["", "*", "other", "www"] {
        mount.host.set_identity("identity.entity.name", value);
        for request in [leaf(json!({})), json!({"common_name": "localhost", "uri_sans": "spiffe://a/www"})] {
            assert_eq!(
                mount.send(Verb::Write, "issue/own", request).await.is_ok(),
                value == "www",
                "{value}"
            );
        }
    }
}

/// The underscore of a generated name made every such domain an invalid host name.
#[tokio::test]
async fn a_generated_entity_name_gives_a_valid_host_name() {
    let mount = Mount::with_root(json!({})).await;
    let role = json!({
        "allowed_domains": "{{identity.entity.name}}.example.com", "allowed_domains_template": true, "allow_bare_domains": true,
        "key_type": "ec",
    });
    mount.post("roles/own", role).await;
    let named = |label: &str| json!({"common_name": format!("{label}.example.com")});
    mount.refuse("issue/own", named("entity-1f0c93ab"), "lacks the identity values").await;
    mount.host.set_identity("identity.entity.name", "entity_1f0c93ab");
    let issued = mount.post("issue/own", named("entity-1f0c93ab")).await;
    assert!(Openssl::new().describe(&issued).contains("DNS:entity-1f0c93ab.example.com"));
    mount.refuse("issue/own", named("entity-00000000"), "entity-1f0c93ab.example.com").await;
    // These could be the names of two people.
    mount.host.set_identity("identity.entity.name", "ada_l");
    mount.refuse("issue/own", named("ada-l"), "not allowed").await;
}

/// Terraform sends `policy_identifier` blocks as JSON text, which was split at its commas and refused.
#[tokio::test]
async fn policies_can_have_qualifiers() {
    let mount = Mount::with_root(json!({})).await;
    let full = r#"{"cps":"https://example.com/cps","notice":"Read, then trust","oid":"1.2.3.4"}"#;
    let patch = async |list: serde_json::Value| {
        mount.send(Verb::Patch, "roles/any", json!({"policy_identifiers": list})).await
    };
    for list in
        [json!(format!("[{full},1.2.3.5]")), json!(format!("{full}, 1.2.3.5")), json!([full, "1.2.3.5"])]
    {
        assert_eq!(patch(list).await.unwrap()["policy_identifiers"], json!([full, "1.2.3.5"]));
    }
    let shown = Openssl::new().describe(&mount.issue(json!({})).await);
    for line in
        ["Policy: 1.2.3.4", "CPS: https://example.com/cps", "Text: Read, then trust", "Policy: 1.2.3.5"]
    {
        assert!(shown.contains(line), "{shown}");
    }
    for list in [
        r#"[{"oid":"1.2.3.4""#.to_owned(),
        r#"{"oid":"1.2.3.4","url":"https://example.com"}"#.to_owned(),
        r#"{"oid":"1.2.3.4","cps":"not a URL"}"#.to_owned(),
        json!({"oid": "1.2.3.4", "notice": "a".repeat(201)}).to_string(),
        format!("{full},1.2.3.4"),
    ] {
        mount.refuse("roles/any", json!({"policy_identifiers": list}), "policy_identifiers").await;
    }
}

#[tokio::test]
async fn role_and_issuer_limit_the_lifetime() {
    let mount = Mount::with_root(json!({"ttl": "10h"})).await;
    let long = || leaf(json!({"ttl": "11h"}));
    mount.refuse("issue/any", long(), "beyond the expiration of the CA").await;
    for (rule, hours) in [("truncate", 10), ("permit", 11)] {
        mount.post("issuer/default", json!({"leaf_not_after_behavior": rule})).await;
        assert_eq!(mount.issue(long()).await["expiration"], mount.now() + hours * HOUR);
    }
    mount.send(Verb::Patch, "roles/any", json!({"max_ttl": "2h"})).await.unwrap();
    let capped = mount.issue(long()).await;
    assert_eq!(
        json!([capped["not_before"], capped["expiration"]]),
        json!([mount.now() - 30, mount.now() + 2 * HOUR])
    );
    mount
        .refuse(
            "issue/any",
            leaf(json!({"not_after": "2099-01-01T00:00:00Z"})),
            "exceeds the longest lifetime",
        )
        .await;
    mount.refuse("issue/any", leaf(json!({"not_after": "2001-01-01T00:00:00Z"})), "in the future").await;
    mount.advance(10 * HOUR).await;
    mount.refuse("issue/any", long(), "expired at").await;
}

/// Certificates are stored by serial number, so a random one would change a page of its own.
#[tokio::test]
async fn serial_numbers_begin_with_the_time() {
    let mount = Mount::with_root(json!({})).await;
    let issue = async || text(&mount.issue(json!({})).await["serial_number"]).replace(':', "");
    let first = issue().await;
    let second = issue().await;
    mount.advance(1).await;
    let later = issue().await;
    let time = |serial: &str| u64::from_str_radix(&serial[..10], 16).unwrap();
    assert_eq!([time(&second), time(&later)], [time(&first), time(&first) + 1_000]);
    assert_eq!(first.len(), 40);
    assert_ne!(first, second);
}

#[tokio::test]
async fn returns_bundles_and_der() {
    let mount = Mount::with_root(json!({})).await;
    let issued = mount.issue(json!({"format": "pem_bundle"})).await;
    let stored = mount.get(&format!("cert/{}", text(&issued["serial_number"]).replace(':', "-"))).await;
    assert_eq!(
        issued["certificate"],
        [&issued["private_key"], &stored["certificate"], &issued["issuing_ca"]].map(text).join("\n")
    );
    let issued = mount.issue(json!({"format": "der", "remove_roots_from_chain": true})).await;
    assert_eq!(
        issued["certificate"],
        STANDARD.encode(mount.raw(&format!("cert/{}/raw", text(&issued["serial_number"]))).await)
    );
    assert_eq!(issued["ca_chain"], json!([]));
}

#[tokio::test]
async fn invalid_role_is_refused_and_changes_nothing() {
    let mount = Mount::new().await;
    let before = mount.get("roles/any").await;
    for field in [
        "key_type",
        "key_bits",
        "signature_bits",
        "key_usage",
        "ext_key_usage",
        "ext_key_usage_oids",
        "policy_identifiers",
        "cn_validations",
        "allowed_other_sans",
        "allowed_ip_sans_cidr",
        "not_after",
        "not_after_bound",
    ] {
        mount.refuse("roles/any", json!({field: "1"}), field).await;
    }
    assert_eq!(mount.get("roles/any").await, before);
}
