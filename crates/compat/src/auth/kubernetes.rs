//! Handlers for the Kubernetes auth method.

use hyperion_vault_app::logins::{
    KubernetesConfigInput, KubernetesRoleInput, LoginError, MountedAuthMethod, Origin,
};
use hyperion_vault_app::service_tokens::IssuedServiceToken;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{KubernetesConfig, KubernetesRole};
use hyperion_vault_pipeline::RequestError;
use serde::Serialize;
use zeroize::Zeroizing;

use super::token_fields::{self, TokenFields};
use super::{ManagementRequest, required, unsupported};
use crate::VaultApi;
use crate::fields::Fields;
use crate::inert::{self, Kind};
use crate::reply::{HandlerResult, Reply};
use crate::route::Verb::{Delete, List, Read, Write};

/// The API server validates a token's issuer and signature.
const INERT_CONFIG: &inert::Table = &[
    ("disable_iss_validation", Kind::Flag(true)),
    ("issuer", Kind::Text),
    ("pem_keys", Kind::List),
    ("use_annotations_as_alias_metadata", Kind::Flag(false)),
];
/// Stored like an inert field, although a login reads it to name the entity alias.
const INERT_ROLE: &inert::Table =
    &[("alias_name_source", Kind::Choice(&["serviceaccount_uid", "serviceaccount_name"]))];

/// Omits the token reviewer JWT, which is a secret.
#[derive(Serialize)]
struct ConfigResponse {
    disable_local_ca_jwt: bool,
    kubernetes_ca_cert: String,
    kubernetes_host: String,
    token_reviewer_jwt_set: bool,
    #[serde(flatten)]
    inert: inert::Values,
}

#[derive(Serialize)]
struct RoleResponse {
    audience: String,
    bound_service_account_names: Vec<String>,
    bound_service_account_namespaces: Vec<String>,
    #[serde(flatten)]
    token: TokenFields,
    #[serde(flatten)]
    inert: inert::Values,
}

impl ConfigResponse {
    fn new(config: KubernetesConfig) -> ConfigResponse {
        ConfigResponse {
            disable_local_ca_jwt: config.no_local_ca,
            kubernetes_ca_cert: config.ca_pem.unwrap_or_default(),
            kubernetes_host: config.host,
            token_reviewer_jwt_set: config.reviewer_jwt.is_some(),
            inert: inert::values(INERT_CONFIG, config.inert.as_ref()),
        }
    }
}

impl RoleResponse {
    fn new(role: KubernetesRole) -> RoleResponse {
        RoleResponse {
            audience: role.audience.unwrap_or_default(),
            bound_service_account_names: role.service_accounts,
            bound_service_account_namespaces: role.namespaces,
            token: TokenFields::new(&role.token),
            inert: inert::values(INERT_ROLE, role.inert.as_ref()),
        }
    }
}

pub(super) async fn manage(request: &ManagementRequest<'_>, audit: &mut AuditContext) -> HandlerResult {
    match (request.verb, request.target.rest().as_slice()) {
        (Read, ["config"]) => request.read(request.mount_setting(), ConfigResponse::new),
        (Write, ["config"]) => write_config(request, audit).await,
        (List, ["role"]) => request.list::<KubernetesRole>(),
        (Read, ["role", name]) => request.read(request.name(name)?, RoleResponse::new),
        (Write, ["role", name]) => request.write(name, role_input, audit).await,
        (Delete, ["role", name]) => request.delete::<KubernetesRole>(name, audit).await,
        _ => Ok(unsupported()),
    }
}

async fn write_config(request: &ManagementRequest<'_>, audit: &mut AuditContext) -> HandlerResult {
    let permit = request.permit_write(request.mount_setting())?;
    let (input, warnings) = (config_input(request.fields)?, request.warnings(audit)?);
    request.api.logins.write_kubernetes_config(&permit, &input, audit).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

fn config_input(fields: &Fields<'_>) -> Result<KubernetesConfigInput, RequestError> {
    Ok(KubernetesConfigInput {
        host: required(fields.text("kubernetes_host")?, "kubernetes_host")?,
        ca_pem: fields.text("kubernetes_ca_cert")?,
        reviewer_jwt: fields.text("token_reviewer_jwt")?.map(Zeroizing::new),
        no_local_ca: fields.flag("disable_local_ca_jwt")?.unwrap_or_default(),
        inert: inert::read(INERT_CONFIG, fields)?,
    })
}

fn role_input(fields: &Fields<'_>) -> Result<KubernetesRoleInput, RequestError> {
    Ok(KubernetesRoleInput {
        service_accounts: fields.strings("bound_service_account_names")?,
        namespaces: fields.strings("bound_service_account_namespaces")?,
        audience: fields.text("audience")?,
        token: token_fields::read(fields)?,
        inert: inert::read(INERT_ROLE, fields)?,
    })
}

pub(super) async fn log_in(
    (api, mounted, body): (&VaultApi, &MountedAuthMethod, &[u8]),
    origin: Origin<'_>,
    audit: &mut AuditContext,
) -> Result<Result<IssuedServiceToken, LoginError>, RequestError> {
    let (role, jwt) = {
        let fields = Fields::parse(body)?;
        let jwt = Zeroizing::new(required(fields.text("jwt")?, "jwt")?);
        (required(fields.text("role")?, "role")?, jwt)
    };
    Ok(api.logins.log_in_by_kubernetes(mounted, (&role, &jwt), origin, audit).await)
}
