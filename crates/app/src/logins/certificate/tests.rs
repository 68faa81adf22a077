//! Tests for matching client certificates against roles.

#![allow(clippy::unwrap_used)]

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
    date_time_ymd,
};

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
    let names = validate(&own.role(), &[own.client()], NOW).unwrap();
    assert_eq!(names.common_name(), Some("client"));
    for untrusted in [other.client(), own.issue(ExtendedKeyUsagePurpose::ServerAuth)] {
        assert!(validate(&own.role(), &[untrusted], NOW).is_err());
    }
    assert!(validate(&own.role(), &[], NOW).is_err());
    let later = Timestamp::from_unix_ms(2 * NOW.as_unix_ms());
    assert!(validate(&own.role(), &[own.client()], later).is_err());
}

#[test]
fn accepts_only_pinned_certificate() {
    let client =
        CertificateParams::clone(&params("client")).self_signed(&KeyPair::generate().unwrap()).unwrap();
    let again = params("client").self_signed(&KeyPair::generate().unwrap()).unwrap();
    let role = CertificateRole { certificate_pem: client.pem(), ..CertificateRole::default() };
    assert!(validate(&role, &[client.der().clone()], NOW).is_ok());
    assert!(validate(&role, &[again.der().clone()], NOW).is_err());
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
            validate(&role, &client, NOW).is_ok(),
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
