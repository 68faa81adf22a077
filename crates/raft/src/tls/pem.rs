//! Reads certificates and keys from PEM files (RFC 7468).

use std::path::{Path, PathBuf};
use std::{fs, io};

use hyperion_vault_core::text_file::{TextFileError, decode_pem};
use rustls::pki_types::pem::{Error, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use zeroize::Zeroizing;

/// An error reading a PEM file. Includes its path, but never its contents.
#[derive(Debug, thiserror::Error)]
pub enum PemError {
    /// The file is missing or inaccessible.
    #[error("can't read {}: {source}", path.display())]
    Unreadable {
        /// Path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file's text encoding is unsupported.
    #[error("{} {source}", path.display())]
    NotText {
        /// Path of the file.
        path: PathBuf,
        /// The encoding error.
        source: TextFileError,
    },
    /// A PEM section is malformed.
    #[error("{} is not PEM: {source}", path.display())]
    NotPem {
        /// Path of the file.
        path: PathBuf,
        /// The parse error.
        source: Error,
    },
    /// The file contains no certificate.
    #[error("{} contains no certificate", path.display())]
    NoCertificate {
        /// Path of the file.
        path: PathBuf,
    },
    /// The file contains no private key.
    #[error("{} contains no private key", path.display())]
    NoKey {
        /// Path of the file.
        path: PathBuf,
    },
}

/// Reads all certificates in file order. Fails if there are none.
pub(super) fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let pem = read(path)?;
    let certificates = CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>();
    match certificates {
        Ok(certificates) if certificates.is_empty() => Err(PemError::NoCertificate { path: path.to_owned() }),
        Ok(certificates) => Ok(certificates),
        Err(source) => Err(PemError::NotPem { path: path.to_owned(), source }),
    }
}

/// The first private key of the file, wiped when dropped.
pub(super) fn read_key(path: &Path) -> Result<Zeroizing<PrivateKeyDer<'static>>, PemError> {
    let key = PrivateKeyDer::from_pem_slice(&read(path)?).map_err(|source| match source {
        Error::NoItemsFound => PemError::NoKey { path: path.to_owned() },
        source => PemError::NotPem { path: path.to_owned(), source },
    });
    key.map(Zeroizing::new)
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, PemError> {
    let content = fs::read(path).map_err(|source| PemError::Unreadable { path: path.to_owned(), source });
    let content = content.map(Zeroizing::new)?;
    decode_pem(&content).map_err(|source| PemError::NotText { path: path.to_owned(), source })
}
