//! Revokes certificates. A revocation adds one row and touches no CRL, so its cost does not grow with their number.

use std::collections::BTreeSet;

use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Lease, Request, Requester, Response, Transaction};
use serde::{Deserialize, Serialize};
use serde_json::json;
use zeroize::Zeroizing;

use crate::cache::Cache;
use crate::catalog::{Catalog, id_of};
use crate::certificates::{self, Stored};
use crate::crl::CrlSettings;
use crate::issuer::CRL_SIGNING;
use crate::settings;
use crate::store::{self, ISSUERS, REVOCATIONS, REVOKED_ISSUERS};
use crate::x509::asn1::date;
use crate::x509::{Certificate, PrivateKey, Serial, pem};

const LISTED_MAX: usize = 100_000;
/// How far the times of two nodes can differ after rounding.
const NODE_SKEW_SECONDS_MAX: u64 = 1;
/// The reason that CRLs and OCSP responses omit.
pub(crate) const UNSPECIFIED: u8 = 0;

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Revocation {
    pub(crate) at: u64,
    /// A `CRLReason` of RFC 5280.
    pub(crate) reason: u8,
    pub(crate) not_after: u64,
}

impl Revocation {
    /// Replaces a date from a clock that was ahead, because some verifiers accept a certificate until that date.
    pub(crate) fn backdated_if_future(self, host: &dyn Host, at: u64) -> Revocation {
        if self.at > store::now(host) + NODE_SKEW_SECONDS_MAX { Revocation { at, ..self } } else { self }
    }

    pub(crate) fn put(
        &self,
        transaction: Transaction,
        authority: &str,
        serial: &Serial,
    ) -> Result<Transaction, EngineError> {
        transaction.put(&REVOCATIONS, &row_key(authority, serial), None, self, None)
    }
}

pub(crate) fn row_key(authority: &str, serial: &Serial) -> String {
    format!("{authority}/{serial}")
}

/// Records the revocation of a CA for good. Tidying removes it from the CRL, but a login role may trust it past its expiry.
pub(crate) fn mark_ca(
    host: &dyn Host,
    transaction: Transaction,
    key: &str,
    at: u64,
) -> Result<Transaction, EngineError> {
    transaction.put(&REVOKED_ISSUERS, key, store::revision(host, &REVOKED_ISSUERS, key)?, &at, None)
}

pub(crate) fn under(
    host: &dyn Host,
    authority: &str,
    serial: &Serial,
) -> Result<Option<Revocation>, EngineError> {
    store::find(host, &REVOCATIONS, &row_key(authority, serial))
}

/// Returns the revocation of a stored certificate.
pub(crate) fn find(host: &dyn Host, serial: &Serial) -> Result<Option<Revocation>, EngineError> {
    certificates::load(host, serial)?.map_or(Ok(None), |stored| under(host, &stored.authority, serial))
}

pub(crate) fn serial_in(key: &str) -> &str {
    key.split_once('/').map_or(key, |(_, serial)| serial)
}

/// Revokes a stored certificate. Returns `None` if it has expired or is gone.
pub(crate) async fn revoke(
    host: &dyn Host,
    serial: &Serial,
    reason: u8,
) -> Result<Option<Revocation>, EngineError> {
    let Some(stored) = certificates::load(host, serial)? else { return Ok(None) };
    record(host, Transaction::default(), &stored, reason).await
}

/// Revokes the certificate of a lease, unless they have run out together. Verifiers then go by its own end, which
/// still lies ahead if our clocks have jumped.
pub(crate) async fn end_lease(host: &dyn Host, lease: &Lease) -> Result<(), EngineError> {
    let serial = Serial::parse(&lease.decode::<String>()?)?;
    let Some(stored) = certificates::load(host, &serial)? else { return Ok(()) };
    if lease.has_run_out && lease.expires_at >= store::timestamp(stored.not_after) {
        return Ok(());
    }
    record(host, Transaction::default(), &stored, UNSPECIFIED).await.map(drop)
}

async fn record(
    host: &dyn Host,
    mut transaction: Transaction,
    stored: &Stored,
    reason: u8,
) -> Result<Option<Revocation>, EngineError> {
    let Certificate { serial, is_ca, .. } = Certificate::from_der(&stored.der.0)?;
    let at = store::now(host);
    if let Some(earlier) = under(host, &stored.authority, &serial)? {
        return Ok(Some(earlier));
    }
    if stored.not_after < store::settled(host)
        && !settings::load::<CrlSettings>(host)?.allow_expired_cert_revocation
    {
        return Ok(None);
    }
    if is_ca {
        let id = id_of(&stored.der.0);
        ensure!(
            host.get(&ISSUERS, &id)?.is_none(),
            "the certificate is an issuer of this mount: use issuer/{id}/revoke"
        );
        // It must not sign if it is imported later.
        let revision = store::revision(host, &REVOKED_ISSUERS, &id)?;
        transaction =
            transaction.require(&ISSUERS, &id, None).put(&REVOKED_ISSUERS, &id, revision, &at, None)?;
        transaction = mark_ca(host, transaction, &row_key(&stored.authority, &serial), at)?;
    }
    let revocation = Revocation { at, reason, not_after: stored.not_after };
    host.commit(revocation.put(transaction, &stored.authority, &serial)?).await?;
    Ok(Some(revocation))
}

pub(crate) async fn handle(
    host: &dyn Host,
    cache: &Cache,
    request: &Request<'_>,
) -> Result<Response, EngineError> {
    let catalog = cache.catalog(host)?;
    let (serial, stored, transaction) = identify(host, &catalog, request)?;
    host.audit_name(&serial.to_string()).await;
    if request.route.pattern == "revoke-with-key" {
        let text = Zeroizing::new(request.fields.text("private_key")?.unwrap_or_default());
        let key = PrivateKey::parse(host, pem::decode_one("private_key", pem::PRIVATE_KEY, &text)?).await?;
        ensure!(
            key.public == Certificate::from_der(&stored.der.0)?.key,
            "the private key does not match the certificate"
        );
    }
    let Some(Revocation { at, .. }) = record(host, transaction, &stored, UNSPECIFIED).await? else {
        let response = Response::json(&json!({"state": "expired"}))?;
        return Ok(
            response.with_warning("the certificate has already expired, so it is not added to the CRL")
        );
    };
    let data =
        json!({"state": "revoked", "revocation_time": at, "revocation_time_rfc3339": date(at).to_string()});
    let signer = catalog.best(|issuer| issuer.authority == stored.authority && issuer.has_usage(CRL_SIGNING));
    Ok(match signer {
        Some(_) => Response::json(&data)?,
        None => Response::json(&data)?
            .with_warning("no CRL lists the certificate: its issuer is deleted or signs none"),
    })
}

/// Finds the certificate that a request names. The transaction stores it if it was presented and is unknown.
fn identify(
    host: &dyn Host,
    catalog: &Catalog,
    request: &Request<'_>,
) -> Result<(Serial, Stored, Transaction), EngineError> {
    let field = |name| request.fields.text(name).map(|text| text.filter(|text| !text.is_empty()));
    match (field("serial_number")?, field("certificate")?) {
        (Some(serial), None) => {
            let serial = Serial::parse(&serial)?;
            let missing = || EngineError::Invalid(format!("certificate with serial {serial} not found"));
            let stored = certificates::load(host, &serial)?.ok_or_else(missing)?;
            Ok((serial, stored, Transaction::default()))
        }
        (None, Some(text)) => {
            // A server's file starts with its own certificate, and may continue with the chain.
            let first =
                pem::decode("certificate", &text)?.into_iter().find(|block| block.label == pem::CERTIFICATE);
            let certificate = Certificate::from_der(&first.map(|block| block.der).unwrap_or_default())?;
            let issuer = catalog.issuer_of(&certificate).filter(|issuer| catalog.key_of(issuer).is_some());
            let issuer = issuer.ok_or_else(|| {
                let message = "no key of this mount has signed the certificate";
                EngineError::Rejected(ErrorCode::ForeignCertificate, message.to_owned())
            })?;
            let Certificate { der, serial, not_after, .. } = certificate;
            let stored =
                Stored { requester: Requester::default(), ..Stored::new(host, issuer, der, not_after) };
            let (stored, transaction) = match certificates::load(host, &serial)? {
                Some(known) if known.authority == stored.authority => (known, Transaction::default()),
                // Imported CAs may have used the same serial number.
                Some(_) => (stored, Transaction::default()),
                None => {
                    stored.put(Transaction::default(), &serial).map(|transaction| (stored, transaction))?
                }
            };
            Ok((serial, stored, transaction))
        }
        _ => Err(EngineError::invalid("set either serial_number or certificate")),
    }
}

pub(crate) async fn list(host: &dyn Host, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let (after, limit) = certificates::paging(fields)?;
    let mut serials = BTreeSet::new();
    let keep_first = |key: &str| {
        serials.extend(Some(serial_in(key).to_owned()).filter(|serial| *serial > after));
        if serials.len() > limit.min(LISTED_MAX) {
            serials.pop_last();
        }
        Ok(())
    };
    store::scan(host, &REVOCATIONS, "", keep_first).await?;
    let is_cut = serials.len() == LISTED_MAX;
    let mut response = Response::keys(&Vec::from_iter(serials))?;
    response
        .warnings
        .extend(is_cut.then(|| format!("only {LISTED_MAX} certificates are listed: continue with `after`")));
    Ok(response)
}
