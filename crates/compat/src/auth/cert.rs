//! `auth/cert/…`.

use hyperion_vault_app::logins::{CertificateRoleInput, LoginError, Mounted, Origin, PresentedCertificates};
use hyperion_vault_app::service_tokens::MadeToken;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::CertificateRole;
use hyperion_vault_pipeline::RequestError;
use serde::Serialize;

use super::token_fields::{self, TokenFields};
use super::{Management, unsupported};
use crate::VaultApi;
use crate::fields::Fields;
use crate::reply::Replied;
use crate::route::Verb::{Delete, List, Read, Write};

#[derive(Serialize)]
struct Shown {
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

impl Shown {
    fn of(role: CertificateRole) -> Shown {
        Shown {
            allowed_common_names: role.common_names,
            allowed_dns_sans: role.dns_names,
            allowed_email_sans: role.email_addresses,
            allowed_organizational_units: role.organizational_units,
            allowed_uri_sans: role.uris,
            certificate: role.certificate_pem,
            display_name: role.display_name.map(|name| name.to_string()).unwrap_or_default(),
            token: TokenFields::of(&role.token),
        }
    }
}

pub(super) async fn manage(request: &Management<'_>, audit: &mut AuditContext) -> Replied {
    match (request.verb, request.subject.rest().as_slice()) {
        (List, ["certs"]) => request.list::<CertificateRole>(),
        (Read, ["certs", name]) => request.read(request.name(name)?, Shown::of),
        (Write, ["certs", name]) => request.write(name, input, audit).await,
        (Delete, ["certs", name]) => request.delete::<CertificateRole>(name, audit).await,
        _ => Ok(unsupported()),
    }
}

fn input(fields: &Fields<'_>) -> Result<CertificateRoleInput, RequestError> {
    Ok(CertificateRoleInput {
        certificate_pem: fields.text("certificate")?,
        common_names: fields.texts("allowed_common_names")?,
        dns_names: fields.texts("allowed_dns_sans")?,
        email_addresses: fields.texts("allowed_email_sans")?,
        uris: fields.texts("allowed_uri_sans")?,
        organizational_units: fields.texts("allowed_organizational_units")?,
        display_name: fields.text("display_name")?,
        token: token_fields::read(fields)?,
    })
}

pub(super) async fn log_in(
    (api, mounted, body): (&VaultApi, &Mounted, &[u8]),
    shown: &PresentedCertificates,
    origin: Origin<'_>,
    audit: &mut AuditContext,
) -> Result<Result<MadeToken, LoginError>, RequestError> {
    let role = Fields::parse(body)?.text("name")?.unwrap_or_default();
    Ok(api.logins.log_in_by_certificate(mounted, (&role, shown), origin, audit).await)
}
