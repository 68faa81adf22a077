//! Serves certificates, chains and CRLs to clients without a token.

use hyperion_vault_engine::{EngineError, Host, MediaType, Request, Response};
use serde_json::json;

use crate::cache::Cache;
use crate::catalog::{Catalog, DEFAULT};
use crate::issuer::{CRL_SIGNING, Issuer};
use crate::x509::asn1::date;
use crate::x509::{Certificate, Serial, pem};
use crate::{certificates, crl, revocation};

/// As in Vault, PEM ends with a newline only below `issuer/`.
pub(crate) fn issuer(host: &dyn Host, cache: &Cache, request: &Request<'_>) -> Result<Response, EngineError> {
    let catalog = cache.catalog(host)?;
    let Some(issuer) = requested(&catalog, request)? else { return Ok(Response::empty()) };
    let chain =
        || Vec::from_iter(catalog.chain(issuer).into_iter().map(|issuer| issuer.pem.as_str())).join("\n");
    match request.route.pattern {
        "ca/pem" => Ok(Response::raw(MediaType::PemChain, issuer.pem.clone().into())),
        "ca_chain" => Ok(Response::raw(MediaType::PemChain, chain().into())),
        "cert/ca" => as_certificate(&issuer.pem),
        "cert/ca_chain" => Response::json(
            &json!({"certificate": chain(), "ca_chain": chain(), "revocation_time": 0, "revocation_time_rfc3339": ""}),
        ),
        "issuer/{}/pem" => Ok(Response::raw(MediaType::PemChain, format!("{}\n", issuer.pem).into())),
        "issuer/{}/json" => Response::json(&json!({
            "certificate": format!("{}\n", issuer.pem),
            "ca_chain": chain_lines(&catalog, issuer),
            "issuer_id": issuer.id,
            "issuer_name": issuer.settings.issuer_name,
        })),
        _ => Ok(Response::raw(MediaType::Certificate, issuer.certificate.der.clone())),
    }
}

pub(crate) fn chain_lines(catalog: &Catalog, issuer: &Issuer) -> Vec<String> {
    catalog.chain(issuer).iter().map(|issuer| format!("{}\n", issuer.pem)).collect()
}

pub(crate) async fn crl(
    host: &dyn Host,
    cache: &Cache,
    request: &Request<'_>,
) -> Result<Response, EngineError> {
    let catalog = cache.catalog(host)?;
    let Some(issuer) = requested(&catalog, request)? else { return Ok(Response::empty()) };
    // `vault pki health-check` skips an issuer after these words, and aborts after any others.
    ensure!(
        catalog.key_of(issuer).is_some() && issuer.has_usage(CRL_SIGNING),
        "unable to find CRL for issuer {}: the mount lacks its key, or it lacks the usage {CRL_SIGNING}",
        issuer.label()
    );
    let der = crl::current(host, cache, &catalog, issuer).await?;
    let text = || pem::encode(pem::CRL, &der);
    match request.route.pattern {
        "crl/pem" => Ok(Response::raw(MediaType::Pem, text().into())),
        "cert/crl" => as_certificate(&text()),
        "issuer/{}/crl" => Response::json(&json!({"crl": text() + "\n"})),
        "issuer/{}/crl/pem" => Ok(Response::raw(MediaType::Pem, (text() + "\n").into())),
        _ => Ok(Response::raw(MediaType::Crl, der.to_vec())),
    }
}

pub(crate) fn delta_crl(catalog: &Catalog, request: &Request<'_>) -> Result<Response, EngineError> {
    requested(catalog, request).map(|_| Response::empty())
}

/// Does not reveal who requested the certificate.
pub(crate) fn certificate(
    host: &dyn Host,
    cache: &Cache,
    request: &Request<'_>,
) -> Result<Response, EngineError> {
    let serial = Serial::parse(request.name()).map_err(|_| EngineError::NotFound)?;
    let stored = certificates::load(host, &serial)?.ok_or(EngineError::NotFound)?;
    let text = pem::encode(pem::CERTIFICATE, &stored.der.0);
    match request.route.pattern {
        "cert/{}/raw" => return Ok(Response::raw(MediaType::Certificate, stored.der.0)),
        "cert/{}/raw/pem" => return Ok(Response::raw(MediaType::PemChain, text.into())),
        _ => {}
    }
    let revoked_at = revocation::under(host, &stored.authority, &serial)?.map(|revocation| revocation.at);
    let catalog = cache.catalog(host)?;
    Response::json(&json!({
        "certificate": text,
        "common_name": Certificate::from_der(&stored.der.0)?.names.title(),
        "not_after": date(stored.not_after).to_string(),
        "issuer_id": stored.issuer(host, &catalog)?.map_or("", |issuer| &issuer.id),
        "revocation_time": revoked_at.unwrap_or_default(),
        "revocation_time_rfc3339": revoked_at.map(|at| date(at).to_string()).unwrap_or_default(),
    }))
}

/// Returns `None` where Vault responds without content.
fn requested<'a>(catalog: &'a Catalog, request: &Request<'_>) -> Result<Option<&'a Issuer>, EngineError> {
    let required = |reference: &str| catalog.find_issuer(reference)?.ok_or(EngineError::NotFound).map(Some);
    match request.parameters.first().copied() {
        Some(reference) => required(reference),
        None if request.route.pattern == "cert/crl" => required(DEFAULT),
        None if request.route.pattern.starts_with("cert/") => catalog.issuer(DEFAULT).map(Some),
        None => catalog.find_issuer(DEFAULT),
    }
}

fn as_certificate(text: &str) -> Result<Response, EngineError> {
    Response::json(&json!({"certificate": text, "revocation_time": 0, "revocation_time_rfc3339": ""}))
}
