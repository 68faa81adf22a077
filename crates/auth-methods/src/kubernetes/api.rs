//! Reads and writes Kubernetes roles and the configuration.

use hyperion_vault_auth::Verb::{Read, Write};
use hyperion_vault_auth::inert::{self, Kind};
use hyperion_vault_auth::token_fields::{self, TokenFields};
use hyperion_vault_auth::{AuthError, Request, Response, invalid, required};
use hyperion_vault_core::auth::{KubernetesConfig, KubernetesRole};
use hyperion_vault_engine::fields::Fields;
use serde::Serialize;
use zeroize::Zeroizing;

use super::KubernetesRoleInput;
use crate::identity_provider::{JWT_BYTES_MAX, checked_url};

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
    bound_service_account_namespace_selector: String,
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
            bound_service_account_namespace_selector: role.namespace_selector.unwrap_or_default(),
            bound_service_account_namespaces: role.namespaces,
            token: TokenFields::new(&role.token),
            inert: inert::values(INERT_ROLE, role.inert.as_ref()),
        }
    }
}

pub(super) async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    match (request.route.verb, request.route.pattern) {
        (Read, "config") => request.read(ConfigResponse::new),
        (Write, "config") => write_config(request).await,
        (Read, "role/{}") => request.read(RoleResponse::new),
        (Write, "role/{}") => request.write(role_input).await,
        _ => Err(AuthError::undeclared()),
    }
}

/// Replaces the whole configuration, unless a form is saved.
async fn write_config(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let (fields, is_form) = (request.fields, request.is_form);
    let address = required(fields.text("kubernetes_host")?, "kubernetes_host")?;
    let reviewer = fields.text("token_reviewer_jwt")?.map(Zeroizing::new);
    let reviewer = reviewer.as_ref().filter(|jwt| !jwt.trim().is_empty());
    if reviewer.is_some_and(|jwt| jwt.len() > JWT_BYTES_MAX) {
        return Err(invalid("token_reviewer_jwt", format_args!("must have at most {JWT_BYTES_MAX} bytes")));
    }
    let config = KubernetesConfig {
        host: checked_url("kubernetes_host", address.trim_end_matches('/'))?,
        no_local_ca: fields.flag("disable_local_ca_jwt")?.unwrap_or_default(),
        inert: inert::read(INERT_CONFIG, fields)?.apply(None),
        ca_pem: fields.text("kubernetes_ca_cert")?.filter(|pem| !pem.trim().is_empty()),
        reviewer_jwt: reviewer.map(|jwt| request.host.seal_text(jwt.trim())).transpose()?,
    };
    let change = |old| match old {
        Some(old) if is_form => edited(old, config.clone()),
        _ => Ok(config.clone()),
    };
    request.change(change).await
}

/// Keeps what the form doesn't show. The stored reviewer token is never sent to another host.
fn edited(old: KubernetesConfig, config: KubernetesConfig) -> Result<KubernetesConfig, AuthError> {
    if config.reviewer_jwt.is_none() && old.reviewer_jwt.is_some() && config.host != old.host {
        return Err(invalid("the reviewer token", "must be entered again when the API server changes"));
    }
    Ok(KubernetesConfig {
        host: config.host,
        ca_pem: config.ca_pem,
        reviewer_jwt: config.reviewer_jwt.or(old.reviewer_jwt),
        ..old
    })
}

fn role_input(fields: &Fields<'_>) -> Result<KubernetesRoleInput, AuthError> {
    Ok(KubernetesRoleInput {
        service_accounts: fields.strings("bound_service_account_names")?,
        namespaces: fields.strings("bound_service_account_namespaces")?,
        namespace_selector: fields.text(super::SELECTOR_FIELD)?,
        audience: fields.text("audience")?,
        token: token_fields::read(fields)?,
        inert: inert::read(INERT_ROLE, fields)?,
    })
}
