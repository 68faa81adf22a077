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
use crate::reply::HandlerResult;
use crate::route::Verb::{Delete, List, Read, Write};

#[derive(Serialize)]
struct RoleResponse {
    allowed_common_names: Vec<String>,
    allowed_dns_sans: Vec<String>,
    allowed_email_sans: Vec<String>,
    allowed_organizational_units: Vec<String>,
    allowed_uri_sans: Vec<String>,
    certificate: String,
    display_name: String,
    #[serde(flatten)]
    token: TokenFields,
}

impl RoleResponse {
    fn new(role: CertificateRole) -> RoleResponse {
        RoleResponse {
            allowed_common_names: role.common_names,
            allowed_dns_sans: role.dns_names,
            allowed_email_sans: role.email_addresses,
            allowed_organizational_units: role.organizational_units,
            allowed_uri_sans: role.uris,
            certificate: role.certificate_pem,
            display_name: role.display_name.map(|name| name.to_string()).unwrap_or_default(),
            token: TokenFields::new(&role.token),
        }
    }
}

pub(super) async fn manage(request: &ManagementRequest<'_>, audit: &mut AuditContext) -> HandlerResult {
    match (request.verb, request.target.rest().as_slice()) {
        (List, ["certs"]) => request.list::<CertificateRole>(),
        (Read, ["certs", name]) => request.read(request.name(name)?, RoleResponse::new),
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
