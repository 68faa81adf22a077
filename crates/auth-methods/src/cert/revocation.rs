//! The revocations that a login checks: imported lists (CRLs), and those of the vault's own CAs.

use std::collections::BTreeSet;

use hyperion_vault_auth::{AuthError, Host, invalid};
use hyperion_vault_core::auth::{Crl, IssuerCrl, MethodSetting, SettingKind};
use hyperion_vault_core::limits::CRL_SERIALS_MAX;
use hyperion_vault_core::text_file::decode_pem;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::extensions::ParsedExtension;
use x509_parser::num_bigint::BigUint;
use x509_parser::oid_registry::{OID_X509_EXT_DELTA_CRL_INDICATOR, OID_X509_EXT_ISSUER_DISTRIBUTION_POINT};
use x509_parser::revocation_list::CertificateRevocationList;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

/// Parses CRLs in PEM. Their signatures and expiry are not checked, because they can only refuse logins.
pub(super) fn parse(pem: &str) -> Result<Vec<IssuerCrl>, AuthError> {
    let pem = decode_pem(pem.as_bytes()).map_err(|_| malformed())?;
    let found = CertificateRevocationListDer::pem_slice_iter(&pem);
    let lists: Option<Vec<_>> = found.map(|der| parse_one(&der.ok()?)).collect();
    lists.filter(|lists| !lists.is_empty()).ok_or_else(malformed)
}

fn parse_one(der: &[u8]) -> Option<IssuerCrl> {
    let (_, crl) = parse_x509_crl(der).ok()?;
    let serials = crl.iter_revoked_certificates().map(|revoked| revoked.serial().to_bytes_be().into());
    Some(IssuerCrl {
        issuer: crl.issuer().to_string(),
        serials: serials.collect(),
        series: series(&crl).map(Into::into),
        issued_at: Some(crl.last_update().timestamp()),
    })
}

/// A CRL supersedes only those with the same key and scope, and a delta CRL no complete one (RFC 5280, section 5.2).
fn series(crl: &CertificateRevocationList<'_>) -> Option<Vec<u8>> {
    let parts = crl.extensions().iter().filter_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(id) => Some(id.key_identifier.as_ref()?.0),
        _ if extension.oid == OID_X509_EXT_ISSUER_DISTRIBUTION_POINT => Some(extension.value),
        _ if extension.oid == OID_X509_EXT_DELTA_CRL_INDICATOR => Some(b"delta".as_slice()),
        _ => None,
    });
    Some(Vec::from_iter(parts).concat()).filter(|series| !series.is_empty())
}

fn malformed() -> AuthError {
    invalid("crl", "must be one or more CRLs in PEM (BEGIN X509 CRL)")
}

/// Each new CRL replaces only the earlier one of the same CA and series.
pub(super) fn merge(old: Option<Crl>, new: &[IssuerCrl]) -> Result<Crl, AuthError> {
    let mut lists = Vec::from_iter(old.into_iter().flat_map(Crl::into_lists));
    for added in new {
        let listed = BTreeSet::from_iter(&added.serials);
        for earlier in lists.iter_mut().filter(|earlier| earlier.issuer.eq_ignore_ascii_case(&added.issuer)) {
            if earlier.series == added.series {
                if added.issued_at < earlier.issued_at {
                    return Err(invalid(
                        "crl",
                        "is older than the stored one; to go back to it, delete this name first",
                    ));
                }
                earlier.serials.clear();
            } else if earlier.series.is_none() {
                // It may come from another key, so whatever the new CRL lacks stays revoked.
                earlier.serials.retain(|serial| !listed.contains(serial));
            }
        }
    }
    lists.retain(|earlier| !earlier.serials.is_empty());
    lists.extend_from_slice(new);
    if lists.iter().map(|crl| crl.serials.len()).sum::<usize>() > CRL_SERIALS_MAX {
        let rule = format_args!(
            "must list at most {CRL_SERIALS_MAX} certificates, counting the other CAs under this name"
        );
        return Err(invalid("crl", rule));
    }
    let latest = lists.pop().ok_or_else(malformed)?;
    Ok(Crl::new(latest, lists))
}

/// Returns the revoked serial numbers in decimal.
#[must_use]
pub(crate) fn decimal_serials(crl: Crl) -> Vec<String> {
    let serials = crl.into_lists().flat_map(|list| list.serials);
    serials.map(|serial| BigUint::from_bytes_be(&serial).to_string()).collect()
}

#[derive(Default)]
pub(super) struct Revocations {
    /// All CRLs of the auth method.
    pub(super) imported: Vec<IssuerCrl>,
    /// The certificates of this login that the vault's own CAs have revoked, in DER.
    pub(super) own: Vec<Vec<u8>>,
}

impl Revocations {
    pub(super) fn load(host: &dyn Host) -> Result<Revocations, AuthError> {
        let rows = host.all(SettingKind::Crl)?.into_iter().filter_map(Crl::from_setting);
        Ok(Revocations { imported: rows.flat_map(Crl::into_lists).collect(), own: Vec::new() })
    }

    pub(super) fn contains(&self, der: &CertificateDer<'_>) -> bool {
        if self.own.iter().any(|revoked| revoked.as_slice() == der.as_ref()) {
            return true;
        }
        if self.imported.is_empty() {
            return false;
        }
        // A certificate that can't be parsed can't be looked up either, so it counts as revoked.
        let Ok((_, certificate)) = parse_x509_certificate(der) else { return true };
        let issuer = certificate.issuer().to_string();
        let serial = certificate.serial.to_bytes_be();
        let mut lists = self.imported.iter().filter(|crl| crl.issuer.eq_ignore_ascii_case(&issuer));
        lists.any(|crl| crl.serials.iter().any(|revoked| **revoked == serial))
    }
}
