//! Verifies a server's certificate against the trusted ones.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};
use x509_parser::parse_x509_certificate;

use crate::hint::hints_for;

/// Accepts a certificate that is configured, or issued by one that is. `webpki` alone refuses a server certificate that
/// is also a CA, which is what `openssl req -x509` creates.
#[derive(Debug)]
pub(crate) struct Trust {
    configured: Vec<CertificateDer<'static>>,
    hints: Vec<DistinguishedName>,
    chains: Arc<WebPkiServerVerifier>,
}

impl Trust {
    /// Returns `None` unless one of the certificates is usable.
    pub(crate) fn new(configured: Vec<CertificateDer<'static>>) -> Option<Trust> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(configured.iter().cloned());
        let provider = Arc::new(aws_lc_rs::default_provider());
        let chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build().ok()?;
        Some(Trust { hints: hints_for(&configured), configured, chains })
    }
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (_, parsed) = parse_x509_certificate(leaf).map_err(|_| CertificateError::BadEncoding)?;
        if !self.configured.contains(leaf) {
            // `webpki` would report that the certificate is a CA, although configuring it is the remedy.
            if parsed.is_ca() {
                return Err(CertificateError::UnknownIssuer.into());
            }
            return self.chains.verify_server_cert(leaf, intermediates, name, ocsp_response, now);
        }
        rustls::client::verify_server_name(&ParsedCertificate::try_from(leaf)?, name)?;
        let validity = parsed.validity();
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if now < validity.not_before.timestamp() {
            return Err(CertificateError::NotValidYet.into());
        }
        if now > validity.not_after.timestamp() {
            return Err(CertificateError::Expired.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signed)
    }

    fn root_hint_subjects(&self) -> Option<&[DistinguishedName]> {
        (!self.hints.is_empty()).then_some(self.hints.as_slice())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;

    const YEAR_SECS: u64 = 365 * 86_400;

    fn self_signed() -> Certificate {
        let mut params = CertificateParams::new(["issuer.example".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2030, 1, 1));
        params.self_signed(&KeyPair::generate().unwrap()).unwrap()
    }

    #[test]
    fn a_configured_certificate_is_trusted_for_its_names_while_it_is_valid() {
        let own = self_signed();
        let other = self_signed();
        let trust = Trust::new(vec![own.der().clone()]).unwrap();
        let accepts = |certificate: &Certificate, name: &str, year: u64| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * YEAR_SECS));
            trust.verify_server_cert(certificate.der(), &[], &name.try_into().unwrap(), &[], now).is_ok()
        };
        assert!(accepts(&own, "issuer.example", 2025));
        assert!(!accepts(&other, "issuer.example", 2025));
        assert!(!accepts(&own, "other.example", 2025));
        assert!(!accepts(&own, "issuer.example", 2019) && !accepts(&own, "issuer.example", 2031));
        assert!(crate::parse_certificates(b"not PEM").is_err());
    }
}
