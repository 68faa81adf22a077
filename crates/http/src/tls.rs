//! Loads the API's TLS configuration from PEM files and reloads it when they change.
//!
//! A reload only affects new handshakes. The previous configuration stays in use if the files are inconsistent, for
//! example while being replaced, and if its certificate is valid and the new one is not.

mod any_certificate;
mod used_names;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fmt, fs, io, mem};

use any_certificate::AnyCertificate;
use arc_swap::ArcSwap;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::text_file::{TextFileError, decode_pem};
use hyperion_vault_core::time::Timestamp;
pub use hyperion_vault_trust::Invalid;
use hyperion_vault_trust::Validity;
use parking_lot::Mutex;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{
    NoClientAuth, ResolvesServerCert, ResolvesServerCertUsingSni, VerifierBuilderError, WebPkiClientVerifier,
};
use rustls::version::{TLS12, TLS13};
use rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion};
use sha2::{Digest, Sha256};
pub use used_names::covers;
use used_names::{Recorder, UsedNames};
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;
use zeroize::Zeroizing;

/// ALPN protocols (RFC 7301) in order of preference.
const ALPN_PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// Interval between checks for changed files.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// PEM file paths and TLS options. The files are not validated until loaded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// CA certificates used to verify clients, if client certificates are required.
    pub client_ca: Option<PathBuf>,
    pub client_auth: ClientAuth,
    pub min_version: TlsVersion,
}

/// Client certificate policy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// Requires a certificate issued by `client_ca`. If `client_ca` is unset, no certificate is requested.
    #[default]
    Required,
    /// Requests a certificate but accepts any, or none. The handshake only proves possession of the private key, so
    /// code that relies on the certificate must verify it.
    Optional,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum TlsVersion {
    #[default]
    Tls13,
    Tls12,
}

/// Failure to load the TLS configuration. Includes file paths but never file contents.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("can't read {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{} {source}", path.display())]
    NotText { path: PathBuf, source: TextFileError },
    #[error("{} is not PEM: {source}", path.display())]
    NotPem { path: PathBuf, source: rustls::pki_types::pem::Error },
    #[error("{} contains no certificate", path.display())]
    NoCertificate { path: PathBuf },
    #[error("{} contains no private key", path.display())]
    NoKey { path: PathBuf },
    #[error("{} and {} are not a valid certificate and key pair: {source}", certificate.display(), key.display())]
    BadIdentity { certificate: PathBuf, key: PathBuf, source: rustls::Error },
    #[error("{} contains an invalid CA certificate: {source}", path.display())]
    InvalidCa { path: PathBuf, source: rustls::Error },
    #[error("{} can't be used to verify clients: {source}", path.display())]
    InvalidCaBundle { path: PathBuf, source: VerifierBuilderError },
    #[error("unsupported TLS configuration: {0}")]
    Library(#[source] rustls::Error),
}

/// A TLS server configuration that can be reloaded from its files.
pub struct ReloadableTls {
    files: TlsFiles,
    current: ArcSwap<LoadedTls>,
    /// Whether the server writes the certificate's file, and so reports its absence in another way.
    is_managed: bool,
    /// Fingerprint of the files at the last load attempt, whether or not it succeeded.
    last_fingerprint: Mutex<Fingerprint>,
    /// Whether the last attempt ended in [`Reload::HeldBack`], which the passing of time can change.
    is_held_back: AtomicBool,
    second: Option<SecondCertificate>,
    used: Arc<UsedNames>,
}

type Resolver = Arc<dyn ResolvesServerCert>;

/// A certificate that some clients get instead of the one in the files.
pub struct SecondCertificate {
    pub names: Vec<String>,
    /// Takes the resolver of the files, and returns one that chooses between both certificates.
    pub wrap: Box<dyn Fn(Resolver) -> Resolver + Send + Sync>,
}

#[derive(Clone)]
struct LoadedTls {
    config: Arc<ServerConfig>,
    leaf: Option<CertificateDer<'static>>,
    validity: Option<Validity>,
    dns_names: Vec<String>,
}

/// SHA-256 of the length-prefixed file contents.
type Fingerprint = [u8; 32];

/// The result of a successful reload check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reload {
    /// The files have not changed since the last attempt.
    Unchanged,
    /// New handshakes use the reloaded files.
    Reloaded,
    /// The previous certificate stays in use, because it is valid and the new one is not.
    HeldBack(Invalid),
}

impl ReloadableTls {
    /// Loads the initial configuration.
    ///
    /// # Errors
    ///
    /// Returns [`TlsError`] if a file is missing or malformed, or the key does not match the certificate.
    pub fn open(files: TlsFiles) -> Result<ReloadableTls, TlsError> {
        let content = PemFiles::read(&files)?;
        let used = Arc::default();
        let current = ArcSwap::from_pointee(content.load(&files, &used)?);
        Ok(ReloadableTls {
            files,
            current,
            is_managed: false,
            last_fingerprint: Mutex::new(content.fingerprint()),
            is_held_back: AtomicBool::new(false),
            second: None,
            used,
        })
    }

    /// Like [`open`](Self::open), for a certificate that the server obtains. Until it has one, every handshake fails.
    ///
    /// # Errors
    ///
    /// Returns [`TlsError`] if the file of client CAs is missing or malformed.
    pub fn open_managed(files: TlsFiles) -> Result<ReloadableTls, TlsError> {
        if let Ok(tls) = ReloadableTls::open(files.clone()) {
            return Ok(ReloadableTls { is_managed: true, ..tls });
        }
        let provider = Arc::new(aws_lc_rs::default_provider());
        let client_ca = files.client_ca.as_deref().map(read_pem).transpose()?;
        let verifier = client_verifier(files.client_ca.as_deref().zip(client_ca.as_ref()), &provider)?;
        let config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions(files.min_version))
            .map_err(TlsError::Library)?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new()));
        let empty = LoadedTls { config: Arc::new(config), leaf: None, validity: None, dns_names: Vec::new() };
        let current = ArcSwap::from_pointee(empty);
        Ok(ReloadableTls {
            files,
            current,
            is_managed: true,
            last_fingerprint: Mutex::default(),
            is_held_back: AtomicBool::new(false),
            second: None,
            used: Arc::default(),
        })
    }

    #[must_use]
    pub fn with_second(self, second: Option<SecondCertificate>) -> ReloadableTls {
        let tls = ReloadableTls { second, ..self };
        tls.store(Arc::unwrap_or_clone(tls.current.load_full()));
        tls
    }

    fn store(&self, mut loaded: LoadedTls) {
        if let Some(SecondCertificate { names, wrap }) = &self.second {
            let config = Arc::make_mut(&mut loaded.config);
            config.cert_resolver = wrap(Arc::clone(&config.cert_resolver));
            loaded.dns_names.extend_from_slice(names);
        }
        self.current.store(Arc::new(loaded));
    }

    /// Returns the configuration for new handshakes.
    #[must_use]
    pub fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.current.load().config)
    }

    /// Returns the earliest expiry in the server's chain, or `None` if there is none or it could not be parsed.
    #[must_use]
    pub fn not_after(&self) -> Option<Timestamp> {
        self.current.load().validity.as_ref().map(Validity::not_after)
    }

    #[must_use]
    pub fn certificate_file(&self) -> &Path {
        &self.files.certificate
    }

    /// Returns the names that clients have used lately, and that only an earlier certificate had.
    #[must_use]
    pub fn missing_names(&self) -> Vec<String> {
        let current = self.current.load();
        let is_served = |name: &String| {
            current.leaf.as_ref().is_some_and(|leaf| covers(leaf, name))
                || self.second.as_ref().is_some_and(|second| second.names.contains(name))
        };
        self.used.list().into_iter().filter(|name| !is_served(name)).collect()
    }

    /// Counts a name as used now, unless its last use is known.
    pub fn add_used_name(&self, name: &str) {
        self.used.add(name);
    }

    /// Returns why a reload would hold back the certificate that is in the files now. Changes nothing.
    #[must_use]
    pub fn held_back(&self, now: Timestamp) -> Option<Invalid> {
        let content = PemFiles::read(&self.files).ok()?;
        self.objection(&content.load(&self.files, &self.used).ok()?, now)
    }

    fn objection(&self, new: &LoadedTls, now: Timestamp) -> Option<Invalid> {
        new.validity.as_ref()?.worse_than(self.current.load().validity.as_ref()?, now)
    }

    /// Returns whether any of the certificate's DNS names matches the predicate.
    #[must_use]
    pub fn has_dns_name(&self, is_name: impl Fn(&str) -> bool) -> bool {
        self.current.load().dns_names.iter().any(|name| is_name(name))
    }

    /// Reloads the files if they have changed since the last attempt, or if a certificate that was held back is now due.
    ///
    /// # Errors
    ///
    /// On error, the previous configuration stays in use. Invalid files are not retried until one of them changes.
    pub fn reload_if_changed(&self, now: Timestamp) -> Result<Reload, TlsError> {
        if self.is_managed && !self.files.certificate.exists() {
            return Ok(Reload::Unchanged);
        }
        let content = PemFiles::read(&self.files)?;
        if self.swap_fingerprint(&content) != content.fingerprint() {
            return self.install(&content, now);
        }
        let is_due =
            self.is_held_back.load(Ordering::Relaxed) && self.install(&content, now)? == Reload::Reloaded;
        Ok(if is_due { Reload::Reloaded } else { Reload::Unchanged })
    }

    /// Reloads the files, whether or not they have changed.
    ///
    /// # Errors
    ///
    /// On error, the previous configuration stays in use.
    pub fn reload(&self, now: Timestamp) -> Result<Reload, TlsError> {
        let content = PemFiles::read(&self.files)?;
        self.swap_fingerprint(&content);
        self.install(&content, now)
    }

    /// Stores the fingerprint of `content` and returns the previous one.
    fn swap_fingerprint(&self, content: &PemFiles) -> Fingerprint {
        let mut last_fingerprint = self.last_fingerprint.lock();
        mem::replace(&mut last_fingerprint, content.fingerprint())
    }

    fn install(&self, content: &PemFiles, now: Timestamp) -> Result<Reload, TlsError> {
        self.is_held_back.store(false, Ordering::Relaxed);
        let loaded = content.load(&self.files, &self.used)?;
        if let Some(reason) = self.objection(&loaded, now) {
            self.is_held_back.store(true, Ordering::Relaxed);
            return Ok(Reload::HeldBack(reason));
        }
        self.store(loaded);
        Ok(Reload::Reloaded)
    }

    /// Polls the files and reloads them when they change. Never returns.
    pub async fn follow(self: Arc<Self>, clock: Arc<dyn Clock>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let tls = Arc::clone(&self);
            let now = clock.now();
            // Reading the files may block on a slow disk.
            let result = tokio::task::spawn_blocking(move || tls.reload_if_changed(now)).await;
            if let Ok(result) = result {
                report(result);
            }
        }
    }
}

/// Logs the result of a reload.
pub fn report(result: Result<Reload, TlsError>) {
    match result {
        Ok(Reload::Unchanged) => {}
        Ok(Reload::Reloaded) => tracing::info!("reloaded the API certificate"),
        Ok(Reload::HeldBack(reason)) => {
            tracing::error!("the new API certificate {reason}; keeping the previous one")
        }
        Err(error) => {
            tracing::error!("failed to reload the API certificate; keeping the previous one: {error}")
        }
    }
}

/// Omits the private key.
impl fmt::Debug for ReloadableTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReloadableTls")
    }
}

/// File contents, read once so that the fingerprint matches the loaded configuration.
struct PemFiles {
    certificate: Zeroizing<Vec<u8>>,
    key: Zeroizing<Vec<u8>>,
    client_ca: Option<Zeroizing<Vec<u8>>>,
}

impl PemFiles {
    fn read(files: &TlsFiles) -> Result<PemFiles, TlsError> {
        Ok(PemFiles {
            certificate: read_pem(&files.certificate)?,
            key: read_pem(&files.key)?,
            client_ca: files.client_ca.as_deref().map(read_pem).transpose()?,
        })
    }

    fn fingerprint(&self) -> Fingerprint {
        let mut hash = Sha256::new();
        for part in [Some(&self.certificate), Some(&self.key), self.client_ca.as_ref()].into_iter().flatten()
        {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part.as_slice());
        }
        hash.finalize().into()
    }

    fn load(&self, files: &TlsFiles, used: &Arc<UsedNames>) -> Result<LoadedTls, TlsError> {
        let chain = certificates(&files.certificate, &self.certificate)?;
        let validity = Validity::of(&chain);
        let leaf = chain.first().cloned();
        let dns_names = leaf.as_ref().map(dns_names).unwrap_or_default();
        let mut config = server_config(files, self, chain)?;
        if let Some(leaf) = leaf.clone() {
            config.cert_resolver = Arc::new(Recorder::new(config.cert_resolver, leaf, Arc::clone(used)));
        }
        Ok(LoadedTls { config: Arc::new(config), leaf, validity, dns_names })
    }
}

/// Returns the DNS subject alternative names. Browsers ignore the common name (RFC 9110, section 4.3.4).
fn dns_names(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok((_, parsed)) = parse_x509_certificate(certificate) else { return Vec::new() };
    let Ok(Some(names)) = parsed.subject_alternative_name() else { return Vec::new() };
    let names = names.value.general_names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        _ => None,
    });
    names.collect()
}

/// Builds a configuration that offers HTTP/2 and HTTP/1.1.
fn server_config(
    files: &TlsFiles,
    content: &PemFiles,
    chain: Vec<CertificateDer<'static>>,
) -> Result<ServerConfig, TlsError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let ca_file = files.client_ca.as_deref().zip(content.client_ca.as_ref());
    let verifier = match files.client_auth {
        ClientAuth::Required => client_verifier(ca_file, &provider)?,
        ClientAuth::Optional => Arc::new(AnyCertificate(provider.signature_verification_algorithms)),
    };
    let key = private_key(&files.key, &content.key)?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions(files.min_version))
        .map_err(TlsError::Library)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)
        .map_err(|source| TlsError::BadIdentity {
            certificate: files.certificate.clone(),
            key: files.key.clone(),
            source,
        })?;
    config.alpn_protocols = ALPN_PROTOCOLS.map(<[u8]>::to_vec).to_vec();
    Ok(config)
}

fn versions(min: TlsVersion) -> Vec<&'static SupportedProtocolVersion> {
    match min {
        TlsVersion::Tls13 => vec![&TLS13],
        TlsVersion::Tls12 => vec![&TLS13, &TLS12],
    }
}

fn client_verifier(
    ca_file: Option<(&Path, &Zeroizing<Vec<u8>>)>,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let Some((path, pem)) = ca_file else { return Ok(Arc::new(NoClientAuth)) };
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path, pem)? {
        roots.add(certificate).map_err(|source| TlsError::InvalidCa { path: path.to_owned(), source })?;
    }
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider)).build();
    match verifier {
        Ok(verifier) => Ok(verifier),
        Err(source) => Err(TlsError::InvalidCaBundle { path: path.to_owned(), source }),
    }
}

fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    match certificates {
        Ok(certificates) if certificates.is_empty() => Err(TlsError::NoCertificate { path: path.to_owned() }),
        Ok(certificates) => Ok(certificates),
        Err(source) => Err(TlsError::NotPem { path: path.to_owned(), source }),
    }
}

fn private_key(path: &Path, pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    use rustls::pki_types::pem::Error;
    PrivateKeyDer::from_pem_slice(pem).map_err(|source| match source {
        Error::NoItemsFound => TlsError::NoKey { path: path.to_owned() },
        source => TlsError::NotPem { path: path.to_owned(), source },
    })
}

fn read_pem(path: &Path) -> Result<Zeroizing<Vec<u8>>, TlsError> {
    let content = fs::read(path).map_err(|source| TlsError::Unreadable { path: path.to_owned(), source });
    let content = content.map(Zeroizing::new)?;
    decode_pem(&content).map_err(|source| TlsError::NotText { path: path.to_owned(), source })
}
