//! The names that a certificate asserts, and their encoding as subject alternative names.

use std::net::IpAddr;

use hyperion_vault_engine::EngineError;
use x509_parser::asn1_rs::Tag;
use x509_parser::extensions::{GeneralName, ParsedExtension, X509Extension};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use super::asn1::{self, Element, constructed, primitive};
use super::oid::{self, Oid};

pub(super) const EMAIL: u8 = 1;
pub(super) const DNS: u8 = 2;
pub(super) const DIRECTORY: u8 = 4;
pub(super) const URI: u8 = 6;
pub(super) const IP: u8 = 7;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Names {
    /// Empty if there is none.
    pub(crate) common_name: String,
    /// The attribute of the subject, which is unrelated to the certificate's serial number.
    pub(crate) serial_number: String,
    pub(crate) user_ids: Vec<String>,
    pub(crate) dns: Vec<String>,
    pub(crate) emails: Vec<String>,
    pub(crate) ips: Vec<IpAddr>,
    pub(crate) uris: Vec<String>,
    pub(crate) others: Vec<OtherName>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OtherName {
    pub(crate) oid: Oid,
    pub(crate) value: String,
}

impl OtherName {
    pub(crate) fn parse(field: &str, text: &str) -> Result<OtherName, EngineError> {
        match text.split_once(';').and_then(|(oid, rest)| Some((oid, rest.split_once(':')?))) {
            Some((id, (kind, value))) if matches!(kind.to_ascii_uppercase().as_str(), "UTF8" | "UTF-8") => {
                Ok(OtherName { oid: oid::parse(field, id)?, value: value.to_owned() })
            }
            _ => Err(EngineError::Invalid(format!("{field} needs entries of the form OID;UTF8:VALUE"))),
        }
    }
}

impl Names {
    /// Also returns whether every alternative name could be represented. Of several common names, the last counts.
    pub(super) fn read(subject: &X509Name<'_>, extensions: &[X509Extension<'_>]) -> (Names, bool) {
        let mut names = Names::default();
        let mut is_complete = true;
        for attribute in subject.iter_attributes() {
            match (Oid::from_bytes(attribute.attr_type().as_bytes()), attribute_text(attribute)) {
                (Ok(oid::COMMON_NAME), Some(text)) => names.common_name = text,
                (Ok(oid::SERIAL_NUMBER), Some(text)) => names.serial_number = text,
                _ => {}
            }
        }
        for extension in extensions {
            if let ParsedExtension::SubjectAlternativeName(listed) = extension.parsed_extension() {
                listed.general_names.iter().for_each(|name| is_complete &= names.add(name).is_some());
            }
        }
        (names, is_complete)
    }

    fn add(&mut self, name: &GeneralName<'_>) -> Option<()> {
        match name {
            GeneralName::DNSName(name) => self.dns.push((*name).to_owned()),
            GeneralName::RFC822Name(name) => self.emails.push((*name).to_owned()),
            GeneralName::URI(name) => self.uris.push((*name).to_owned()),
            GeneralName::IPAddress(bytes) => self.ips.push(ip_from(bytes)?.to_canonical()),
            GeneralName::OtherName(id, value) => {
                let value = Element::parse(Element::parse(value)?.content)?.content_of(asn1::UTF8_STRING)?;
                let value = str::from_utf8(value).ok()?.to_owned();
                self.others.push(OtherName { oid: Oid::from_bytes(id.as_bytes()).ok()?, value });
            }
            _ => return None,
        }
        Some(())
    }

    pub(crate) fn alternative_count(&self) -> usize {
        self.dns.len() + self.emails.len() + self.ips.len() + self.uris.len() + self.others.len()
    }

    /// Returns the name by which people know the certificate.
    pub(crate) fn title(&self) -> String {
        let mut texts =
            [&self.common_name].into_iter().chain(&self.dns).chain(&self.emails).chain(&self.uris);
        let text = texts.find(|name| !name.is_empty()).cloned();
        text.or_else(|| self.ips.first().map(IpAddr::to_string)).unwrap_or_default()
    }

    /// Encodes each alternative name once, in Vault's order, which Salt compares.
    pub(super) fn general_names(&self) -> Vec<Vec<u8>> {
        let texts = [(DNS, &self.dns), (EMAIL, &self.emails)].into_iter();
        let texts =
            texts.flat_map(|(tag, names)| names.iter().map(move |name| primitive(tag, name.as_bytes())));
        let others = self.others.iter().map(|name| {
            let value = constructed(0, &asn1::value(asn1::UTF8_STRING, name.value.as_bytes()));
            constructed(0, &[asn1::identifier(name.oid), value].concat())
        });
        let ips = self.ips.iter().map(|ip| primitive(IP, &octets(*ip)));
        let uris = self.uris.iter().map(|uri| primitive(URI, uri.as_bytes()));
        let mut encoded = Vec::new();
        for name in others.chain(texts).chain(ips).chain(uris) {
            if !encoded.contains(&name) {
                encoded.push(name);
            }
        }
        encoded
    }
}

/// Decodes an attribute of a subject. As in OpenSSL, a `TeletexString` is read as Latin-1. The tag selects the encoding, so
/// the decoder for text files doesn't apply.
pub(super) fn attribute_text(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let bytes = attribute.as_slice();
    match attribute.attr_value().tag() {
        Tag::TeletexString | Tag::VisibleString => Some(bytes.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (pairs, []) = bytes.as_chunks::<2>() else { return None };
            char::decode_utf16(pairs.iter().copied().map(u16::from_be_bytes)).map(Result::ok).collect()
        }
        _ => attribute.as_str().ok().map(str::to_owned),
    }
}

pub(super) fn ip_from(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

pub(super) fn octets(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ip.octets().into(),
        IpAddr::V6(ip) => ip.octets().into(),
    }
}
