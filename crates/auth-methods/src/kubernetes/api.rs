//! Reads and writes Kubernetes roles and the configuration.

use hyperion_vault_auth::Verb::{Read, Write};
use hyperion_vault_auth::inert::{self, Kind};
use hyperion_vault_auth::{AuthError, Request, Response, invalid, merged, required};
use hyperion_vault_core::auth::KubernetesConfig;
use hyperion_vault_engine::FieldKind::Lines;
use hyperion_vault_engine::{Inputs, WriteOnly, inputs};
use serde::Serialize;
use serde_json::{Value, json};

use super::role::{self, RoleFields};
use crate::identity_provider::{JWT_BYTES_MAX, checked_url};

/// The API server validates a token's issuer and signature.
pub(super) const INERT_CONFIG: &inert::Table = &[
    ("disable_iss_validation", Kind::Flag(true)),
    ("issuer", Kind::Text),
    ("pem_keys", Kind::List),
    ("use_annotations_as_alias_metadata", Kind::Flag(false)),
];

inputs! {
    #[derive(Serialize)]
    pub(super) struct ConfigFields {
        /// In the vault's own cluster, https://kubernetes.default.svc.
        kubernetes_host: String => labeled("API server") keyed("host"),
        /// In PEM, for a private CA.
        kubernetes_ca_cert: String => labeled("CA certificate") shown_as(Lines) keyed("ca"),
        #[serde(skip)]
        token_reviewer_jwt: WriteOnly => labeled("Reviewer token") keyed("reviewer_token"),
        /// Prevents the use of the CA and token of the vault's own pod.
        disable_local_ca_jwt: bool => api_only,
    }
}

fn config_response(config: KubernetesConfig) -> Value {
    let declared = ConfigFields {
        kubernetes_host: config.host,
        kubernetes_ca_cert: config.ca_pem.unwrap_or_default(),
        disable_local_ca_jwt: config.no_local_ca,
        ..ConfigFields::default()
    };
    merged([
        json!(declared),
        json!({"token_reviewer_jwt_set": config.reviewer_jwt.is_some()}),
        inert::values(INERT_CONFIG, config.inert.as_ref()).into(),
    ])
}

pub(super) async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    match (request.route.verb, request.route.pattern) {
        (Read, "config") => request.read(config_response),
        (Write, "config") => write_config(request).await,
        (Read, "role/{}") => request.read(role::response),
        (Write, "role/{}") => write_role(request).await,
        _ => Err(AuthError::undeclared()),
    }
}

async fn write_role(request: &mut Request<'_>) -> Result<Response, AuthError> {
    if let Ok(role) = role::apply(request.host.setting(request.name)?, request.fields)
        && let Some(risk) = role::risk(&role)
    {
        request.target.warn(format!("this role {risk}"));
    }
    request.write_role::<RoleFields, _>(role::apply).await
}

/// Replaces the whole configuration, unless a form is saved.
async fn write_config(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let is_form = request.is_form;
    let new = ConfigFields::default().updated(request.fields)?;
    let address = required(Some(new.kubernetes_host), "kubernetes_host")?;
    let reviewer = Some(&new.token_reviewer_jwt).filter(|jwt| !jwt.trim().is_empty());
    if reviewer.is_some_and(|jwt| jwt.len() > JWT_BYTES_MAX) {
        return Err(invalid("token_reviewer_jwt", format_args!("must have at most {JWT_BYTES_MAX} bytes")));
    }
    let config = KubernetesConfig {
        host: checked_url("kubernetes_host", address.trim_end_matches('/'))?,
        no_local_ca: new.disable_local_ca_jwt,
        inert: inert::read(INERT_CONFIG, request.fields)?.apply(None),
        ca_pem: Some(new.kubernetes_ca_cert).filter(|pem| !pem.trim().is_empty()),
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
