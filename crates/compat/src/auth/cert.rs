//! Handlers for the TLS certificate auth method.

use hyperion_vault_app::logins::{
    CertificateRoleInput, LoginError, MountedAuthMethod, Origin, PresentedCertificates,
};
use hyperion_vault_app::service_tokens::IssuedServiceToken;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::CertificateRole;
use hyperion_vault_pipeline::RequestError;
use serde::Serialize;

use super::token_fields::{self, TokenFields};
use super::{ManagementRequest, unsupported};
use crate::VaultApi;
use crate::fields::Fields;
use crate::inert::{self, Kind};
use crate::reply::HandlerResult;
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
        _ => Ok(unsupported()),
    }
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
