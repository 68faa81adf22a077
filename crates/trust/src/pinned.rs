//! Verifies a server against a CA of which the client knows only the fingerprint.

use std::sync::{Arc, OnceLock};

use hyperion_vault_core::server_ca::{CaFingerprint, ServerCa};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
};

use crate::verifier::Trust;
use crate::{Identity, TrustError, ca_hint, config_with};

/// Takes the CA from the server's chain. Anyone can send that certificate, so the chain, name and dates are then
/// verified as with a CA file. Clones share the CA.
#[derive(Debug, Clone)]
pub struct PinnedCa {
    fingerprint: CaFingerprint,
    hint: DistinguishedName,
    found: Arc<OnceLock<ServerCa>>,
}

impl PinnedCa {
    #[must_use]
    pub fn new(fingerprint: CaFingerprint) -> PinnedCa {
        PinnedCa { fingerprint, hint: ca_hint(fingerprint), found: Arc::default() }
    }

    /// Returns the CA once a server has presented it.
    #[must_use]
    pub fn certificate(&self) -> Option<&ServerCa> {
        self.found.get()
    }

    pub fn client_config(&self, identity: Option<Identity>) -> Result<ClientConfig, TrustError> {
        config_with(Arc::new(self.clone()), identity, rustls::DEFAULT_VERSIONS)
    }
}

impl ServerCertVerifier for PinnedCa {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let ca = intermediates.iter().chain([leaf]).find(|der| CaFingerprint::of(der) == self.fingerprint);
        let ca = ca.ok_or(CertificateError::ApplicationVerificationFailure)?;
        let trust = Trust::new(vec![ca.clone().into_owned()]).ok_or(CertificateError::BadEncoding)?;
        let verified = trust.verify_server_cert(leaf, intermediates, name, ocsp_response, now)?;
        self.found.get_or_init(|| ServerCa::from_der(ca));
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &algorithms())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &algorithms())
    }

    fn root_hint_subjects(&self) -> Option<&[DistinguishedName]> {
        Some(std::slice::from_ref(&self.hint))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    aws_lc_rs::default_provider().signature_verification_algorithms
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};

    use super::*;

    fn leaf_and_ca() -> [CertificateDer<'static>; 2] {
        let key = KeyPair::generate().unwrap();
        let mut ca = CertificateParams::default();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let mut leaf = CertificateParams::new(["vault.example".to_owned()]).unwrap();
        leaf.not_after = date_time_ymd(2030, 1, 1);
        let leaf = leaf.signed_by(&KeyPair::generate().unwrap(), &Issuer::from_params(&ca, &key));
        [leaf.unwrap().into(), ca.self_signed(&key).unwrap().into()]
    }

    #[test]
    fn presenting_the_pinned_ca_is_not_enough() {
        let [leaf, ca] = leaf_and_ca();
        let [other_leaf, other_ca] = leaf_and_ca();
        let pin = PinnedCa::new(CaFingerprint::of(&ca));
        let both = [other_ca, ca];
        let accepts = |leaf: &CertificateDer<'_>, chain: &[CertificateDer<'_>], name: &str, year: u64| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 365 * 86_400));
            pin.verify_server_cert(leaf, chain, &name.try_into().unwrap(), &[], now).is_ok()
        };
        assert!(!accepts(&other_leaf, &both[..1], "vault.example", 2025));
        assert!(!accepts(&other_leaf, &both, "vault.example", 2025));
        assert!(!accepts(&leaf, &both, "other.example", 2025));
        assert!(!accepts(&leaf, &both, "vault.example", 2031));
        assert_eq!(pin.certificate(), None);
        assert!(accepts(&leaf, &both, "vault.example", 2025));
        assert_eq!(
            crate::parse_certificates(pin.certificate().unwrap().pem().as_bytes()).unwrap(),
            both[1..]
        );
    }
}
