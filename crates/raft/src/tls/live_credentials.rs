//! rustls resolvers and verifiers that always use the current credentials.
//!
//! The rustls configurations are built once and pick up each renewal through these.

use std::fmt;
use std::slice;
use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::client::ResolvesClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::credentials::Credentials;
use super::name::{node_name, peer_node_id};

/// [`Credentials`] that can be replaced without closing connections.
#[derive(Clone)]
pub(super) struct LiveCredentials(Arc<ArcSwap<Credentials>>);

impl LiveCredentials {
    pub(super) fn new(credentials: Credentials) -> LiveCredentials {
        LiveCredentials(Arc::new(ArcSwap::from_pointee(credentials)))
    }

    pub(super) fn current(&self) -> Arc<Credentials> {
        self.0.load_full()
    }

    pub(super) fn replace(&self, credentials: Credentials) {
        self.0.store(Arc::new(credentials));
    }
}

/// Omits the private key.
impl fmt::Debug for LiveCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Live")
    }
}

impl ResolvesServerCert for LiveCredentials {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.current().identity))
    }
}

impl ResolvesClientCert for LiveCredentials {
    fn resolve(&self, _root_hints: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.current().identity))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Runs standard verification, then requires the certificate to name only the dialled node.
impl ServerCertVerifier for LiveCredentials {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        dialled: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let server_verifier = &self.current().server_verifier;
        let verified =
            server_verifier.verify_server_cert(certificate, intermediates, dialled, ocsp_response, now)?;
        // rustls alone would accept a wildcard, or a certificate that names two nodes.
        let name = peer_node_id(slice::from_ref(certificate)).map(node_name);
        if name.as_deref() == Some(&*dialled.to_str()) { Ok(verified) } else { Err(invalid_node_name()) }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().server_verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().server_verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.current().server_verifier.supported_verify_schemes()
    }
}

/// Runs standard verification, then requires the certificate to name exactly one node.
impl ClientCertVerifier for LiveCredentials {
    /// Sends no hints: members have only one certificate, and unauthenticated peers need not learn the CA's name.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.current().client_verifier.verify_client_cert(certificate, intermediates, now)?;
        peer_node_id(slice::from_ref(certificate)).map(|_| verified).ok_or_else(invalid_node_name)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().client_verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().client_verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.current().client_verifier.supported_verify_schemes()
    }
}

fn invalid_node_name() -> Error {
    CertificateError::ApplicationVerificationFailure.into()
}
