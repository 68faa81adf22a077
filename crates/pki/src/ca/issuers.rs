//! Manages issuers. Deleting one leaves its ID as the default, so that a restore or import brings the mount back.

use std::collections::BTreeSet;

use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Inputs, Request, Response, Verb};
use serde_json::json;

use crate::catalog::{Catalog, DEFAULT, check_item};
use crate::certificates::{detailed, paging};
use crate::issuer::{CRL_SIGNING, ISSUING, Issuer, IssuerSettings, OCSP_SIGNING, READ_ONLY};
use crate::revocation::{self, Revocation, UNSPECIFIED};
use crate::store::{self, ISSUERS, KEYS, REVOKED_ISSUERS};
use crate::x509::asn1::date;
use crate::{publish, retention};

const USAGES: [&str; 4] = [CRL_SIGNING, ISSUING, OCSP_SIGNING, READ_ONLY];

pub(crate) fn list(catalog: &Catalog, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let (after, limit) = paging(fields)?;
    let entries = catalog.issuers.iter().filter(|issuer| issuer.id > after).take(limit).map(|issuer| {
        let info = json!({
            "issuer_name": issuer.settings.issuer_name,
            "is_default": issuer.id == catalog.defaults.issuer,
            "key_id": catalog.key_id_of(issuer),
            "serial_number": issuer.certificate.serial.to_string(),
        });
        (issuer.id.clone(), info)
    });
    detailed(&entries.collect())
}

pub(crate) fn read(host: &dyn Host, reference: &str) -> Result<Response, EngineError> {
    let catalog = Catalog::load(host)?;
    let issuer = catalog.find_issuer(reference)?.ok_or(EngineError::NotFound)?;
    let settings = &issuer.settings;
    Response::json(&json!({
        "issuer_id": issuer.id,
        "issuer_name": settings.issuer_name,
        "common_name": issuer.certificate.names.title(),
        "not_after": date(issuer.certificate.not_after).to_string(),
        "is_default": issuer.id == catalog.defaults.issuer,
        "key_id": catalog.key_id_of(issuer),
        "certificate": format!("{}\n", issuer.pem),
        "ca_chain": publish::chain_lines(&catalog, issuer),
        "manual_chain": (!settings.manual_chain.is_empty()).then_some(&settings.manual_chain),
        "leaf_not_after_behavior": settings.leaf_not_after_behavior,
        "usage": Vec::from_iter(USAGES.into_iter().filter(|usage| issuer.has_usage(usage))).join(","),
        "revocation_signature_algorithm": settings.revocation_signature_algorithm,
        "issuing_certificates": settings.issuing_certificates,
        "crl_distribution_points": settings.crl_distribution_points,
        "ocsp_servers": settings.ocsp_servers,
        "enable_aia_url_templating": settings.enable_aia_url_templating,
        "revoked": issuer.revoked_at.is_some(),
        "revocation_time": issuer.revoked_at.unwrap_or_default(),
        "revocation_time_rfc3339": issuer.revoked_at.map(|at| date(at).to_string()).unwrap_or_default(),
    }))
}

/// A write resets the omitted fields, and a patch keeps them.
pub(crate) async fn write(host: &dyn Host, request: &Request<'_>) -> Result<Response, EngineError> {
    let catalog = Catalog::load(host)?;
    let old = catalog.issuer(request.name())?;
    let base =
        if request.route.verb == Verb::Patch { old.settings.clone() } else { IssuerSettings::default() };
    let mut settings = base.patched(request.fields)?;
    let is_known = settings.usage.iter().all(|usage| USAGES.contains(&usage.as_str()));
    ensure!(is_known, "usage may contain only {}", USAGES.join(", "));
    if request.fields.has("manual_chain") {
        let mut seen = BTreeSet::new();
        for link in &mut settings.manual_chain {
            *link = if *link == "self" { old } else { catalog.issuer(link)? }.id.clone();
            ensure!(seen.insert(link.clone()), "manual_chain repeats an issuer");
        }
    }
    ensure!(
        settings.manual_chain.first().is_none_or(|id| *id == old.id),
        "manual_chain must start with self"
    );
    settings.urls().validate()?;
    let issuer = Issuer {
        revision: old.revision,
        generation: old.generation,
        ..Issuer::new(&old.certificate.der, settings)?
    };
    issuer.revocation_scheme()?;
    check_item(&catalog.issuers, &issuer)?;
    host.commit(issuer.put(catalog.change(host)?)?).await?;
    read(host, &issuer.id)
}

pub(crate) async fn revoke(host: &dyn Host, reference: &str) -> Result<Response, EngineError> {
    let catalog = Catalog::load(host)?;
    let issuer = catalog.issuer(reference)?;
    let certificate = &issuer.certificate;
    let at = issuer.revoked_at.unwrap_or(store::now(host));
    let revision = store::revision(host, &REVOKED_ISSUERS, &issuer.id)?;
    let mut transaction = catalog.change(host)?.put(&REVOKED_ISSUERS, &issuer.id, revision, &at, None)?;
    let parent = catalog.path(issuer).get(1).copied().filter(|parent| catalog.key_of(parent).is_some());
    if let Some(holder) = catalog.key_of(issuer).map(|_| issuer).or(parent) {
        let key = revocation::row_key(&holder.authority, &certificate.serial);
        transaction = revocation::mark_ca(host, transaction, &key, at)?;
    }
    if let Some(parent) = parent
        && revocation::under(host, &parent.authority, &certificate.serial)?.is_none()
    {
        let revocation = Revocation { at, reason: UNSPECIFIED, not_after: certificate.not_after };
        transaction = revocation.put(transaction, &parent.authority, &certificate.serial)?;
    }
    host.commit(transaction).await?;
    let response = read(host, &issuer.id)?;
    Ok(match parent {
        Some(_) => response,
        None => response
            .with_warning("no CRL here can list this issuer: revoke it at its parent, or stop trusting it"),
    })
}

pub(crate) async fn delete(host: &dyn Host, reference: &str) -> Result<Response, EngineError> {
    let catalog = Catalog::load(host)?;
    if let Some(issuer @ Issuer { id, revision: Some(revision), .. }) = catalog.find_issuer(reference)? {
        let deletion = catalog.change(host)?.delete(&ISSUERS, id, *revision);
        retention::remember(host, &catalog, std::slice::from_ref(issuer), deletion).await?;
    }
    deleted()
}

pub(crate) async fn delete_all(host: &dyn Host) -> Result<Response, EngineError> {
    let catalog = Catalog::load(host)?;
    let issuers = catalog.issuers.iter().filter_map(|issuer| Some((&ISSUERS, &issuer.id, issuer.revision?)));
    let keys = catalog.keys.iter().filter_map(|key| Some((&KEYS, &key.id, key.revision?)));
    let mut transaction = catalog.change(host)?;
    for (table, id, revision) in issuers.chain(keys) {
        transaction = transaction.delete(table, id, revision);
    }
    retention::remember(host, &catalog, &catalog.issuers, transaction).await?;
    deleted()
}

/// Vault answers these deletions with 200 and a body, although it has no data to return.
fn deleted() -> Result<Response, EngineError> {
    Response::json(&())
}

pub(crate) fn read_default(host: &dyn Host) -> Result<Response, EngineError> {
    let catalog = Catalog::load(host)?;
    Response::json(&json!({
        "default": catalog.find_issuer(DEFAULT)?.map_or("", |issuer| &issuer.id),
        "default_follows_latest_issuer": catalog.defaults.follows_latest_issuer,
    }))
}

pub(crate) async fn write_default(host: &dyn Host, request: &Request<'_>) -> Result<Response, EngineError> {
    let mut catalog = Catalog::load(host)?;
    let named = request.fields.text("default")?;
    if let Some(reference) = named.as_deref().or((request.route.pattern == "root/replace").then_some("next"))
    {
        catalog.defaults.issuer = catalog.issuer(reference)?.id.clone();
    }
    if let Some(follows) = request.fields.flag("default_follows_latest_issuer")? {
        catalog.defaults.follows_latest_issuer = follows;
    }
    host.commit(catalog.change(host)?).await?;
    let response = read_default(host)?;
    Ok(match catalog.find_issuer(DEFAULT)?.is_some_and(|issuer| catalog.key_of(issuer).is_none()) {
        true => response.with_warning("the default issuer cannot sign, because the mount lacks its key"),
        false => response,
    })
}
