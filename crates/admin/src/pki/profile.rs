//! Reads from a CA's certificate what its successor inherits, so that a replacement lifts no restriction.

use std::net::IpAddr;

use serde_json::{Value, json};
use x509_parser::asn1_rs::{Error, FromDer, Oid};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, GeneralSubtree, ParsedExtension};
use x509_parser::oid_registry::OID_SIG_ED25519;
use x509_parser::pem::parse_x509_pem;
use x509_parser::public_key::PublicKey;

use crate::error::invalid;
use crate::{AdminError, Fields, Result};

const COMMON_NAME: &str = "2.5.4.3";
/// RFC 5280, appendix A.1.
const COMMON_NAME_CHARS_MAX: usize = 64;
const SUBJECT_FIELDS: [(&str, &str); 7] = [
    ("2.5.4.6", "country"),
    ("2.5.4.7", "locality"),
    ("2.5.4.8", "province"),
    ("2.5.4.9", "street_address"),
    ("2.5.4.10", "organization"),
    ("2.5.4.11", "ou"),
    ("2.5.4.17", "postal_code"),
];

/// Parses the first certificate in `pem`, and passes it to `read`.
pub(super) fn inspect<T>(pem: &str, read: impl FnOnce(&X509Certificate<'_>) -> T) -> Result<T> {
    let malformed = || invalid("the vault returned a malformed certificate");
    let (_, block) = parse_x509_pem(pem.as_bytes()).map_err(|_| malformed())?;
    Ok(read(&block.parse_x509().map_err(|_| malformed())?))
}

pub(super) fn public_key(pem: &str) -> Result<Vec<u8>> {
    inspect(pem, |certificate| certificate.public_key().raw.to_vec())
}

/// Returns `key_type` and `key_bits` for another key like the certificate's.
pub(super) fn key_kind(certificate: &X509Certificate<'_>) -> Result<(&'static str, usize)> {
    match certificate.public_key().parsed() {
        Ok(PublicKey::RSA(key)) => Ok(("rsa", key.key_size())),
        // The size of a point is rounded up to whole bytes.
        Ok(PublicKey::EC(point)) => Ok(("ec", point.key_size().min(521))),
        _ if certificate.public_key().algorithm.algorithm == OID_SIG_ED25519 => Ok(("ed25519", 0)),
        _ => Err(not_copyable("type of key")),
    }
}

/// Returns the fields of `sign-intermediate` that repeat the certificate's restrictions, and its subject without the
/// common name.
pub(super) fn terms(certificate: &X509Certificate<'_>) -> Result<Fields> {
    let mut terms = Fields::new();
    for attribute in certificate.subject().iter_attributes() {
        let id = attribute.attr_type().to_id_string();
        match (SUBJECT_FIELDS.iter().find(|(known, _)| *known == id), attribute.as_str()) {
            (Some((_, field)), Ok(value)) => append(&mut terms, field, value),
            _ if id == COMMON_NAME => {}
            _ => return Err(not_copyable(&format!("subject attribute {id}"))),
        }
    }
    for extension in certificate.extensions() {
        match extension.parsed_extension() {
            ParsedExtension::BasicConstraints(basic) => {
                terms.extend(
                    basic.path_len_constraint.map(|length| ("max_path_length".to_owned(), json!(length))),
                );
            }
            ParsedExtension::NameConstraints(constraints) => {
                add_subtrees(&mut terms, "permitted", constraints.permitted_subtrees.as_deref())?;
                add_subtrees(&mut terms, "excluded", constraints.excluded_subtrees.as_deref())?;
            }
            ParsedExtension::ExtendedKeyUsage(_) => add_usages(&mut terms, extension.value)?,
            ParsedExtension::KeyUsage(_) => {}
            other if extension.critical || matches!(other, ParsedExtension::CertificatePolicies(_)) => {
                return Err(not_copyable(&format!("extension {}", extension.oid)));
            }
            _ => {}
        }
    }
    Ok(terms)
}

fn add_usages(terms: &mut Fields, der: &[u8]) -> Result<()> {
    let (_, usages) = Vec::<Oid<'_>>::from_der(der)
        .map_err(|_: x509_parser::nom::Err<Error>| not_copyable("extended key usage"))?;
    for usage in usages {
        append(terms, "ext_key_usage_oids", &usage.to_id_string());
    }
    Ok(())
}

fn add_subtrees(terms: &mut Fields, list: &str, subtrees: Option<&[GeneralSubtree<'_>]>) -> Result<()> {
    for subtree in subtrees.unwrap_or_default() {
        let entry = match subtree.base {
            GeneralName::DNSName(name) => Some(("dns_domains", name.to_owned())),
            GeneralName::RFC822Name(name) => Some(("email_addresses", name.to_owned())),
            GeneralName::URI(name) => Some(("uri_domains", name.to_owned())),
            GeneralName::IPAddress(bytes) => ip_range(bytes).map(|range| ("ip_ranges", range)),
            _ => None,
        };
        // An empty name matches every name, and a request cannot express that.
        let (kind, name) =
            entry.filter(|(_, name)| !name.is_empty()).ok_or_else(|| not_copyable("name constraints"))?;
        append(terms, &format!("{list}_{kind}"), &name);
    }
    Ok(())
}

/// Converts an address and its mask to CIDR notation.
fn ip_range(bytes: &[u8]) -> Option<String> {
    let (address, mask) = bytes.split_at(bytes.len() / 2);
    let version_4 = <[u8; 4]>::try_from(address).map(IpAddr::from);
    let address = version_4.or_else(|_| <[u8; 16]>::try_from(address).map(IpAddr::from)).ok()?;
    Some(format!("{address}/{}", mask.iter().map(|byte| byte.count_ones()).sum::<u32>()))
}

fn append(terms: &mut Fields, field: &str, value: &str) {
    if let Value::Array(values) = terms.entry(field).or_insert_with(|| json!([])) {
        values.push(value.into());
    }
}

fn not_copyable(part: &str) -> AdminError {
    invalid(format!(
        "a new intermediate cannot inherit the old one's {part}, so nothing was changed; replace it step by step, as \
         docs/guides/replace-a-ca.md describes"
    ))
}

/// Counts up the number at the end of a name. Some verifiers confuse the CRLs of two CAs with the same name.
pub(super) fn next_name(name: &str) -> String {
    let numbered = name.rsplit_once(' ').and_then(|(stem, number)| Some((stem, number.parse::<u32>().ok()?)));
    let (stem, number) = numbered.unwrap_or((name, 1));
    let suffix = format!(" {}", u64::from(number) + 1);
    stem.chars().take(COMMON_NAME_CHARS_MAX - suffix.len()).chain(suffix.chars()).collect()
}
