//! Cross-signs another CA from its self-issued certificate, without a CSR.

use hyperion_vault_engine::{EngineError, Host, Request, Response};
use serde_json::json;

use super::request::CaLimits;
use super::revoked_key;
use crate::cache::Cache;
use crate::catalog::{Catalog, Signer};
use crate::certificates::{self, Stored};
use crate::names::syntax;
use crate::validity::Validity;
use crate::x509::asn1::{self, Element, constructed, integer, sequence};
use crate::x509::oid::{self, Oid};
use crate::x509::{Certificate, Scheme, Serial, extension, pem};
use crate::{draft, records, revocation, store};

/// As in OpenBao, other extensions are left out. A critical one stays, because it may restrict the CA.
const COPIED: [Oid; 4] = [oid::KEY_USAGE, oid::EXTENDED_KEY_USAGE, oid::NAME_CONSTRAINTS, oid::POLICIES];

pub(crate) async fn sign(
    host: &dyn Host,
    cache: &Cache,
    request: &Request<'_>,
) -> Result<Response, EngineError> {
    let original = read_certificate(request)?;
    let catalog = Catalog::load(host)?;
    let signer = catalog.signer(host, cache, &super::signer_reference(request)?).await?;
    let must_match = request.fields.flag("require_matching_certificate_algorithms")? == Some(true);
    check(host, &original, &signer, must_match)?;
    let mut warnings = Vec::from_iter(revoked_key::check(host, cache, &original.key).await?);
    warnings.extend(catalog.address_warning(host, signer.issuer));
    let validity = Validity { not_before: original.not_before, not_after: original.not_after };
    let Validity { not_before, not_after } = validity.under(signer.issuer, true, &mut warnings)?;
    ensure!(not_before < not_after, "the certificate would expire before it becomes valid");
    let body_with = |serial: &Serial| body(&original, serial, not_after, &signer);
    let mut serial = original.serial.clone();
    let mut body = body_with(&serial)?;
    let der = match serial_use(host, &catalog, &signer, &serial, &body)? {
        SerialUse::SameCertificate(der) => der,
        used @ (SerialUse::None | SerialUse::OtherCertificate) => {
            if matches!(used, SerialUse::OtherCertificate) {
                warnings.push(format!("this mount has used the serial number {serial}, so it chose another"));
                serial = Serial::random(host.entropy());
                body = body_with(&serial)?;
            }
            let der = signer.key.private.sign(host, Scheme::default(), &body).await?;
            Certificate::check_size(&der)?;
            host.audit_certificate(records::signed(&serial, &original.names, not_after, false)).await;
            let stored = Stored::new(host, signer.issuer, der, not_after);
            // As a change of the CA, this conflicts with a revocation of the signer.
            host.commit(stored.put(catalog.change(host)?, &serial)?).await?;
            stored.der.0
        }
    };
    host.confirm_caller()?;
    let data = json!({"certificate": pem::encode(pem::CERTIFICATE, &der), "issuing_ca": signer.issuer.pem});
    Ok(Response { warnings, ..Response::json(&data)? })
}

/// A chain may follow the certificate.
fn read_certificate(request: &Request<'_>) -> Result<Certificate, EngineError> {
    let text = request.fields.text("certificate")?.unwrap_or_default();
    let first = pem::decode("certificate", &text)?.into_iter().find(|block| block.label == pem::CERTIFICATE);
    let certificate = Certificate::from_der(&first.map(|block| block.der).unwrap_or_default())?;
    ensure!(certificate.is_ca, "given certificate is not a CA certificate");
    ensure!(
        certificate.subject == certificate.issuer,
        "given certificate is not self-issued: its issuer must equal its subject"
    );
    Ok(certificate)
}

/// Refuses what `sign-intermediate` refuses, so that the right to use it can imply this route.
fn check(
    host: &dyn Host,
    original: &Certificate,
    signer: &Signer<'_>,
    must_match: bool,
) -> Result<(), EngineError> {
    let ours = signer.issuer.certificate.key.kind.key_type();
    let theirs = original.key.kind.key_type();
    ensure!(
        !must_match || ours == theirs,
        "the issuer's key type ({ours}) does not match the certificate's ({theirs}), and \
         require_matching_certificate_algorithms is true"
    );
    let now = store::now(host);
    ensure!(now < original.not_after, "the certificate expired at {}", asn1::date(original.not_after));
    signer.ancestry.check_started(original.not_before.max(now))?;
    ensure!(original.subject != [asn1::SEQUENCE, 0], "the certificate has no subject");
    syntax::check(&original.names)?;
    draft::check_constraints(signer, &original.subject, &original.names, None)
}

/// Returns the `TBSCertificate` of the cross-signed certificate.
fn body(
    original: &Certificate,
    serial: &Serial,
    not_after: u64,
    signer: &Signer<'_>,
) -> Result<Vec<u8>, EngineError> {
    let malformed = || EngineError::invalid("the certificate is malformed");
    let parts = signed_part(&original.der).and_then(Element::items).ok_or_else(malformed)?;
    let copied = parts.last().copied().and_then(copied_extensions).ok_or_else(malformed)?;
    let remaining = CaLimits::remaining_path_length(&signer.path)?;
    let extensions = sequence(&[
        &extension::ca(original.path_length.into_iter().chain(remaining).min()),
        &extension::subject_key(&original.key_identifier),
        signer.extensions,
        // A name of an unsupported type is left out, because it was not checked against the constraints.
        &extension::alternative_names(&original.names, &original.subject),
        &copied,
    ]);
    Ok(sequence(&[
        &constructed(0, &integer(&[2])),
        &integer(serial.as_bytes()),
        &signer.key.private.algorithm(Scheme::default()),
        &signer.issuer.certificate.subject,
        &sequence(&[&asn1::time(original.not_before), &asn1::time(not_after)]),
        &original.subject,
        &original.key.spki,
        &constructed(3, &extensions),
    ]))
}

fn signed_part(der: &[u8]) -> Option<Element<'_>> {
    let [body, _algorithm, _signature] = Element::parse(der)?.exactly()?;
    Some(body)
}

fn copied_extensions(field: Element<'_>) -> Option<Vec<u8>> {
    let mut copied = Vec::new();
    for extension in Element::parse(field.content_of(asn1::CONSTRUCTED | 3)?)?.items()? {
        let parts = extension.items()?;
        let id = parts.first()?.as_oid();
        let is_among = |ids: &[Oid]| id.is_some_and(|id| ids.contains(&id));
        let is_critical = parts.get(1)?.encoded == asn1::TRUE;
        if is_among(&COPIED) || (is_critical && !is_among(&extension::SET_BY_ISSUER)) {
            copied.extend_from_slice(extension.encoded);
        }
    }
    Some(copied)
}

/// The caller chose the serial number, by which the mount stores and revokes certificates.
enum SerialUse {
    None,
    /// An earlier request had this result, which is not revoked.
    SameCertificate(Vec<u8>),
    OtherCertificate,
}

fn serial_use(
    host: &dyn Host,
    catalog: &Catalog,
    signer: &Signer<'_>,
    serial: &Serial,
    body: &[u8],
) -> Result<SerialUse, EngineError> {
    if revocation::under(host, &signer.issuer.authority, serial)?.is_some() {
        return Ok(SerialUse::OtherCertificate);
    }
    let is_same = |stored: &Stored| signed_part(&stored.der.0).is_some_and(|part| part.encoded == body);
    Ok(match certificates::load(host, serial)? {
        Some(stored) if is_same(&stored) => SerialUse::SameCertificate(stored.der.0),
        Some(_) => SerialUse::OtherCertificate,
        // Neither imported issuers nor the certificates of `no_store` roles have a row.
        None if catalog.issuers.iter().any(|issuer| issuer.certificate.serial == *serial)
            || signer.key.has_marked(serial) =>
        {
            SerialUse::OtherCertificate
        }
        None => SerialUse::None,
    })
}
