//! Checks the certificate of the login when `disable_binding` lets a client renew its token without presenting one.

use hyperion_vault_auth::{AuthError, Host, PresentedCertificates};
use hyperion_vault_core::auth::{CertificateConfig, CertificateRole, GuardedBytes};
use hyperion_vault_core::service_token::TokenGrant;
use rustls::pki_types::CertificateDer;
use x509_parser::num_bigint::BigUint;

use super::names::CertificateNames;
use super::revocation::Revocations;
use super::{REVOKED, revoked_error, trusted_certificates, validate};

/// Returns the chain that a new token must record.
pub(super) fn recorded(
    config: &CertificateConfig,
    presented: &PresentedCertificates,
) -> Option<Vec<GuardedBytes>> {
    config.disables_binding.then(|| presented.iter().map(|der| GuardedBytes::new(der.to_vec())).collect())
}

/// Fails if the certificate is revoked, or the role no longer allows its names. It may have expired, and the role may trust
/// other CAs by now.
pub(super) async fn check(
    host: &dyn Host,
    role: &CertificateRole,
    grant: &TokenGrant,
) -> Result<(), AuthError> {
    let chain = Vec::from_iter(
        grant.certificates.iter().flatten().map(|der| CertificateDer::from(der.as_bytes().to_vec())),
    );
    let names = chain.first().and_then(|leaf| CertificateNames::read(leaf));
    if let Some(field) = names.and_then(|names| names.unmet_constraint(role)) {
        let reason = format!("the certificate of the login has no {field} that the role allows");
        return Err(AuthError::not_admitted("client certificate name not allowed", reason));
    }
    let trusted = trusted_certificates(role).unwrap_or_default();
    let all: Vec<&[u8]> = chain.iter().chain(&trusted).map(AsRef::as_ref).collect();
    let mut revoked = Revocations::load(host)?;
    revoked.own = host.revoked_among(&all).await?;
    let trusts_revoked = trusted.iter().any(|der| revoked.contains(der));
    if chain.is_empty() && (trusts_revoked || is_serial_revoked(host, grant, &revoked).await?) {
        let reason =
            "a certificate with its serial number, or one of its CAs, has been revoked; log in again";
        return Err(AuthError::not_admitted(REVOKED, reason));
    }
    let has_lost_ca = trusts_revoked && validate(role, &chain, &revoked, grant.created_at).is_err();
    if has_lost_ca || chain.iter().any(|der| revoked.contains(der)) { Err(revoked_error()) } else { Ok(()) }
}

/// For a token that recorded no chain. A match may be another CA's certificate, which costs the client one login.
async fn is_serial_revoked(
    host: &dyn Host,
    grant: &TokenGrant,
    revoked: &Revocations,
) -> Result<bool, AuthError> {
    let text = grant.metadata.get("serial_number").unwrap_or_default();
    // It is decimal if alias metadata was on at the login.
    let numbers = [
        BigUint::parse_bytes(text.replace(':', "").as_bytes(), 16),
        BigUint::parse_bytes(text.as_bytes(), 10),
    ];
    for number in numbers.into_iter().flatten() {
        let serial = number.to_bytes_be();
        let is_imported =
            revoked.imported.iter().any(|crl| crl.serials.iter().any(|listed| **listed == serial));
        if is_imported || host.is_serial_revoked(&serial).await? {
            return Ok(true);
        }
    }
    Ok(false)
}
