//! Handlers for the TLS certificate auth method.

use hyperion_vault_app::logins::{
    CertificateRoleInput, CrlInput, LoginError, MountedAuthMethod, Origin, PresentedCertificates,
    decimal_serials,
};
use hyperion_vault_app::service_tokens::IssuedServiceToken;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{CertificateConfig, CertificateRole, Crl};
use hyperion_vault_core::policy::call::ReadSetting;
use hyperion_vault_pipeline::RequestError;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::token_fields::{self, TokenFields};
use super::{ManagementRequest, required, unsupported};
use crate::VaultApi;
use crate::error::invalid;
use crate::fields::Fields;
use crate::inert::{self, Kind};
use crate::reply::{HandlerResult, Reply};
use crate::route::Verb::{Delete, List, Read, Write};

/// The OCSP options would apply only with `ocsp_enabled`, which is rejected.
const INERT: &inert::Table = &[
    ("allowed_metadata_extensions", Kind::List),
    ("ocsp_fail_open", Kind::Flag(false)),
    ("ocsp_max_retries", Kind::Number(4)),
    ("ocsp_query_all_servers", Kind::Flag(false)),
    ("ocsp_servers_override", Kind::List),
    ("ocsp_this_update_max_age", Kind::Leeway),
];

const INERT_CONFIG: &inert::Table = &[
    ("enable_identity_alias_metadata", Kind::Flag(false)),
    ("enable_metadata_on_failures", Kind::Flag(false)),
    ("ocsp_cache_size", Kind::Number(0)),
    ("role_cache_size", Kind::Number(0)),
];

#[derive(Serialize)]
struct RoleResponse {
    allowed_common_names: Vec<String>,
    allowed_dns_sans: Vec<String>,
    allowed_email_sans: Vec<String>,
    allowed_organizational_units: Vec<String>,
    allowed_uri_sans: Vec<String>,
    certificate: String,
    display_name: String,
    ocsp_enabled: bool,
    #[serde(flatten)]
    token: TokenFields,
    #[serde(flatten)]
    inert: inert::Values,
}

impl RoleResponse {
    fn new(name: &str, role: CertificateRole) -> RoleResponse {
        RoleResponse {
            allowed_common_names: role.common_names,
            allowed_dns_sans: role.dns_names,
            allowed_email_sans: role.email_addresses,
            allowed_organizational_units: role.organizational_units,
            allowed_uri_sans: role.uris,
            certificate: role.certificate_pem,
            display_name: role.display_name.map_or_else(|| name.to_owned(), |name| name.to_string()),
            ocsp_enabled: false,
            token: TokenFields::new(&role.token),
            inert: inert::values(INERT, role.inert.as_ref()),
        }
    }
}

pub(super) async fn manage(request: &ManagementRequest<'_>, audit: &mut AuditContext) -> HandlerResult {
    match (request.verb, request.target.rest().as_slice()) {
        (List, ["certs"]) => request.list::<CertificateRole>(),
        (Read, ["certs", name]) => request.read(request.name(name)?, |role| RoleResponse::new(name, role)),
        (Write, ["certs", name]) => request.write(name, input, audit).await,
        (Delete, ["certs", name]) => request.delete::<CertificateRole>(name, audit).await,
        (Read, ["config"]) => read_config(request),
        (Write, ["config"]) => write_config(request, audit).await,
        (List, ["crls"]) => request.list::<Crl>(),
        (Read, ["crls", name]) => request.read(request.name(name)?, |crl| crl_response(&crl)),
        (Write, ["crls", name]) => request.write(name, crl_input, audit).await,
        (Delete, ["crls", name]) => request.delete::<Crl>(name, audit).await,
        _ => Ok(unsupported()),
    }
}

/// Unlike other configurations, this one reads as its defaults before the first write.
fn read_config(request: &ManagementRequest<'_>) -> HandlerResult {
    let permit = request.caller.permit(ReadSetting(request.mount_setting::<CertificateConfig>()))?;
    let config = request.api.auth_settings.read(&permit)?.unwrap_or_default();
    let mut response = inert::values(INERT_CONFIG, config.inert.as_ref());
    response.insert("disable_binding".to_owned(), config.disables_binding.into());
    Ok(Reply::json(&response))
}

async fn write_config(request: &ManagementRequest<'_>, audit: &mut AuditContext) -> HandlerResult {
    let permit = request.permit_write(request.mount_setting::<CertificateConfig>())?;
    let (disables_binding, inert) =
        (request.fields.flag("disable_binding")?, inert::read(INERT_CONFIG, request.fields)?);
    let warnings = request.warnings(audit)?;
    let change = |old: Option<CertificateConfig>| {
        let old = old.unwrap_or_default();
        let disables_binding = disables_binding.unwrap_or(old.disables_binding);
        Ok(CertificateConfig { disables_binding, inert: inert.apply(old.inert) })
    };
    request.api.auth_settings.write(&permit, audit, change).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

fn crl_input(fields: &Fields<'_>) -> Result<CrlInput, RequestError> {
    if fields.text("url")?.is_some_and(|url| !url.is_empty()) {
        return Err(invalid("url is not supported; download the CRL and write it as crl"));
    }
    Ok(CrlInput(required(fields.text("crl")?, "crl")?))
}

fn crl_response(crl: &Crl) -> Value {
    let serials: Map<_, _> = decimal_serials(crl).into_iter().map(|serial| (serial, json!({}))).collect();
    json!({ "cdp": null, "serials": serials })
}

fn input(fields: &Fields<'_>) -> Result<CertificateRoleInput, RequestError> {
    Ok(CertificateRoleInput {
        certificate_pem: fields.text("certificate")?,
        common_names: fields.strings("allowed_common_names")?,
        dns_names: fields.strings("allowed_dns_sans")?,
        email_addresses: fields.strings("allowed_email_sans")?,
        uris: fields.strings("allowed_uri_sans")?,
        organizational_units: fields.strings("allowed_organizational_units")?,
        display_name: fields.text("display_name")?,
        token: token_fields::read(fields)?,
        inert: inert::read(INERT, fields)?,
    })
}

pub(super) async fn log_in(
    (api, mounted, body): (&VaultApi, &MountedAuthMethod, &[u8]),
    certificates: &PresentedCertificates,
    origin: Origin<'_>,
    audit: &mut AuditContext,
) -> Result<Result<IssuedServiceToken, LoginError>, RequestError> {
    let role = Fields::parse(body)?.text("name")?.unwrap_or_default();
    Ok(api.logins.log_in_by_certificate(mounted, (&role, certificates), origin, audit).await)
}
