//! Certificate signing requests.

use hyperion_vault_engine::EngineError;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::cri_attributes::ParsedCriAttribute;
use x509_parser::extensions::{ParsedExtension, X509Extension};
use x509_parser::prelude::FromDer;

use super::asn1::{self, sequence};
use super::oid::{self, Oid};
use super::{Constraints, Names, PublicKey, extension, pem};

const BYTES_MAX: usize = 32 * 1024;
/// The extensions that are never copied from a request.
const SET_BY_ISSUER: [Oid; 6] = [
    oid::ALT_NAMES,
    oid::BASIC_CONSTRAINTS,
    oid::SUBJECT_KEY_ID,
    oid::AUTHORITY_KEY_ID,
    oid::AUTHORITY_ACCESS,
    oid::CRL_POINTS,
];

/// A request with a valid signature.
pub(crate) struct Csr {
    pub(crate) subject: Vec<u8>,
    pub(crate) names: Names,
    pub(crate) key: PublicKey,
    pub(crate) key_usage: Option<u16>,
    /// The encoded extension, which only a CA can have, or empty.
    pub(crate) name_constraints: Vec<u8>,
    /// The other encoded extensions that verbatim signing copies.
    pub(crate) extensions: Vec<(Oid, Vec<u8>)>,
}

impl Csr {
    pub(crate) fn from_pem(text: &str) -> Result<Csr, EngineError> {
        Csr::from_der(&pem::decode_one("csr", pem::CSR, text)?)
    }

    pub(crate) fn from_der(der: &[u8]) -> Result<Csr, EngineError> {
        ensure!(der.len() <= BYTES_MAX, "the CSR is too large: the limit is {BYTES_MAX} bytes");
        let Ok(([], parsed)) = X509CertificationRequest::from_der(der) else {
            return Err(EngineError::invalid("the CSR is malformed"));
        };
        let info = &parsed.certification_request_info;
        let mut requests =
            info.iter_attributes().filter_map(|attribute| match attribute.parsed_attribute() {
                ParsedCriAttribute::ExtensionRequest(request) => Some(request.extensions.as_slice()),
                _ => None,
            });
        let requested = requests.next().unwrap_or_default();
        ensure!(requests.next().is_none(), "the CSR has several lists of extensions");
        let (names, is_complete) = Names::read(&info.subject, requested);
        ensure!(is_complete, "the CSR has several common names, or a name of an unsupported type");
        let (subject, key) = (info.subject.as_raw().into(), PublicKey::from_spki(info.subject_pki.raw)?);
        let mut csr = Csr {
            subject,
            names,
            key,
            key_usage: None,
            name_constraints: Vec::new(),
            extensions: Vec::new(),
        };
        ensure!(csr.read_extensions(requested).is_some(), "the CSR has a malformed or repeated extension");
        ensure!(
            csr.key.has_signed(der),
            "the CSR's signature is invalid, or uses a hash weaker than SHA-256"
        );
        Ok(csr)
    }

    fn read_extensions(&mut self, requested: &[X509Extension<'_>]) -> Option<()> {
        let mut seen = std::collections::BTreeSet::new();
        for item in requested {
            let id = Oid::from_bytes(item.oid.as_bytes()).ok().filter(|id| seen.insert(*id))?;
            match item.parsed_extension() {
                ParsedExtension::ParseError { .. } => return None,
                ParsedExtension::KeyUsage(usage) => self.key_usage = Some(usage.flags),
                ParsedExtension::NameConstraints(constraints) => {
                    Constraints::read(constraints)?;
                    self.name_constraints = extension::encode(id, true, item.value);
                }
                _ if SET_BY_ISSUER.contains(&id) => {}
                _ => self.extensions.push((id, extension::encode(id, item.critical, item.value))),
            }
        }
        Some(())
    }

    /// Encodes the part of a request that its key signs.
    pub(crate) fn body(subject: &[u8], key: &PublicKey, extensions: &[u8]) -> Vec<u8> {
        let values = asn1::value(asn1::SET, &sequence(&[extensions]));
        let request = sequence(&[&asn1::identifier(oid::EXTENSION_REQUEST), &values]);
        let attributes = asn1::constructed(0, if extensions.is_empty() { &[] } else { &request });
        sequence(&[&asn1::integer(&[0]), subject, &key.spki, &attributes])
    }
}
