//! The CA certificates against which a server is verified.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::{fs, io};

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::SslMode;
use hyperion_vault_core::text_file::{TextFileError, decode_pem};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::DatabaseError;

/// Several times the largest bundles that providers and distributions publish.
const FILE_BYTES_MAX: u64 = 2 << 20;

pub(crate) type Certificates = Arc<[CertificateDer<'static>]>;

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
    InvalidCa { path: PathBuf, source: rustls::Error },
}

/// Where a connection's CA certificates come from.
#[derive(Clone)]
pub(crate) enum Authorities {
    Given(Certificates),
    /// Read for each call, so that it can be replaced.
    File(PathBuf),
    System,
    /// The node's CA file for rotation targets.
    Node,
}

impl Authorities {
    /// Returns no certificates if `mode` verifies nothing.
    pub(crate) fn load(
        &self,
        mode: SslMode,
        of_node: Option<&Certificates>,
    ) -> Result<Certificates, DatabaseError> {
        static SYSTEM: OnceLock<Certificates> = OnceLock::new();
        let failed = |detail| DatabaseError::new(RotationFault::Tls, detail);
        match self {
            _ if !matches!(mode, SslMode::VerifyCa | SslMode::VerifyFull) => Ok(Certificates::default()),
            Authorities::Given(certificates) => Ok(Arc::clone(certificates)),
            Authorities::System => Ok(Arc::clone(SYSTEM.get_or_init(system))),
            Authorities::Node => of_node.cloned().ok_or_else(|| failed("sslmode verify-ca and verify-full require a CA file for rotation targets, but none is configured")),
            // A client chooses the path, so the error must not tell which other files exist.
            Authorities::File(path) => {
                let is_small = fs::metadata(path).is_ok_and(|file| file.is_file() && (1..=FILE_BYTES_MAX).contains(&file.len()));
                is_small.then(|| read(path).ok()).flatten().ok_or_else(|| failed("sslrootcert is not a readable file of CA certificates on this node; put it on every node, or pass its content in tls_ca"))
            }
        }
    }
}

fn system() -> Certificates {
    let all = hyperion_vault_trust::system_certificates().into_iter();
    all.filter(|certificate| RootCertStore::empty().add(certificate.clone()).is_ok()).collect()
}

pub(crate) fn read(path: &Path) -> Result<Certificates, CaFileError> {
    let owned_path = || path.to_owned();
    let pem = fs::read(path).map_err(|source| CaFileError::Unreadable { path: owned_path(), source })?;
    let pem = decode_pem(&pem).map_err(|source| CaFileError::NotText { path: owned_path(), source })?;
    let mut certificates = Vec::new();
    for certificate in CertificateDer::pem_slice_iter(&pem) {
        let certificate = certificate.map_err(|source| CaFileError::NotPem { path: owned_path(), source })?;
        let added = RootCertStore::empty().add(certificate.clone());
        added.map_err(|source| CaFileError::InvalidCa { path: owned_path(), source })?;
        certificates.push(certificate);
    }
    if certificates.is_empty() {
        Err(CaFileError::NoCertificate { path: owned_path() })
    } else {
        Ok(certificates.into())
    }
}
