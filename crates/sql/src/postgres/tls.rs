//! Server certificate verification for each `sslmode`.

use std::fmt;
use std::sync::Arc;

use hyperion_vault_core::target::SslMode;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::certificate::{is_trusted, matches_host, verify_tls12, verify_tls13};
use super::fault::PostgresError;

/// Returns `None` if `mode` disables TLS.
pub(super) fn config_for(
    mode: SslMode,
    certificates: &[CertificateDer<'static>],
) -> Result<Option<Arc<ClientConfig>>, PostgresError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let bundle = || CaBundle::new(certificates, &provider).ok_or(PostgresError::NoAuthorities);
    let check = match mode {
        SslMode::Disable => return Ok(None),
        SslMode::Prefer | SslMode::Require => CertificateCheck::Nothing,
        SslMode::VerifyCa => CertificateCheck::Ca(bundle()?),
        SslMode::VerifyFull => CertificateCheck::CaAndHostName(bundle()?),
    };
    let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[&TLS13, &TLS12])
        .map_err(|_| PostgresError::TlsUnsupported)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier { provider, check }))
        .with_no_client_auth();
    Ok(Some(Arc::new(config)))
}

/// Returns whether `mode` verifies the server certificate against a CA.
pub(super) fn verifies(mode: SslMode) -> bool {
    matches!(mode, SslMode::VerifyCa | SslMode::VerifyFull)
}

/// The CA certificates used to verify servers.
struct CaBundle {
    webpki: Arc<WebPkiServerVerifier>,
    certificates: Vec<CertificateDer<'static>>,
}

impl CaBundle {
    /// Returns `None` if there are no roots.
    fn new(certificates: &[CertificateDer<'static>], provider: &Arc<CryptoProvider>) -> Option<CaBundle> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        let webpki = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider));
        Some(CaBundle { webpki: webpki.build().ok()?, certificates: certificates.to_vec() })
    }
}

/// Certificate checks to perform in addition to verifying the handshake signature.
enum CertificateCheck {
    Nothing,
    Ca(CaBundle),
    CaAndHostName(CaBundle),
}

/// A certificate verifier that follows libpq's rules.
struct Verifier {
    provider: Arc<CryptoProvider>,
    check: CertificateCheck,
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Verifier")
    }
}

impl ServerCertVerifier for Verifier {
    /// rustls checks the name last, so a name mismatch implies that all other checks passed.
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (ca_certs, checks_name) = match &self.check {
            CertificateCheck::Nothing => return Ok(ServerCertVerified::assertion()),
            CertificateCheck::Ca(ca_certs) => (ca_certs, false),
            CertificateCheck::CaAndHostName(ca_certs) => (ca_certs, true),
        };
        let algorithms = &self.provider.signature_verification_algorithms;
        let verified =
            ca_certs.webpki.verify_server_cert(certificate, intermediates, name, ocsp_response, now);
        match verified {
            Ok(verified) => return Ok(verified),
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => {}
            Err(_) if is_trusted(certificate, &ca_certs.certificates, now, algorithms) => {}
            Err(error) => return Err(error),
        }
        if checks_name && !matches_host(certificate, name) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
