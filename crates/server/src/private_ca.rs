//! The private CA from which each node issues its own HTTPS certificate.
//!
//! People import this CA into their browsers, so name constraints keep its key from vouching for other sites. Keys are
//! P-256, because browsers do not accept Ed25519.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use hyperion_vault_core::server_ca::{CaFingerprint, ServerCa};
use hyperion_vault_core::text_file;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_trust::{PRIVATE_CA_NAME, TrustError, parse_certificates};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CidrSubnet, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints,
    PKCS_ECDSA_P256_SHA256, SerialNumber, date_time_ymd,
};
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{DnsName, ServerName, UnixTime};
use sha2::{Digest, Sha256};
use x509_parser::parse_x509_certificate;
use zeroize::Zeroizing;

const DAY_SECS: u64 = 86_400;
/// Replacing the CA takes a step on every client.
const CA_LIFETIME: Duration = Duration::from_secs(20 * 365 * DAY_SECS);
/// Apple's systems refuse more than 825 days, even from a private CA.
const LEAF_LIFETIME: Duration = Duration::from_secs(90 * DAY_SECS);
/// A client's clock may be behind.
const BACKDATING: Duration = Duration::from_secs(DAY_SECS);
/// Every certificate has these, for commands and health checks on the node itself.
const LOCAL_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// Room for the addresses of later nodes (RFC 1918, 6598 and 4193).
const PRIVATE_NETWORKS: [&str; 6] =
    ["127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"];

/// Messages never quote a file.
#[derive(Debug, thiserror::Error)]
pub enum CaError {
    #[error("cannot read {}: {cause}", path.display())]
    Unreadable { path: PathBuf, cause: io::Error },
    #[error("the private CA is invalid: {0}")]
    Invalid(TrustError),
    #[error("the private CA's certificate and key are not a pair that `server init` created")]
    Mismatch,
    #[error("{0:?} is not a DNS name or an IP address")]
    InvalidName(String),
    #[error("{0:?} is not a domain, an IP address or a network in CIDR notation")]
    InvalidScope(String),
    #[error(
        "the private CA cannot certify {0}; use a subdomain of the vault's name, a private IP address, or a name \
         within the --ca-scope of the first `server init`, or replace the CA with `server init --change --new-ca`"
    )]
    OutOfScope(String),
    #[error("the private CA expires too soon to issue a certificate; check the clock, or replace the CA")]
    Expiring,
    #[error("the system clock is out of range")]
    Clock,
    #[error("cannot create a certificate: {0}")]
    Library(#[from] rcgen::Error),
}

pub struct PrivateCa {
    public: ServerCa,
    key: Zeroizing<KeyPair>,
    verifier: Arc<WebPkiServerVerifier>,
    /// Since the Unix epoch.
    not_after: Duration,
}

impl PrivateCa {
    /// Creates a CA for these domains with their subdomains, addresses and networks, and for local and private addresses.
    pub fn generate(scope: &[String], now: Timestamp) -> Result<PrivateCa, CaError> {
        let scope = scope.iter().map(String::as_str).chain(LOCAL_NAMES).chain(PRIVATE_NETWORKS);
        let permitted_subtrees = scope
            .map(|entry| subtree(entry).ok_or_else(|| CaError::InvalidScope(entry.to_owned())))
            .collect::<Result<_, _>>()?;
        let key = Zeroizing::new(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?);
        let mut params = ca_params(&key);
        params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
        set_validity(&mut params, now, CA_LIFETIME).ok_or(CaError::Clock)?;
        let certificate = params.self_signed(&*key)?;
        PrivateCa::new(certificate.der(), key).ok_or(CaError::Mismatch)
    }

    pub fn load(certificate: &Path, key: &Path) -> Result<PrivateCa, CaError> {
        let read = |path: &Path| {
            fs::read(path)
                .map(Zeroizing::new)
                .map_err(|cause| CaError::Unreadable { path: path.to_owned(), cause })
        };
        PrivateCa::parse(&read(certificate)?, &read(key)?)
    }

    pub fn parse(certificate_pem: &[u8], key_pem: &[u8]) -> Result<PrivateCa, CaError> {
        let certificates = parse_certificates(certificate_pem).map_err(CaError::Invalid)?;
        let key = text_file::decode(key_pem).ok().and_then(|pem| KeyPair::from_pem(&pem).ok());
        let key = Zeroizing::new(key.ok_or(CaError::Invalid(TrustError::NoKey))?);
        certificates.first().and_then(|der| PrivateCa::new(der, key)).ok_or(CaError::Mismatch)
    }

    fn new(der: &[u8], key: Zeroizing<KeyPair>) -> Option<PrivateCa> {
        let (_, parsed) = parse_x509_certificate(der).ok()?;
        let not_after = Duration::from_secs(parsed.validity().not_after.timestamp().try_into().ok()?);
        let mut roots = RootCertStore::empty();
        roots.add(der.into()).ok()?;
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build().ok()?;
        let ca = PrivateCa { public: ServerCa::from_der(der), key, verifier, not_after };
        ca.check_name("localhost").is_ok().then_some(ca)
    }

    #[must_use]
    pub fn public(&self) -> &ServerCa {
        &self.public
    }

    #[must_use]
    pub fn certificate_pem(&self) -> &str {
        self.public.pem()
    }

    #[must_use]
    pub fn key_pem(&self) -> Zeroizing<String> {
        Zeroizing::new(self.key.serialize_pem())
    }

    #[must_use]
    pub fn fingerprint(&self) -> CaFingerprint {
        self.public.fingerprint()
    }

    /// Verifies a trial certificate for `name` as a client would.
    pub fn check_name(&self, name: &str) -> Result<(), CaError> {
        let server = ServerName::try_from(name).map_err(|_| CaError::InvalidName(name.to_owned()))?;
        let trial = self.sign(&self.key, &[name.to_owned()], Timestamp::EPOCH)?;
        let then = UnixTime::since_unix_epoch(BACKDATING);
        let verified = self.verifier.verify_server_cert(trial.der(), &[], &server, &[], then);
        verified.map(drop).map_err(|_| CaError::OutOfScope(name.to_owned()))
    }

    /// Whether the scope includes this domain, address or network.
    #[must_use]
    pub fn covers(&self, entry: &str) -> bool {
        match entry.parse::<ipnet::IpNet>() {
            Ok(range) => [range.network(), range.broadcast()]
                .iter()
                .all(|end| self.check_name(&end.to_string()).is_ok()),
            Err(_) => self.check_name(entry).is_ok(),
        }
    }

    /// Returns a PEM chain. It ends with the CA, which is where a client that knows only the fingerprint finds it.
    pub fn issue_for(&self, key: &KeyPair, names: &[String], now: Timestamp) -> Result<String, CaError> {
        names.iter().try_for_each(|name| self.check_name(name))?;
        if Duration::from_millis(now.as_unix_ms()) + LEAF_LIFETIME > self.not_after {
            return Err(CaError::Expiring);
        }
        Ok(self.sign(key, names, now)?.pem() + self.public.pem())
    }

    fn sign(&self, key: &KeyPair, names: &[String], now: Timestamp) -> Result<Certificate, CaError> {
        let local = LOCAL_NAMES.map(str::to_owned).into_iter().filter(|name| !names.contains(name));
        let mut params = CertificateParams::new(Vec::from_iter(names.iter().cloned().chain(local)))?;
        set_validity(&mut params, now, LEAF_LIFETIME).ok_or(CaError::Clock)?;
        // The default depends only on the key, and Firefox refuses two certificates with one serial number.
        let unique =
            [key.public_key_raw(), &now.as_unix_ms().to_be_bytes(), names.join(",").as_bytes()].concat();
        params.serial_number =
            Some(SerialNumber::from(Vec::from_iter(Sha256::digest(unique).into_iter().take(16))));
        params.distinguished_name = common_name("hyperion-vault server");
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(key, &Issuer::from_params(&ca_params(&self.key), &*self.key))?)
    }
}

/// The name must never change, because existing CAs sign under it. It differs between vaults, so that a browser can
/// trust several.
fn ca_params(key: &KeyPair) -> CertificateParams {
    let id = CaFingerprint::of(key.public_key_raw()).to_string();
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(&format!("{PRIVATE_CA_NAME} {id:.8}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    // Name constraints would not limit the signing of code or mail.
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params
}

fn subtree(entry: &str) -> Option<GeneralSubtree> {
    let network = entry.parse::<ipnet::IpNet>().or_else(|_| entry.parse::<IpAddr>().map(Into::into));
    if let Ok(network) = network {
        return Some(GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(
            network.network(),
            network.prefix_len(),
        )));
    }
    DnsName::try_from(entry).ok()?;
    Some(GeneralSubtree::DnsName(entry.trim_end_matches('.').to_ascii_lowercase()))
}

fn set_validity(params: &mut CertificateParams, now: Timestamp, lifetime: Duration) -> Option<()> {
    let start = Duration::from_millis(now.as_unix_ms()).saturating_sub(BACKDATING);
    params.not_before = date_time_ymd(1970, 1, 1).checked_add(start.try_into().ok()?)?;
    params.not_after = params.not_before.checked_add(lifetime.try_into().ok()?)?;
    Some(())
}

fn common_name(name: &str) -> DistinguishedName {
    let mut distinguished = DistinguishedName::new();
    distinguished.push(DnType::CommonName, name);
    distinguished
}

#[cfg(test)]
mod tests {
    use super::*;

    fn year(year: u64) -> Timestamp {
        Timestamp::from_unix_ms((year - 1970) * 365 * DAY_SECS * 1_000)
    }

    fn generate(scope: &str) -> Result<PrivateCa, CaError> {
        PrivateCa::generate(&Vec::from_iter(scope.split(' ').map(str::to_owned)), year(2030))
    }

    #[test]
    fn certifies_only_names_in_its_scope() {
        let ca = generate("Vault.example.com 203.0.113.7 198.51.100.9/24").unwrap();
        for name in
            ["vault.example.com", "b.vault.example.com", "203.0.113.7", "198.51.100.1", "10.1.2.3", "fd00::1"]
        {
            assert!(ca.check_name(name).is_ok(), "{name}");
        }
        for name in ["example.com", "mail.example.com", "myvault.example.com", "203.0.113.8", "2001:db8::1"] {
            assert!(matches!(ca.check_name(name), Err(CaError::OutOfScope(_))), "{name}");
        }
        assert!(generate("203.0.113.7").unwrap().check_name("example.com").is_err());
        for scope in ["", ".", "*.example.com", "10.0.0.0/33", "https://example.com"] {
            assert!(matches!(generate(scope), Err(CaError::InvalidScope(_))), "{scope}");
        }
    }

    #[test]
    fn needs_its_own_key_and_never_publishes_it() {
        let ca = generate("example.com").unwrap();
        let both = [ca.certificate_pem(), ca.key_pem().as_str()].concat();
        let parsed = PrivateCa::parse(both.as_bytes(), ca.key_pem().as_bytes()).unwrap();
        assert_eq!(parsed.public(), ca.public());
        let other = generate("example.com").unwrap().key_pem();
        assert!(matches!(PrivateCa::parse(both.as_bytes(), other.as_bytes()), Err(CaError::Mismatch)));
    }

    #[test]
    fn renewals_have_new_serial_numbers_and_end_before_the_ca() {
        let ca = generate("example.com").unwrap();
        let key = KeyPair::generate().unwrap();
        let serial = |now| {
            let chain = parse_certificates(ca.issue_for(&key, &[], now).unwrap().as_bytes()).unwrap();
            let (_, leaf) = parse_x509_certificate(&chain[0]).unwrap();
            leaf.raw_serial().to_vec()
        };
        assert_ne!(serial(year(2030)), serial(year(2049)));
        assert!(matches!(ca.issue_for(&key, &[], year(2050)), Err(CaError::Expiring)));
    }
}
