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
use crate::reply::{HandlerResult, Reply};
use crate::route::Verb::{Delete, List, Read, Write};

/// Omits the token reviewer JWT, which is a secret.
#[derive(Serialize)]
struct ConfigResponse {
    disable_iss_validation: bool,
    disable_local_ca_jwt: bool,
    issuer: &'static str,
    kubernetes_ca_cert: String,
    kubernetes_host: String,
    pem_keys: [String; 0],
    token_reviewer_jwt_set: bool,
}

#[derive(Serialize)]
struct RoleResponse {
    audience: String,
    bound_service_account_names: Vec<String>,
    bound_service_account_namespaces: Vec<String>,
    #[serde(flatten)]
    token: TokenFields,
}

impl ConfigResponse {
    fn new(config: KubernetesConfig) -> ConfigResponse {
        ConfigResponse {
            disable_iss_validation: true,
            disable_local_ca_jwt: config.no_local_ca,
            issuer: "",
            kubernetes_ca_cert: config.ca_pem.unwrap_or_default(),
            kubernetes_host: config.host,
            pem_keys: [],
            token_reviewer_jwt_set: config.reviewer_jwt.is_some(),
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
    // Many clients send this flag. It has no effect, because the API server validates the issuer.
    fields.flag("disable_iss_validation")?;
    Ok(KubernetesConfigInput {
        host: required(fields.text("kubernetes_host")?, "kubernetes_host")?,
        ca_pem: fields.text("kubernetes_ca_cert")?,
        reviewer_jwt: fields.text("token_reviewer_jwt")?.map(Zeroizing::new),
        no_local_ca: fields.flag("disable_local_ca_jwt")?.unwrap_or_default(),
    })
}

fn role_input(fields: &Fields<'_>) -> Result<KubernetesRoleInput, RequestError> {
    Ok(KubernetesRoleInput {
        service_accounts: fields.strings("bound_service_account_names")?,
        namespaces: fields.strings("bound_service_account_namespaces")?,
        audience: fields.text("audience")?,
        token: token_fields::read(fields)?,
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
