//! The configuration form of a JWT, OIDC or Kubernetes auth method. Stored credentials are never shown.

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::logins::{JwtConfigInput, KeySource, KubernetesConfigInput};
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{
    AuthMethod, AuthName, InertChange, JwtConfig, JwtKeys, KubernetesConfig, MethodSetting, SettingName,
};
use hyperion_vault_core::policy::call;

use super::edits::Edits;
use crate::frontend::WebUi;
use crate::session::User;
use crate::view::{Input, InputKind};

const KEY_SOURCES: [(&str, &str); 3] = [
    ("discovery", "The issuer's URL (discovery)"),
    ("jwks", "The URL of a key set"),
    ("pem", "Public keys in PEM"),
];
const KEPT: &str = "Leave empty to keep the stored one.";
const PEM_START: &str = "-----BEGIN";

fn stored<S: MethodSetting>(ui: &WebUi, user: &User, path: &AuthName) -> Result<Option<S>, AppError> {
    ui.auth_settings.read(&user.principal.permit(call::ReadSetting(SettingName::for_mount(path.clone())))?)
}

/// Returns `None` if the method needs no configuration.
pub(super) fn inputs(
    ui: &WebUi,
    user: &User,
    path: &AuthName,
    method: AuthMethod,
) -> Result<Option<Vec<Input>>, AppError> {
    let ca = |pem: Option<&str>| {
        Input::new(InputKind::Lines, "ca", "CA certificate", pem.unwrap_or_default())
            .hint("In PEM, for a private CA.")
    };
    Ok(Some(match method {
        AuthMethod::Jwt => {
            let config = stored::<JwtConfig>(ui, user, path)?;
            let text = |get: fn(&JwtConfig) -> Option<&str>| config.as_ref().and_then(get);
            let (source, keys) = match config.as_ref().map(|config| &config.keys) {
                Some(JwtKeys::Public(pems)) => ("pem", pems.join("\n")),
                Some(JwtKeys::Jwks(url)) => ("jwks", url.clone()),
                Some(JwtKeys::Discovery(url)) => ("discovery", url.clone()),
                None => ("discovery", String::new()),
            };
            let default_role = text(|config| config.default_role.as_ref().map(AuthName::as_str));
            vec![
                Input::select("source", "Keys come from", &KEY_SOURCES, source),
                Input::new(InputKind::Lines, "keys", "URL or keys", &keys),
                ca(text(|config| config.ca_pem.as_deref())),
                Input::text(
                    "issuer",
                    "Required issuer",
                    text(|config| config.bound_issuer.as_deref()).unwrap_or_default(),
                ),
                Input::text("default_role", "Default login role", default_role.unwrap_or_default())
                    .hint("Single sign-on to the web UI uses this role."),
                Input::text(
                    "client_id",
                    "Client ID",
                    text(|config| config.client_id.as_deref()).unwrap_or_default(),
                )
                .hint("Only for single sign-on."),
                Input::password("client_secret", "Client secret").hint(KEPT),
            ]
        }
        AuthMethod::Kubernetes => {
            let config = stored::<KubernetesConfig>(ui, user, path)?;
            vec![
                Input::text("host", "API server", config.as_ref().map_or("", |config| &config.host))
                    .hint("In the vault's own cluster, https://kubernetes.default.svc."),
                ca(config.as_ref().and_then(|config| config.ca_pem.as_deref())),
                Input::password("reviewer_token", "Reviewer token").hint(KEPT),
            ]
        }
        _ => return Ok(None),
    }))
}

pub(super) async fn save(
    ui: &WebUi,
    user: &User,
    (path, method): (&AuthName, AuthMethod),
    edits: &Edits<'_>,
    audit: &mut AuditContext,
) -> Result<(), AppError> {
    let text = |key| Some(edits.value(key).to_owned()).filter(|text| !text.is_empty());
    if method == AuthMethod::Kubernetes {
        let old = stored::<KubernetesConfig>(ui, user, path)?;
        let input = KubernetesConfigInput {
            host: edits.value("host").to_owned(),
            ca_pem: text("ca"),
            reviewer_jwt: edits.secret("reviewer_token"),
            no_local_ca: old.as_ref().is_some_and(|old| old.no_local_ca),
            inert: InertChange::default(),
        };
        let permit = ui.auth_settings.permit_write(&user.principal, SettingName::for_mount(path.clone()))?;
        return ui.logins.edit_kubernetes_config(&permit, &input, old, audit).await;
    }
    let (old, keys) = (stored::<JwtConfig>(ui, user, path)?, edits.value("keys"));
    let input = JwtConfigInput {
        keys: match edits.value("source") {
            "pem" => KeySource::Public(
                keys.split(PEM_START).skip(1).map(|rest| [PEM_START, rest].concat()).collect(),
            ),
            "jwks" => KeySource::Jwks { url: keys.to_owned(), ca_pem: text("ca") },
            _ => KeySource::Discovery { url: keys.to_owned(), ca_pem: text("ca") },
        },
        algorithms: old.as_ref().map(|old| old.algorithms.clone()).unwrap_or_default(),
        bound_issuer: text("issuer"),
        default_role: text("default_role"),
        client_id: text("client_id"),
        client_secret: edits.secret("client_secret"),
        inert: InertChange::default(),
    };
    let permit = ui.auth_settings.permit_write(&user.principal, SettingName::for_mount(path.clone()))?;
    ui.logins.edit_jwt_config(&permit, &input, old, audit).await
}
