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

use super::certificate::{is_for, is_vouched_for, verify_tls12, verify_tls13};
use super::fault::PostgresError;

/// An error loading the CA file. Includes the path but never the file's contents.
#[derive(Debug, thiserror::Error)]
pub enum AuthoritiesError {
    #[error("can't read {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{} {source}", path.display())]
    NotText { path: PathBuf, source: TextFileError },
    #[error("{} is not PEM: {source}", path.display())]
    NotPem { path: PathBuf, source: rustls::pki_types::pem::Error },
    #[error("{} holds no certificate", path.display())]
    NoCertificate { path: PathBuf },
    #[error("{} holds a certificate that can't be an authority: {source}", path.display())]
    BadAuthority { path: PathBuf, source: Error },
    #[error("the TLS library lacks what the vault needs: {0}")]
    Library(#[source] Error),
}

/// The rustls client configuration for each `sslmode`.
pub(super) struct TlsModes {
    /// Accepts any certificate.
    any: Arc<ClientConfig>,
    /// `None` if no CA file is configured.
    verified: Option<Verified>,
}

struct Verified {
    by_authority: Arc<ClientConfig>,
    by_authority_and_name: Arc<ClientConfig>,
}

impl TlsModes {
    /// Builds the configurations, reading the CA file if one is given.
    pub(super) fn new(authorities: Option<&Path>) -> Result<TlsModes, AuthoritiesError> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let any = config(&provider, CertificateCheck::Nothing)?;
        let verified = authorities.map(|path| Verified::new(path, &provider)).transpose()?;
        Ok(TlsModes { any, verified })
    }

    /// Returns `None` if `mode` disables TLS.
    pub(super) fn of(&self, mode: SslMode) -> Result<Option<&Arc<ClientConfig>>, PostgresError> {
        let verified = || self.verified.as_ref().ok_or(PostgresError::NoAuthorities);
        Ok(match mode {
            SslMode::Disable => None,
            SslMode::Prefer | SslMode::Require => Some(&self.any),
            SslMode::VerifyCa => Some(&verified()?.by_authority),
            SslMode::VerifyFull => Some(&verified()?.by_authority_and_name),
        })
    }
}

impl Verified {
    fn new(path: &Path, provider: &Arc<CryptoProvider>) -> Result<Verified, AuthoritiesError> {
        let authorities = Arc::new(Authorities::read(path, provider)?);
        Ok(Verified {
            by_authority: config(provider, CertificateCheck::Authority(Arc::clone(&authorities)))?,
            by_authority_and_name: config(provider, CertificateCheck::AuthorityAndName(authorities))?,
        })
    }
}

/// Returns whether `mode` verifies the server certificate against a CA.
pub(super) fn verifies(mode: SslMode) -> bool {
    matches!(mode, SslMode::VerifyCa | SslMode::VerifyFull)
}

/// The CA certificates used to verify servers.
struct Authorities {
    library: Arc<WebPkiServerVerifier>,
    certificates: Vec<CertificateDer<'static>>,
}

impl Authorities {
    fn read(path: &Path, provider: &Arc<CryptoProvider>) -> Result<Authorities, AuthoritiesError> {
        let of = || path.to_owned();
        let pem = fs::read(path).map_err(|source| AuthoritiesError::Unreadable { path: of(), source })?;
        let pem = decode_pem(&pem).map_err(|source| AuthoritiesError::NotText { path: of(), source })?;
        let (mut roots, mut certificates) = (RootCertStore::empty(), Vec::new());
        for certificate in CertificateDer::pem_slice_iter(&pem) {
            let certificate =
                certificate.map_err(|source| AuthoritiesError::NotPem { path: of(), source })?;
            let added = roots.add(certificate.clone());
            added.map_err(|source| AuthoritiesError::BadAuthority { path: of(), source })?;
            certificates.push(certificate);
        }
        let library = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider));
        let library = library.build().map_err(|_| AuthoritiesError::NoCertificate { path: of() })?;
        Ok(Authorities { library, certificates })
    }
}

fn config(
    provider: &Arc<CryptoProvider>,
    asks: CertificateCheck,
) -> Result<Arc<ClientConfig>, AuthoritiesError> {
    let verifier = Verifier { provider: Arc::clone(provider), asks };
    let config = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(&[&TLS13, &TLS12])
        .map_err(AuthoritiesError::Library)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    Ok(Arc::new(config))
}

/// Certificate checks to perform in addition to verifying the handshake signature.
enum CertificateCheck {
    Nothing,
    Authority(Arc<Authorities>),
    AuthorityAndName(Arc<Authorities>),
}

/// A certificate verifier that follows libpq's rules.
struct Verifier {
    provider: Arc<CryptoProvider>,
    asks: CertificateCheck,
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
        let (authorities, asks_name) = match &self.asks {
            CertificateCheck::Nothing => return Ok(ServerCertVerified::assertion()),
            CertificateCheck::Authority(authorities) => (authorities, false),
            CertificateCheck::AuthorityAndName(authorities) => (authorities, true),
        };
        let algorithms = &self.provider.signature_verification_algorithms;
        let verified =
            authorities.library.verify_server_cert(certificate, intermediates, name, ocsp_response, now);
        match verified {
            Ok(verified) => return Ok(verified),
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => {}
            Err(_) if is_vouched_for(certificate, &authorities.certificates, now, algorithms) => {}
            Err(error) => return Err(error),
        }
        if asks_name && !is_for(certificate, name) {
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
