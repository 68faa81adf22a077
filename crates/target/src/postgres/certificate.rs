//! Support for certificates that libpq accepts but rustls rejects: X.509 v1 certificates (as generated in the
//! PostgreSQL manual), certificates with only a common name, and server certificates listed directly in the CA file.

use std::net::IpAddr;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::{CertificateError, DigitallySignedStruct, Error};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;
use x509_parser::x509::{SubjectPublicKeyInfo, X509Version};

/// Matches the certificate against `host` using libpq's rules. The common name is checked only if there is no subject
/// alternative name of the host's type (DNS or IP).
pub(super) fn is_for(certificate: &[u8], host: &ServerName<'_>) -> bool {
    let Some(certificate) = parse(certificate) else { return false };
    let text = host.to_str();
    let address = text.parse::<IpAddr>().ok();
    let octets = address.map(|address| match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    });
    let mut has_own_kind = false;
    let alternatives = certificate.subject_alternative_name().ok().flatten();
    for name in alternatives.iter().flat_map(|names| &names.value.general_names) {
        let (is_own_kind, is_it) = match name {
            GeneralName::DNSName(name) => (address.is_none(), covers(name, &text)),
            GeneralName::IPAddress(octets_of_name) => {
                (address.is_some(), octets.as_deref() == Some(*octets_of_name))
            }
            _ => (false, false),
        };
        if is_it {
            return true;
        }
        has_own_kind |= is_own_kind;
    }
    let common = certificate.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    !has_own_kind && common.is_some_and(|common| covers(common, &text))
}

/// Matches a host name case-insensitively. A leading `*` matches exactly one label.
fn covers(name: &str, host: &str) -> bool {
    let (name, host) = (name.to_ascii_lowercase(), host.to_ascii_lowercase());
    match name.strip_prefix('*').filter(|domain| domain.starts_with('.')) {
        Some(domain) => {
            host.strip_suffix(domain).is_some_and(|label| !label.is_empty() && !label.contains('.'))
        }
        None => name == host,
    }
}

/// Whether one of the authorities is the certificate itself, or has issued it where it is of version 1. The library looks
/// at all others.
pub(super) fn is_vouched_for(
    certificate: &[u8],
    authorities: &[CertificateDer<'_>],
    now: UnixTime,
    algorithms: &WebPkiSupportedAlgorithms,
) -> bool {
    let Some(parsed) = parse(certificate).filter(|parsed| is_valid(parsed, now)) else { return false };
    authorities.iter().any(|authority| {
        authority.as_ref() == certificate
            || parsed.version() == X509Version::V1
                && parse(authority).is_some_and(|authority| has_issued(&authority, &parsed, now, algorithms))
    })
}

fn has_issued(
    authority: &X509Certificate<'_>,
    issued: &X509Certificate<'_>,
    now: UnixTime,
    algorithms: &WebPkiSupportedAlgorithms,
) -> bool {
    let is_self_issued = authority.subject().as_raw() == authority.issuer().as_raw();
    let may_issue = authority.is_ca() || authority.version() == X509Version::V1 && is_self_issued;
    may_issue
        && is_valid(authority, now)
        && authority.subject().as_raw() == issued.issuer().as_raw()
        && is_signed(
            algorithms.all,
            authority.public_key(),
            issued.tbs_certificate.as_ref(),
            &issued.signature_value.data,
        )
}

fn is_valid(certificate: &X509Certificate<'_>, now: UnixTime) -> bool {
    let now = i64::try_from(now.as_secs()).ok().and_then(|now| ASN1Time::from_timestamp(now).ok());
    now.is_some_and(|now| certificate.validity().is_valid_at(now))
}

/// Returns whether any of `algorithms` verifies the signature. Algorithms for other key types simply fail.
fn is_signed(
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    key: &SubjectPublicKeyInfo<'_>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = &key.subject_public_key.data;
    algorithms.iter().any(|algorithm| algorithm.verify_signature(key, message, signature).is_ok())
}

/// Like [`verify_tls12_signature`], but also supports X.509 v1 certificates.
pub(super) fn verify_tls12(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let Some(parsed) = parse(certificate).filter(|parsed| parsed.version() == X509Version::V1) else {
        return verify_tls12_signature(message, certificate, signature, algorithms);
    };
    let of_scheme = algorithms.mapping.iter().find(|(scheme, _)| *scheme == signature.scheme);
    let is_signed = of_scheme.is_some_and(|(_, algorithms)| {
        is_signed(algorithms, parsed.public_key(), message, signature.signature())
    });
    if is_signed {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(Error::InvalidCertificate(CertificateError::BadSignature))
    }
}

/// Like [`verify_tls13_signature`], but also supports X.509 v1 certificates.
pub(super) fn verify_tls13(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    match parse(certificate).filter(|parsed| parsed.version() == X509Version::V1) {
        None => verify_tls13_signature(message, certificate, signature, algorithms),
        Some(parsed) => {
            let key = SubjectPublicKeyInfoDer::from(parsed.public_key().raw);
            verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
        }
    }
}

fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    parse_x509_certificate(certificate).ok().map(|(_, parsed)| parsed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_asterisk_stands_for_one_label_at_the_beginning() {
        for (name, host, covered) in [
            ("db.example", "DB.example", true),
            ("*.example", "db.example", true),
            ("*.example", "a.db.example", false),
            ("*.example", ".example", false),
            ("*.example", "example", false),
            ("d*.example", "db.example", false),
            ("*", "db", false),
        ] {
            assert_eq!(covers(name, host), covered, "{name} {host}");
        }
    }
}
