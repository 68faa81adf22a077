//! Reads and writes certificate roles, CRLs and the configuration.

use hyperion_vault_auth::Verb::{Read, Write};
use hyperion_vault_auth::inert::{self, Kind};
use hyperion_vault_auth::{AuthError, Request, Response, required};
use hyperion_vault_core::auth::{CertificateConfig, Crl};
use serde_json::{Map, Value, json};

use super::revocation::{self, decimal_serials};
use super::role::{self, RoleFields};

pub(super) const INERT_CONFIG: &inert::Table = &[
    ("enable_identity_alias_metadata", Kind::Flag(false)),
    ("enable_metadata_on_failures", Kind::Flag(false)),
    ("ocsp_cache_size", Kind::Number(0)),
    ("role_cache_size", Kind::Number(0)),
];

pub(super) async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    match (request.route.verb, request.route.pattern) {
        (Read, "certs/{}") => request.read(|stored| role::response(request.name.as_str(), &stored)),
        (Write, "certs/{}") => request.write_role::<RoleFields, _>(role::apply).await,
        (Read, "config") => read_config(request),
        (Write, "config") => write_config(request).await,
        (Read, "crls/{}") => request.read(crl_response),
        (Write, "crls/{}") => write_crl(request).await,
        _ => Err(AuthError::undeclared()),
    }
}

/// Unlike other configurations, this one reads as its defaults before the first write.
fn read_config(request: &Request<'_>) -> Result<Response, AuthError> {
    let config: CertificateConfig = request.stored()?.unwrap_or_default();
    let mut response = inert::values(INERT_CONFIG, config.inert.as_ref());
    response.insert("disable_binding".to_owned(), config.disables_binding.into());
    Response::json(&response)
}

async fn write_config(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let disables_binding = request.fields.flag("disable_binding")?;
    let inert = inert::read(INERT_CONFIG, request.fields)?;
    let alias_metadata = request.fields.flag("enable_identity_alias_metadata")?;
    let change = |old: Option<CertificateConfig>| {
        let old = old.unwrap_or_default();
        let disables_binding = disables_binding.unwrap_or(old.disables_binding);
        let has_alias_metadata = alias_metadata.or(old.has_alias_metadata).filter(|is_on| *is_on);
        Ok(CertificateConfig { disables_binding, inert: inert.apply(old.inert), has_alias_metadata })
    };
    request.change(change).await
}

async fn write_crl(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let fields = request.fields;
    // Clients may repeat the name in the body.
    let _ = fields.raw("name");
    if fields.text("url")?.is_some_and(|url| !url.is_empty()) {
        return Err(AuthError::invalid("url is not supported; download the CRL and write it as crl"));
    }
    let lists = revocation::parse(&required(fields.text("crl")?, "crl")?)?;
    request.change(|old| revocation::merge(old, &lists)).await
}

fn crl_response(crl: Crl) -> Value {
    let serials: Map<_, _> = decimal_serials(crl).into_iter().map(|serial| (serial, json!({}))).collect();
    json!({ "cdp": null, "serials": serials })
}
