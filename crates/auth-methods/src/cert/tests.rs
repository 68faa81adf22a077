//! Tests for matching client certificates against roles.

#![allow(clippy::unwrap_used)]

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
    date_time_ymd,
};

use hyperion_vault_core::auth::Crl;

use super::revocation::{CrlInput, decimal_serials};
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

#[test]
fn role_requires_certificate() {
    let input =
        |pem: &str| CertificateRoleInput { certificate_pem: Some(pem.to_owned()), ..Default::default() };
    assert!(input(&test_ca().pem).apply(None).is_ok());
    for bad in ["", "none", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"] {
        assert!(input(bad).apply(None).is_err(), "{bad}");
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
    let revoked = rcgen::RevokedCertParams {
        serial_number: 200.into(),
        revocation_time: date_time_ymd(2026, 2, 1),
        reason_code: None,
        invalidity_date: None,
    };
    let list = rcgen::CertificateRevocationListParams {
        this_update: date_time_ymd(2026, 2, 1),
        next_update: date_time_ymd(2026, 3, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    let crl = CrlInput(list.signed_by(&own.issuer).unwrap().pem().unwrap()).apply(None).unwrap();
    assert_eq!(decimal_serials(&crl), ["200"]);
    let from_other_ca = Revocations(vec![Crl { issuer: "CN=other".to_owned(), ..crl.clone() }]);
    assert!(validate(&own.role(), &[issue(200)], &from_other_ca, NOW).is_ok());
    let revocations = Revocations(vec![crl]);
    assert!(validate(&own.role(), &[issue(200)], &revocations, NOW).is_err(), "also after nextUpdate");
    assert!(validate(&own.role(), &[issue(201)], &revocations, NOW).is_ok());
    assert!(CrlInput(own.pem).apply(None).is_err());
}
