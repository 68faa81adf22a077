//! Remembers by which of its names clients reach the server, to tell when a new certificate lacks one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::time::Instant;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

/// Long enough for a weekly job.
const IN_USE_FOR: Duration = Duration::from_secs(8 * 86_400);
/// A certificate with a wildcard covers any number of names.
const NAMES_MAX: usize = 256;

/// When a client last asked for each name.
#[derive(Debug, Default)]
pub(super) struct UsedNames(Mutex<BTreeMap<String, Instant>>);

impl UsedNames {
    pub(super) fn list(&self) -> Vec<String> {
        let names = self.0.lock();
        names.iter().filter(|(_, at)| at.elapsed() < IN_USE_FOR).map(|(name, _)| name.clone()).collect()
    }

    /// Leaves the time of a known name unchanged.
    pub(super) fn add(&self, name: &str) {
        let mut names = self.0.lock();
        if names.len() >= NAMES_MAX {
            names.retain(|_, at| at.elapsed() < IN_USE_FOR);
        }
        if names.len() < NAMES_MAX {
            names.entry(name.to_owned()).or_insert_with(Instant::now);
        }
    }

    /// Returns whether the name is known.
    fn refresh(&self, name: &str) -> bool {
        self.0.lock().get_mut(name).map(|at| *at = Instant::now()).is_some()
    }
}

/// Notes the name in each handshake. Only a name that a certificate has had counts, because anyone can send any name.
#[derive(Debug)]
pub(super) struct Recorder {
    inner: Arc<dyn ResolvesServerCert>,
    leaf: CertificateDer<'static>,
    /// A client that connects to an IP address sends no name, so it may be using any of these.
    addresses: Vec<String>,
    used: Arc<UsedNames>,
}

impl Recorder {
    pub(super) fn new(
        inner: Arc<dyn ResolvesServerCert>,
        leaf: CertificateDer<'static>,
        used: Arc<UsedNames>,
    ) -> Recorder {
        Recorder { inner, addresses: addresses(&leaf), leaf, used }
    }

    fn note(&self, name: &str) {
        if !self.used.refresh(name) && covers(&self.leaf, name) {
            self.used.add(name);
        }
    }
}

impl ResolvesServerCert for Recorder {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        match hello.server_name() {
            Some(name) => self.note(name),
            None => self.addresses.iter().for_each(|address| self.note(address)),
        }
        self.inner.resolve(hello)
    }
}

/// Whether a client that connects to this DNS name or IP address finds it in the certificate.
#[must_use]
pub fn covers(leaf: &CertificateDer<'_>, name: &str) -> bool {
    let parsed = ParsedCertificate::try_from(leaf).ok();
    parsed
        .zip(ServerName::try_from(name).ok())
        .is_some_and(|(leaf, name)| rustls::client::verify_server_name(&leaf, &name).is_ok())
}

fn addresses(leaf: &CertificateDer<'_>) -> Vec<String> {
    let Ok((_, parsed)) = parse_x509_certificate(leaf) else { return Vec::new() };
    let Ok(Some(names)) = parsed.subject_alternative_name() else { return Vec::new() };
    let addresses = names.value.general_names.iter().filter_map(|name| {
        let GeneralName::IPAddress(bytes) = name else { return None };
        let version_4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
        version_4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from)).ok()
    });
    addresses.map(|address| address.to_string()).collect()
}
