//! Node TLS errors.

use std::path::PathBuf;

use super::name::node_name;
use super::pem::PemError;

/// An error configuring TLS between nodes. Includes file paths, but never file contents.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The cluster secret is too short.
    #[error("the cluster secret is shorter than {bytes_min} bytes")]
    SecretTooShort {
        /// The minimum length.
        bytes_min: usize,
    },
    /// A PEM file is unreadable or invalid.
    #[error(transparent)]
    Pem(#[from] PemError),
    /// The key doesn't match the certificate, or its type is unsupported.
    #[error("{} and {} are not a valid certificate and key pair: {source}", certificate.display(), key.display())]
    BadIdentity {
        /// Path of the certificate file.
        certificate: PathBuf,
        /// Path of the key file.
        key: PathBuf,
        /// The error from rustls.
        source: rustls::Error,
    },
    /// The certificate isn't for this node.
    #[error(
        "the certificate in {} must carry the DNS name {} as a subject alternative name, and the name of no other node",
        certificate.display(),
        node_name(*node_id)
    )]
    WrongName {
        /// Path of the certificate file.
        certificate: PathBuf,
        /// The expected node ID.
        node_id: u64,
    },
    /// The certificate is expired, signed by an untrusted CA, or not valid for both client and server authentication.
    #[error(
        "the certificate in {} failed verification against {}: {source}",
        certificate.display(),
        ca.display()
    )]
    Untrusted {
        /// Path of the certificate file.
        certificate: PathBuf,
        /// Path of the CA file.
        ca: PathBuf,
        /// The error from rustls.
        source: rustls::Error,
    },
    /// The CA file contains an invalid certificate.
    #[error("{} contains an invalid CA certificate: {source}", path.display())]
    InvalidCa {
        /// Path of the CA file.
        path: PathBuf,
        /// The error from rustls.
        source: rustls::Error,
    },
    /// The current time can't be represented in a certificate.
    #[error("the system time is out of range for a certificate; check the clock")]
    Clock,
    /// The derived CA couldn't issue a certificate.
    #[error("failed to issue a certificate: {0}")]
    Issue(#[from] rcgen::Error),
    /// rustls rejected the configuration.
    #[error("failed to configure TLS between nodes: {0}")]
    Library(#[source] rustls::Error),
}
