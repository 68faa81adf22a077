//! Extracts subject names from an X.509 certificate.

use hyperion_vault_core::auth::CertificateRole;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::glob;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;
use x509_parser::x509::{AttributeTypeAndValue, X509Version};

use super::Metadata;

/// The names and validity period of a certificate.
#[derive(Debug, Default)]
pub(super) struct CertificateNames {
    common_names: Vec<String>,
    organizational_units: Vec<String>,
    dns_names: Vec<String>,
    email_addresses: Vec<String>,
    uris: Vec<String>,
    serial_number: String,
    decimal_serial_number: String,
    /// Inclusive bounds, in Unix seconds.
    valid: (i64, i64),
    pub(super) is_version_3: bool,
}

impl CertificateNames {
    pub(super) fn read(der: &[u8]) -> Option<CertificateNames> {
        let (_, certificate) = parse_x509_certificate(der).ok()?;
        let text = |attribute: &AttributeTypeAndValue<'_>| attribute.as_str().ok().map(str::to_owned);
        let validity = certificate.validity();
        let mut names = CertificateNames {
            common_names: certificate.subject().iter_common_name().filter_map(text).collect(),
            organizational_units: certificate.subject().iter_organizational_unit().filter_map(text).collect(),
            serial_number: certificate.raw_serial_as_string(),
            decimal_serial_number: certificate.serial.to_string(),
            valid: (validity.not_before.timestamp(), validity.not_after.timestamp()),
            is_version_3: certificate.version() == X509Version::V3,
            ..CertificateNames::default()
        };
        let alternative = certificate.subject_alternative_name().ok()?;
        for name in alternative.iter().flat_map(|names| &names.value.general_names) {
            match name {
                GeneralName::DNSName(name) => names.dns_names.push((*name).to_owned()),
                GeneralName::RFC822Name(name) => names.email_addresses.push((*name).to_owned()),
                GeneralName::URI(name) => names.uris.push((*name).to_owned()),
                _ => {}
            }
        }
        Some(names)
    }

    pub(super) fn is_valid_at(&self, now: Timestamp) -> bool {
        let now = i64::try_from(now.as_unix_ms() / 1_000).unwrap_or(i64::MAX);
        (self.valid.0..=self.valid.1).contains(&now)
    }

    pub(super) fn common_name(&self) -> Option<&str> {
        self.common_names.first().map(String::as_str)
    }

    /// Returns the common name. Without one, another name keeps unrelated certificates from sharing an entity.
    pub(super) fn alias_name(&self) -> &str {
        let names = [&self.common_names, &self.uris, &self.dns_names, &self.email_addresses];
        names.into_iter().flatten().find(|name| !name.is_empty()).unwrap_or(&self.serial_number)
    }

    /// Returns the first name constraint of the role that the certificate does not satisfy.
    pub(super) fn unmet_constraint(&self, role: &CertificateRole) -> Option<&'static str> {
        let kinds = [
            ("common name", &role.common_names, &self.common_names),
            ("DNS name", &role.dns_names, &self.dns_names),
            ("email address", &role.email_addresses, &self.email_addresses),
            ("URI", &role.uris, &self.uris),
            ("organizational unit", &role.organizational_units, &self.organizational_units),
        ];
        let is_allowed = |patterns: &[String], own: &[String]| {
            patterns.iter().any(|pattern| own.iter().any(|own| glob::matches(pattern, own)))
        };
        let missing =
            kinds.into_iter().find(|(_, patterns, own)| !patterns.is_empty() && !is_allowed(patterns, own));
        missing.map(|(field, ..)| field)
    }

    /// Policy templates from Vault expect a decimal serial number in the alias metadata.
    pub(super) fn metadata(&self, for_alias: bool) -> Metadata {
        let serial_number = if for_alias { &self.decimal_serial_number } else { &self.serial_number };
        let common_name = self.common_name().unwrap_or_default().to_owned();
        Metadata::from([
            ("common_name".to_owned(), common_name),
            ("serial_number".to_owned(), serial_number.clone()),
        ])
    }
}
