//! Certificate signing requests.
//!
//! Tools encode the parts that a CA has no use for in many ways, so only the subject, key and extensions are parsed.

use std::collections::BTreeSet;

use hyperion_vault_engine::EngineError;
use x509_parser::extensions::{ParsedExtension, X509Extension};
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Name;

use super::asn1::{self, Element, sequence};
use super::general_names::attribute_text;
use super::oid::{self, Oid};
use super::{Constraints, Names, PublicKey, extension, pem};

const BYTES_MAX: usize = 32 * 1024;

/// A request with a valid signature.
pub(crate) struct Csr {
    pub(crate) subject: Vec<u8>,
    /// Of several common names, this has the last.
    pub(crate) names: Names,
    /// Whether `names` lacks an alternative name, because its type is unsupported.
    pub(crate) has_unsupported_name: bool,
    pub(crate) key: PublicKey,
    pub(crate) key_usage: Option<u16>,
    /// The encoded extension, which only a CA can have, or empty.
    pub(crate) name_constraints: Vec<u8>,
    /// The other encoded extensions that verbatim signing copies.
    pub(crate) extensions: Vec<(Oid, Vec<u8>)>,
    has_malformed_extension: bool,
    /// Whether a common name that `names` lacks could be taken for a host name.
    has_further_host: bool,
}

/// The parts of a request that have a use.
struct Parts<'a> {
    subject: Vec<u8>,
    spki: &'a [u8],
    extensions: Vec<X509Extension<'a>>,
}

impl Csr {
    pub(crate) fn from_pem(text: &str) -> Result<Csr, EngineError> {
        Csr::from_der(&pem::decode_request("csr", text)?)
    }

    pub(crate) fn from_der(der: &[u8]) -> Result<Csr, EngineError> {
        ensure!(der.len() <= BYTES_MAX, "the CSR is too large: the limit is {BYTES_MAX} bytes");
        let malformed = || EngineError::invalid("the CSR is malformed");
        let parts = Parts::split(der).ok_or_else(malformed)?;
        let subject = parse_subject(&parts.subject).ok_or_else(malformed)?;
        let common_names: Option<Vec<_>> = subject.iter_common_name().map(attribute_text).collect();
        let common_names =
            common_names.ok_or_else(|| EngineError::invalid("the CSR's common name is not valid text"))?;
        let is_host_like = |name: &String| name.contains('.') || name.contains(char::is_control);
        let (names, is_complete) = Names::read(&subject, &parts.extensions);
        let mut csr = Csr {
            subject: parts.subject.clone(),
            names,
            has_unsupported_name: !is_complete,
            key: PublicKey::from_spki(parts.spki)?,
            key_usage: None,
            name_constraints: Vec::new(),
            extensions: Vec::new(),
            has_malformed_extension: false,
            has_further_host: common_names.iter().rev().skip(1).any(is_host_like),
        };
        csr.read_extensions(&parts.extensions)?;
        ensure!(
            csr.key.has_signed_request(der),
            "the CSR's signature is invalid, or of an unsupported type: sign it with SHA-256, and for RSA-PSS with a salt \
             as long as the hash (openssl req -sigopt rsa_pss_saltlen:digest)"
        );
        Ok(csr)
    }

    /// Fails if a certificate cannot copy the request, because it would assert something that was not checked.
    pub(crate) fn check_verbatim(&self) -> Result<(), EngineError> {
        for (is_found, fault) in [
            (self.has_further_host, "several common names, of which only the last may be a host name"),
            (self.has_unsupported_name, "an alternative name of an unsupported type"),
            (self.has_malformed_extension, "a malformed extension"),
        ] {
            ensure!(!is_found, "the CSR cannot be signed verbatim, because it has {fault}");
        }
        Ok(())
    }

    fn read_extensions(&mut self, requested: &[X509Extension<'_>]) -> Result<(), EngineError> {
        let mut seen = BTreeSet::new();
        for item in requested {
            ensure!(seen.insert(item.oid.as_bytes()), "the CSR has a repeated extension");
            match (Oid::from_bytes(item.oid.as_bytes()), item.parsed_extension()) {
                (Ok(oid::ALT_NAMES), ParsedExtension::ParseError { .. }) => {
                    return Err(EngineError::invalid("the CSR's alternative names are malformed"));
                }
                (Ok(id), _) if extension::SET_BY_ISSUER.contains(&id) => {}
                (Err(_), _) | (_, ParsedExtension::ParseError { .. }) => self.has_malformed_extension = true,
                (_, ParsedExtension::KeyUsage(usage)) => self.key_usage = Some(usage.flags),
                (Ok(id), ParsedExtension::NameConstraints(constraints)) => {
                    self.has_malformed_extension |= Constraints::read(constraints).is_none();
                    self.name_constraints = extension::encode(id, true, item.value);
                }
                (Ok(id), _) => self.extensions.push((id, extension::encode(id, item.critical, item.value))),
            }
        }
        Ok(())
    }

    /// Encodes the part of a request that its key signs.
    pub(crate) fn body(subject: &[u8], key: &PublicKey, extensions: &[u8]) -> Vec<u8> {
        let values = asn1::value(asn1::SET, &sequence(&[extensions]));
        let request = sequence(&[&asn1::identifier(oid::EXTENSION_REQUEST), &values]);
        let attributes = asn1::constructed(0, if extensions.is_empty() { &[] } else { &request });
        sequence(&[&asn1::integer(&[0]), subject, &key.spki, &attributes])
    }
}

impl<'a> Parts<'a> {
    fn split(der: &'a [u8]) -> Option<Parts<'a>> {
        let [body, _algorithm, _signature] = Element::parse(der)?.exactly()?;
        let (subject, spki, attributes) = match *body.items()?.as_slice() {
            // Old tools omit an empty list of attributes.
            [_version, subject, spki] => (subject, spki, Vec::new()),
            [_version, subject, spki, list] => (subject, spki, list.items_of(asn1::CONSTRUCTED)?),
            _ => return None,
        };
        let mut extensions = Vec::new();
        for attribute in attributes {
            if let Some([id, values]) = attribute.exactly()
                && id.as_oid() == Some(oid::EXTENSION_REQUEST)
                && let Some(list) = values.items_of(asn1::SET)?.first()
            {
                for item in list.items()? {
                    extensions.push(X509Extension::from_der(item.encoded).ok()?.1);
                }
            }
        }
        // Some tools leave an empty set for a blank field, which a certificate must not have.
        let filled = subject.items()?.into_iter().filter(|set| !set.content.is_empty());
        let subject = asn1::sequence_of(filled.map(|set| set.encoded.to_vec()));
        Some(Parts { subject, spki: spki.encoded, extensions })
    }
}

/// The parser stops silently at an attribute that it cannot read, which would hide the rest from every check.
fn parse_subject(encoded: &[u8]) -> Option<X509Name<'_>> {
    let (_, name) = X509Name::from_der(encoded).ok()?;
    let sets = Element::parse(encoded)?.items()?;
    let count: Option<usize> = sets.iter().map(|set| Some(set.items_of(asn1::SET)?.len())).sum();
    (count? == name.iter_attributes().count()).then_some(name)
}
