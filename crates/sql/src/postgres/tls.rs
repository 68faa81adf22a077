//! Server certificate verification for each `sslmode`.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io};

use hyperion_vault_core::target::SslMode;
use hyperion_vault_core::text_file::{TextFileError, decode_pem};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::certificate::{is_trusted, matches_host, verify_tls12, verify_tls13};
use super::fault::PostgresError;

/// An error loading the CA file. Includes the path but never the file's contents.
#[derive(Debug, thiserror::Error)]
pub enum CaFileError {
    #[error("can't read {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{} {source}", path.display())]
    NotText { path: PathBuf, source: TextFileError },
    #[error("{} is not PEM: {source}", path.display())]
    NotPem { path: PathBuf, source: rustls::pki_types::pem::Error },
    #[error("{} contains no certificate", path.display())]
    NoCertificate { path: PathBuf },
    #[error("{} contains an invalid CA certificate: {source}", path.display())]
    InvalidCa { path: PathBuf, source: Error },
    #[error("unsupported TLS configuration: {0}")]
    Library(#[source] Error),
}

/// The rustls client configuration for each `sslmode`.
pub(super) struct TlsModes {
    /// Accepts any certificate.
    any: Arc<ClientConfig>,
    /// `None` if no CA file is configured.
    verified: Option<VerifyingConfigs>,
}

struct VerifyingConfigs {
    verify_ca: Arc<ClientConfig>,
    verify_full: Arc<ClientConfig>,
    ca_certs: Arc<CaBundle>,
}

impl TlsModes {
    /// Builds the configurations, reading the CA file if one is given.
    pub(super) fn new(ca_certs: Option<&Path>) -> Result<TlsModes, CaFileError> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let any = config(&provider, CertificateCheck::Nothing)?;
        let verified =
            ca_certs.map(|path| VerifyingConfigs::new(CaBundle::read(path, &provider)?, &provider));
        Ok(TlsModes { any, verified: verified.transpose()? })
    }

    /// Builds the configurations from CA certificates in memory. Returns `None` if one of them is invalid.
    pub(super) fn with_certificates(certificates: &[CertificateDer<'static>]) -> Option<TlsModes> {
        let mut modes = TlsModes::new(None).ok()?;
        if !certificates.is_empty() {
            let provider = Arc::clone(modes.any.crypto_provider());
            let mut roots = RootCertStore::empty();
            certificates.iter().try_for_each(|certificate| roots.add(certificate.clone())).ok()?;
            let ca_certs = CaBundle::new(roots, certificates.to_vec(), &provider)?;
            modes.verified = Some(VerifyingConfigs::new(ca_certs, &provider).ok()?);
        }
        Some(modes)
    }

    pub(super) fn ca_certificates(&self) -> &[CertificateDer<'static>] {
        self.verified.as_ref().map_or(&[], |verified| &verified.ca_certs.certificates)
    }

    /// Returns `None` if `mode` disables TLS.
    pub(super) fn config_for(&self, mode: SslMode) -> Result<Option<&Arc<ClientConfig>>, PostgresError> {
        let verified = || self.verified.as_ref().ok_or(PostgresError::NoCaFile);
        Ok(match mode {
            SslMode::Disable => None,
            SslMode::Prefer | SslMode::Require => Some(&self.any),
            SslMode::VerifyCa => Some(&verified()?.verify_ca),
            SslMode::VerifyFull => Some(&verified()?.verify_full),
        })
    }
}

impl VerifyingConfigs {
    fn new(ca_certs: CaBundle, provider: &Arc<CryptoProvider>) -> Result<VerifyingConfigs, CaFileError> {
        let ca_certs = Arc::new(ca_certs);
        Ok(VerifyingConfigs {
            verify_ca: config(provider, CertificateCheck::Ca(Arc::clone(&ca_certs)))?,
            verify_full: config(provider, CertificateCheck::CaAndHostName(Arc::clone(&ca_certs)))?,
            ca_certs,
        })
    }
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
    fn read(path: &Path, provider: &Arc<CryptoProvider>) -> Result<CaBundle, CaFileError> {
        let owned_path = || path.to_owned();
        let pem = fs::read(path).map_err(|source| CaFileError::Unreadable { path: owned_path(), source })?;
        let pem = decode_pem(&pem).map_err(|source| CaFileError::NotText { path: owned_path(), source })?;
        let (mut roots, mut certificates) = (RootCertStore::empty(), Vec::new());
        for certificate in CertificateDer::pem_slice_iter(&pem) {
            let certificate =
                certificate.map_err(|source| CaFileError::NotPem { path: owned_path(), source })?;
            let added = roots.add(certificate.clone());
            added.map_err(|source| CaFileError::InvalidCa { path: owned_path(), source })?;
            certificates.push(certificate);
        }
        CaBundle::new(roots, certificates, provider)
            .ok_or_else(|| CaFileError::NoCertificate { path: owned_path() })
    }

    /// Returns `None` if there are no roots.
    fn new(
        roots: RootCertStore,
        certificates: Vec<CertificateDer<'static>>,
        provider: &Arc<CryptoProvider>,
    ) -> Option<CaBundle> {
        let webpki = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider));
        Some(CaBundle { webpki: webpki.build().ok()?, certificates })
    }
}

fn config(provider: &Arc<CryptoProvider>, check: CertificateCheck) -> Result<Arc<ClientConfig>, CaFileError> {
    let verifier = Verifier { provider: Arc::clone(provider), check };
    let config = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13, &TLS12])
        .map_err(CaFileError::Library)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    Ok(Arc::new(config))
}

/// Certificate checks to perform in addition to verifying the handshake signature.
enum CertificateCheck {
    Nothing,
    Ca(Arc<CaBundle>),
    CaAndHostName(Arc<CaBundle>),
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
