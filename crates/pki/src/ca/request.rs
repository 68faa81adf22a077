//! The fields with which a request describes a CA.

use hyperion_vault_engine::{EngineError, Host, Request, Span, inputs};

use crate::catalog::Catalog;
use crate::issuer::Issuer;
use crate::names::{parse_ranges, syntax};
use crate::role::Role;
use crate::x509::{Constraints, KeyKind, PrivateKey, Subtree};

const YEAR_SECONDS: u64 = 365 * 86_400;
pub(super) const ROOT_TTL: Span = Span(10 * YEAR_SECONDS);
pub(super) const INTERMEDIATE_TTL: Span = Span(5 * YEAR_SECONDS);
/// The mount's limit is meant for leaf certificates, so only its issuer limits a CA.
const TTL_MAX: Span = Span(u64::MAX);

inputs! {
    pub(crate) struct KeySource {
        /// The type of the new key.
        key_type: String = "rsa" => common one_of(&["rsa", "ec", "ed25519"]),
        /// Its size. The default is 2048 for rsa and 256 for ec.
        key_bits: i64,
        /// A name to use instead of the key's ID.
        key_name: String,
        /// The name or ID of the key, on a path that uses an existing one.
        key_ref: String = "default" => api_only,
    }
}

impl KeySource {
    pub(super) async fn obtain(
        &self,
        host: &dyn Host,
        catalog: &Catalog,
        request: &Request<'_>,
    ) -> Result<PrivateKey, EngineError> {
        match request.route.pattern.rsplit('/').next() {
            Some("existing" | "cross-sign") => Ok(catalog.key(&self.key_ref)?.open(host).await?.private),
            _ => PrivateKey::generate(host, KeyKind::parse(&self.key_type, self.key_bits)?).await,
        }
    }
}

inputs! {
    pub(crate) struct CaProfile {
        /// The O values of the subject.
        organization: Vec<String>,
        /// The OU values of the subject.
        ou: Vec<String> => labeled("Organizational unit"),
        /// The C values of the subject, as two-letter codes.
        country: Vec<String>,
        /// The ST values of the subject.
        province: Vec<String>,
        /// The L values of the subject.
        locality: Vec<String>,
        /// The street addresses of the subject.
        street_address: Vec<String>,
        /// The postal codes of the subject.
        postal_code: Vec<String>,
        /// Key usages in addition to CertSign and CRLSign. An intermediate always has DigitalSignature too.
        key_usage: Vec<String> => api_only,
        /// Limits the CA to these extended key usages, such as ServerAuth.
        ext_key_usage: Vec<String> => labeled("Extended key usage"),
        /// Further extended key usages, as OIDs.
        ext_key_usage_oids: Vec<String> => api_only,
        /// How early validity starts, to allow for slow clocks.
        not_before_duration: Span = "30s" => api_only,
        /// The hash with which an RSA key signs: 256, 384 or 512.
        signature_bits: i64,
        /// Makes an RSA key sign with PSS.
        use_pss: bool => labeled("Use PSS"),
    }
}

impl CaProfile {
    pub(super) fn into_role(self, ttl: Span) -> Role {
        Role {
            organization: self.organization,
            ou: self.ou,
            country: self.country,
            province: self.province,
            locality: self.locality,
            street_address: self.street_address,
            postal_code: self.postal_code,
            key_usage: self.key_usage,
            ext_key_usage: self.ext_key_usage,
            ext_key_usage_oids: self.ext_key_usage_oids,
            not_before_duration: self.not_before_duration,
            signature_bits: self.signature_bits,
            use_pss: self.use_pss,
            ttl,
            max_ttl: TTL_MAX,
            ..Role::unrestricted()
        }
    }
}

inputs! {
    pub(crate) struct CaLimits {
        /// How many levels of CAs may follow. With -1, as many as the issuer allows.
        max_path_length: i64 = "-1",
        /// Limits DNS names to these domains.
        permitted_dns_domains: Vec<String> => labeled("Permitted DNS domains"),
        /// Forbids DNS names in these domains.
        excluded_dns_domains: Vec<String> => labeled("Excluded DNS domains"),
        /// Limits IP addresses to these ranges.
        permitted_ip_ranges: Vec<String> => labeled("Permitted IP ranges"),
        /// Forbids IP addresses in these ranges.
        excluded_ip_ranges: Vec<String> => labeled("Excluded IP ranges"),
        /// Limits email addresses to these addresses or domains.
        permitted_email_addresses: Vec<String>,
        /// Forbids these email addresses or domains.
        excluded_email_addresses: Vec<String>,
        /// Limits URIs to these hosts. A leading dot selects subdomains.
        permitted_uri_domains: Vec<String> => labeled("Permitted URI domains"),
        /// Forbids URIs with these hosts.
        excluded_uri_domains: Vec<String> => labeled("Excluded URI domains"),
    }
}

impl CaLimits {
    /// `path` starts with the CA's issuer.
    pub(super) fn path_length(&self, path: &[&Issuer]) -> Result<Option<u32>, EngineError> {
        let limit = CaLimits::remaining_path_length(path)?.map(i64::from);
        let requested = (self.max_path_length >= 0).then_some(self.max_path_length);
        let limit_or_max = limit.unwrap_or(i32::MAX.into());
        ensure!(self.max_path_length <= limit_or_max, "max_path_length can be at most {limit_or_max}");
        Ok(requested.or(limit).and_then(|length| length.try_into().ok()))
    }

    /// Returns the longest path length that the issuers in `path` leave to a CA below them.
    pub(super) fn remaining_path_length(path: &[&Issuer]) -> Result<Option<u32>, EngineError> {
        let remaining = path.iter().zip(1..).filter_map(|(issuer, depth): (_, i64)| {
            issuer.certificate.path_length.map(|length| i64::from(length) - depth)
        });
        let limit = remaining.min().map(u32::try_from).transpose();
        limit.map_err(|_| EngineError::invalid("the issuer's maximum path length allows no further CA"))
    }

    pub(super) fn constraints(&self) -> Result<Constraints, EngineError> {
        let permitted =
            [&self.permitted_dns_domains, &self.permitted_email_addresses, &self.permitted_uri_domains];
        let excluded =
            [&self.excluded_dns_domains, &self.excluded_email_addresses, &self.excluded_uri_domains];
        Ok(Constraints {
            permitted: subtrees(permitted, &self.permitted_ip_ranges)?,
            excluded: subtrees(excluded, &self.excluded_ip_ranges)?,
        })
    }
}

/// Keeps Vault's order, which Salt compares.
fn subtrees(
    [domains, emails, hosts]: [&Vec<String>; 3],
    ranges: &[String],
) -> Result<Vec<Subtree>, EngineError> {
    let checked = |name: &str, domain: &str| -> Result<String, EngineError> {
        let is_domain =
            syntax::is_dns_name(domain.strip_prefix('.').unwrap_or(domain)) && !domain.contains('*');
        ensure!(
            is_domain && name.is_ascii(),
            "invalid name constraint {name:.253}: use a domain such as example.com"
        );
        Ok(name.to_ascii_lowercase())
    };
    let domains = domains.iter().map(|name| checked(name, name).map(Subtree::Dns));
    let emails =
        emails.iter().map(|name| checked(name, name.split_once('@').map_or(name, |(_, domain)| domain)));
    let hosts = hosts.iter().map(|name| checked(name, name).map(Subtree::Uri));
    let ranges = parse_ranges("a constraint on IP addresses", ranges)?.into_iter().map(Subtree::Ip).map(Ok);
    domains.chain(ranges).chain(emails.map(|name| name.map(Subtree::Email))).chain(hosts).collect()
}
