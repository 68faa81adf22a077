//! Encodes extensions. One that would have no content is encoded as nothing.

use super::Names;
use super::asn1::{self, constructed, identifier, primitive, sequence};
use super::general_names::URI;
use super::oid::{self, Oid};

/// The extensions that are never copied from a request.
pub(crate) const SET_BY_ISSUER: [Oid; 6] = [
    oid::ALT_NAMES,
    oid::BASIC_CONSTRAINTS,
    oid::SUBJECT_KEY_ID,
    oid::AUTHORITY_KEY_ID,
    oid::AUTHORITY_ACCESS,
    oid::CRL_POINTS,
];

pub(crate) fn encode(id: Oid, is_critical: bool, value: &[u8]) -> Vec<u8> {
    sequence(&[
        &identifier(id),
        if is_critical { asn1::TRUE } else { &[] },
        &asn1::value(asn1::OCTET_STRING, value),
    ])
}

pub(crate) fn list(id: Oid, is_critical: bool, items: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let items = Vec::from_iter(items);
    if items.is_empty() { Vec::new() } else { encode(id, is_critical, &asn1::sequence_of(items)) }
}

/// Bit `n` of `flags` is usage `n` of RFC 5280.
pub(crate) fn key_usage(flags: u16) -> Vec<u8> {
    let bits = match flags.reverse_bits().to_be_bytes() {
        [0, 0] => return Vec::new(),
        [first, 0] => vec![first.trailing_zeros() as u8, first],
        [first, second] => vec![second.trailing_zeros() as u8, first, second],
    };
    encode(oid::KEY_USAGE, true, &asn1::value(asn1::BIT_STRING, &bits))
}

pub(crate) fn ca(path_length: Option<u32>) -> Vec<u8> {
    let length = path_length.map(|length| asn1::integer(&length.to_be_bytes())).unwrap_or_default();
    encode(oid::BASIC_CONSTRAINTS, true, &sequence(&[asn1::TRUE, &length]))
}

pub(crate) fn not_ca() -> Vec<u8> {
    encode(oid::BASIC_CONSTRAINTS, true, &sequence(&[]))
}

/// The extension is critical if the subject is empty.
pub(crate) fn alternative_names(names: &Names, subject: &[u8]) -> Vec<u8> {
    list(oid::ALT_NAMES, subject == [asn1::SEQUENCE, 0], names.general_names())
}

pub(crate) fn subject_key(key_identifier: &[u8]) -> Vec<u8> {
    encode(oid::SUBJECT_KEY_ID, false, &asn1::value(asn1::OCTET_STRING, key_identifier))
}

pub(crate) fn authority_key(key_identifier: &[u8]) -> Vec<u8> {
    list(oid::AUTHORITY_KEY_ID, false, [primitive(0, key_identifier)])
}

pub(crate) fn authority_access(ocsp: &[String], issuers: &[String]) -> Vec<u8> {
    let entry = |method, url: &String| sequence(&[&identifier(method), &primitive(URI, url.as_bytes())]);
    let ocsp = ocsp.iter().map(|url| entry(oid::OCSP, url));
    list(oid::AUTHORITY_ACCESS, false, ocsp.chain(issuers.iter().map(|url| entry(oid::CA_ISSUERS, url))))
}

pub(crate) fn crl_points(urls: &[String]) -> Vec<u8> {
    let point = |url: &String| sequence(&[&constructed(0, &constructed(0, &primitive(URI, url.as_bytes())))]);
    list(oid::CRL_POINTS, false, urls.iter().map(point))
}
