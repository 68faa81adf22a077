//! Scans the API's TLS configuration with sslyze.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, KeyUsagePurpose, date_time_ymd,
};

use crate::validators::{run_captured, validator};
use crate::vault::Vault;

const DAY: Duration = Duration::from_secs(86_400);

#[expect(clippy::disallowed_methods, reason = "the scanner validates the certificate against the real clock")]
fn since_the_epoch() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}

/// Starts a server with a CA-issued certificate, and writes the CA certificate to `ca.crt`.
fn vault(min_version: &str) -> Vault {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    params.use_authority_key_identifier_extension = true;
    let today = date_time_ymd(1970, 1, 1) + since_the_epoch();
    (params.not_before, params.not_after) = (today - DAY, today + 60 * DAY);
    let certificate = params.signed_by(&key, &ca).unwrap();

    let mut vault = Vault::prepare(&[("VAULT_TLS_MIN_VERSION", min_version)]);
    for (setting, name, content) in
        [("VAULT_TLS_CERT", "tls.crt", certificate.pem()), ("VAULT_TLS_KEY", "tls.key", key.serialize_pem())]
    {
        let path = vault.home().join(name);
        fs::write(&path, content).unwrap();
        vault.set(setting, path.to_str().unwrap());
    }
    fs::write(vault.home().join("ca.crt"), ca.pem()).unwrap();
    vault.resume();
    vault
}

/// Checks Mozilla's "modern" (TLS 1.3 only) and "intermediate" (TLS 1.2 and later) profiles.
#[test]
fn meets_mozilla_tls_profiles() {
    for (min_version, recommendation) in [("1.3", "modern"), ("1.2", "intermediate")] {
        let vault = vault(min_version);
        let port = vault.address().rsplit_once(':').unwrap().1.to_owned();
        let mut scan = validator("sslyze");
        scan.arg(format!("--mozilla_config={recommendation}"))
            .arg(format!("--certinfo_ca_file={}", vault.home().join("ca.crt").display()))
            .arg(format!("localhost:{port}"));
        let (succeeded, report) = run_captured(&mut scan);
        assert!(succeeded && report.contains("Compliant") && !report.contains("VULNERABLE"), "{report}");
        assert_eq!(vault.log().contains("set VAULT_TLS_MIN_VERSION=1.2"), min_version == "1.3");
    }
}
