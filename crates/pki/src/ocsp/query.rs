//! Parses OCSP requests. A requester's name and signature are ignored.

use aws_lc_rs::digest::{self, Algorithm};

use crate::x509::asn1::{self, Element};
use crate::x509::{Certificate, Serial, oid};

const BYTES_MAX: usize = 8 * 1024;
const CERTIFICATES_MAX: usize = 16;
/// The 128 bytes of RFC 9654, with their tag and length.
const NONCE_BYTES_MAX: usize = 131;

pub(crate) struct Query<'a> {
    pub(super) certificates: Vec<CertId<'a>>,
    pub(super) nonce: Option<&'a [u8]>,
}

pub(super) struct CertId<'a> {
    pub(super) encoded: &'a [u8],
    pub(super) serial: Serial,
    hash: &'static Algorithm,
    name_hash: &'a [u8],
    key_hash: &'a [u8],
}

impl<'a> Query<'a> {
    pub(crate) fn parse(der: &'a [u8]) -> Option<Query<'a>> {
        let parts = Element::parse(der).filter(|_| der.len() <= BYTES_MAX)?.items()?.first()?.items()?;
        let requests = parts.iter().find(|part| part.tag == asn1::SEQUENCE)?.items()?;
        let certificates = requests.iter().map(|request| CertId::parse(*request.items()?.first()?));
        let mut query = Query { certificates: certificates.collect::<Option<_>>()?, nonce: None };
        if let Some(extensions) = parts.last()?.content_of(asn1::CONSTRUCTED | 2) {
            for extension in Element::parse(extensions)?.items()? {
                let items = extension.items()?;
                if items.first()?.as_oid() == Some(oid::OCSP_NONCE) {
                    let nonce = items.last()?.content_of(asn1::OCTET_STRING);
                    query.nonce = Some(nonce.filter(|nonce| nonce.len() <= NONCE_BYTES_MAX)?);
                }
            }
        }
        (1..=CERTIFICATES_MAX).contains(&requests.len()).then_some(query)
    }
}

impl<'a> CertId<'a> {
    /// The response repeats the ID under the issuer's signature, so every part of it is checked.
    fn parse(id: Element<'a>) -> Option<CertId<'a>> {
        let [algorithm, name, key, serial] = id.exactly()?;
        let hash = match algorithm.items()?.as_slice() {
            [hash] | [hash, Element { encoded: asn1::NULL, .. }] => hash.as_oid()?,
            _ => return None,
        };
        Some(CertId {
            encoded: id.encoded,
            serial: Serial::from_bytes(serial.content_of(asn1::INTEGER)?)?,
            hash: match hash {
                oid::SHA1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
                oid::SHA256 => &digest::SHA256,
                oid::SHA384 => &digest::SHA384,
                oid::SHA512 => &digest::SHA512,
                _ => return None,
            },
            name_hash: name.content_of(asn1::OCTET_STRING)?,
            key_hash: key.content_of(asn1::OCTET_STRING)?,
        })
    }

    pub(super) fn is_under(&self, issuer: &Certificate) -> bool {
        digest::digest(self.hash, &issuer.key.bytes).as_ref() == self.key_hash
            && digest::digest(self.hash, &issuer.subject).as_ref() == self.name_hash
    }
}
