//! Tests for matching client certificates against roles.

#![allow(clippy::unwrap_used)]

use hyperion_vault_engine::fields::Fields;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
    date_time_ymd,
};
use serde_json::{Value, json};

use hyperion_vault_core::auth::{Crl, IssuerCrl};

use super::revocation::{decimal_serials, merge, parse};
use super::*;

/// Within the validity period of the test certificates.
const NOW: Timestamp = Timestamp::from_unix_ms(1_800_000_000_000);

struct TestCa {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    (params.not_before, params.not_after) = (date_time_ymd(2026, 1, 1), date_time_ymd(2030, 1, 1));
    params
}

fn test_ca() -> TestCa {
    let mut params = params("authority");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().unwrap();
    let pem = params.self_signed(&key).unwrap().pem();
    TestCa { issuer: Issuer::new(params, key), pem }
}

impl TestCa {
    fn issue(&self, usage: ExtendedKeyUsagePurpose) -> CertificateDer<'static> {
        let mut params = params("client");
        params.subject_alt_names = vec![SanType::DnsName("a.app.example".try_into().unwrap())];
        params.extended_key_usages = vec![usage];
        params.signed_by(&KeyPair::generate().unwrap(), &self.issuer).unwrap().der().clone()
    }

    fn client(&self) -> CertificateDer<'static> {
        self.issue(ExtendedKeyUsagePurpose::ClientAuth)
    }

    fn crl(&self, serials: &[u64]) -> String {
        let entry = |serial: &u64| rcgen::RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: date_time_ymd(2026, 2, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = rcgen::CertificateRevocationListParams {
            this_update: date_time_ymd(2026, 2, 1),
            next_update: date_time_ymd(2026, 3, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(entry).collect(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).unwrap().pem().unwrap()
    }

    fn role(&self) -> CertificateRole {
        CertificateRole { certificate_pem: self.pem.clone(), ..CertificateRole::default() }
    }
}

#[test]
fn accepts_only_clients_of_trusted_ca() {
    let (own, other) = (test_ca(), test_ca());
    let names = validate(&own.role(), &[own.client()], &Revocations::default(), NOW).unwrap();
    assert_eq!(names.common_name(), Some("client"));
    for untrusted in [other.client(), own.issue(ExtendedKeyUsagePurpose::ServerAuth)] {
        assert!(validate(&own.role(), &[untrusted], &Revocations::default(), NOW).is_err());
    }
    assert!(validate(&own.role(), &[], &Revocations::default(), NOW).is_err());
    let later = Timestamp::from_unix_ms(2 * NOW.as_unix_ms());
    assert!(validate(&own.role(), &[own.client()], &Revocations::default(), later).is_err());
}

#[test]
fn notices_a_role_that_may_admit_fewer_clients() {
    let (own, other) = (test_ca(), test_ca());
    let both = CertificateRole { certificate_pem: format!("{}{}", own.pem, other.pem), ..own.role() };
    let named = |names: &[&str]| CertificateRole {
        dns_names: names.iter().map(|name| (*name).to_owned()).collect(),
        ..own.role()
    };
    for (wide, narrow) in
        [(both, own.role()), (own.role(), named(&["a"])), (named(&["a", "b"]), named(&["a"]))]
    {
        let admits_fewer = |old, new| allows_fewer_names(old, new) || has_lost_certificate(old, new);
        assert!(admits_fewer(&wide, &narrow) && !admits_fewer(&narrow, &wide));
    }
}

#[test]
fn accepts_only_pinned_certificate() {
    let client =
        CertificateParams::clone(&params("client")).self_signed(&KeyPair::generate().unwrap()).unwrap();
    let again = params("client").self_signed(&KeyPair::generate().unwrap()).unwrap();
    let role = CertificateRole { certificate_pem: client.pem(), ..CertificateRole::default() };
    assert!(validate(&role, &[client.der().clone()], &Revocations::default(), NOW).is_ok());
    assert!(validate(&role, &[again.der().clone()], &Revocations::default(), NOW).is_err());
}

/// A certificate reissued for a different name must be rejected.
#[test]
fn enforces_all_name_constraints() {
    let test_ca = test_ca();
    let client = [test_ca.client()];
    let texts = |text: &str| vec![text.to_owned()];
    for (role, is_allowed) in [
        (CertificateRole { common_names: texts("client"), ..test_ca.role() }, true),
        (CertificateRole { common_names: texts("other"), ..test_ca.role() }, false),
        (CertificateRole { dns_names: texts("*.app.example"), ..test_ca.role() }, true),
        (
            CertificateRole {
                common_names: texts("client"),
                dns_names: texts("b.example"),
                ..test_ca.role()
            },
            false,
        ),
        (CertificateRole { uris: texts("spiffe://*"), ..test_ca.role() }, false),
    ] {
        assert_eq!(
            validate(&role, &client, &Revocations::default(), NOW).is_ok(),
            is_allowed,
            "{:?} {:?}",
            role.common_names,
            role.dns_names
        );
    }
}

fn write(old: Option<CertificateRole>, body: &Value) -> Result<CertificateRole, AuthError> {
    role::apply(old, &Fields::parse(body.to_string().as_bytes()).unwrap())
}

#[test]
fn metadata_extensions_are_stored_as_released_nodes_read_them() {
    let body = json!({"certificate": test_ca().pem, "allowed_metadata_extensions": ["1.2.3", ""]});
    let created = write(None, &body).unwrap();
    assert_eq!(created.inert.as_ref().unwrap().get("allowed_metadata_extensions"), Some(r#"["1.2.3"]"#));
    assert_eq!(write(Some(created.clone()), &json!({})).unwrap(), created);
    assert_eq!(write(Some(created), &json!({"allowed_metadata_extensions": ""})).unwrap().inert, None);
}

#[test]
fn role_requires_certificate() {
    let create = |pem: &str| write(None, &json!({"certificate": pem}));
    assert!(create(&test_ca().pem).is_ok());
    for bad in ["", "none", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"] {
        assert!(create(bad).is_err(), "{bad}");
    }
}

#[test]
fn crl_revokes_only_the_listed_certificate_of_its_issuer() {
    let own = test_ca();
    let issue = |serial: u64| {
        let mut params = params("client");
        params.serial_number = Some(serial.into());
        params.signed_by(&KeyPair::generate().unwrap(), &own.issuer).unwrap().der().clone()
    };
    let crl = parse(&own.crl(&[200])).unwrap().remove(0);
    let imported = |crl| Revocations { imported: vec![crl], own: Vec::new() };
    let from_other_ca = imported(IssuerCrl { issuer: "CN=other".to_owned(), ..crl.clone() });
    assert!(validate(&own.role(), &[issue(200)], &from_other_ca, NOW).is_ok());
    let revocations = imported(crl);
    assert!(validate(&own.role(), &[issue(200)], &revocations, NOW).is_err(), "also after nextUpdate");
    assert!(validate(&own.role(), &[issue(201)], &revocations, NOW).is_ok());
    assert!(parse(&own.pem).is_err());
}

/// The CRL of a new intermediate replaced that of the old one, whose revoked certificates could then log in again.
#[test]
fn crl_replaces_only_that_of_the_same_name_and_key() {
    let old = test_ca();
    let new = test_ca();
    // Releases before 0.5.0 stored neither the series nor the date.
    let mut first = parse(&old.crl(&[1, 2])).unwrap().remove(0);
    (first.series, first.issued_at) = (None, None);
    let mut stored = Some(Crl::new(first, Vec::new()));
    for (pem, expected) in [
        (new.crl(&[3]), "1 2 3"),
        (old.crl(&[1, 2, 4]), "3 1 2 4"),
        (new.crl(&[]), "1 2 4"),
        (old.crl(&[4]) + &new.crl(&[5]), "4 5"),
    ] {
        stored = Some(merge(stored, &parse(&pem).unwrap()).unwrap());
        assert_eq!(decimal_serials(stored.clone().unwrap()).join(" "), expected);
    }
    let full = parse(&new.crl(&Vec::from_iter(1..=2_500))).unwrap();
    assert!(merge(stored, &full).unwrap_err().to_string().contains("at most 2500"));
}

/// A CRL from a stale mirror, a delta CRL or another partition let revoked certificates log in again.
#[test]
fn only_a_newer_crl_of_the_same_series_ends_a_revocation() {
    // Made with `openssl ca -gencrl`. Only the first lists a certificate.
    let crls = parse(include_str!("../../tests/vectors/complete-older-delta-partition.crl.pem")).unwrap();
    let [complete, older, delta, partition] = <[IssuerCrl; 4]>::try_from(crls).unwrap();
    let stored = merge(None, &[complete]).unwrap();
    assert!(merge(Some(stored.clone()), &[older]).unwrap_err().to_string().contains("older"));
    for other in [delta, partition] {
        assert_eq!(decimal_serials(merge(Some(stored.clone()), &[other]).unwrap()), ["7"]);
    }
}
