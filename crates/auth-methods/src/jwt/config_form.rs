//! The configuration form, which shows the three sources of keys as one choice.

use hyperion_vault_auth::{AuthError, invalid};
use hyperion_vault_core::auth::{AuthName, JwtConfig, JwtKeys};
use hyperion_vault_engine::fields::Fields;
use serde_json::{Value, json};

use super::config::KeySource;

const PEM_START: &str = "-----BEGIN";

pub(super) fn values(config: JwtConfig) -> Value {
    let (source, keys) = match config.keys {
        JwtKeys::Public(pems) => ("pem", pems.join("\n")),
        JwtKeys::Jwks(url) => ("jwks", url),
        JwtKeys::Discovery(url) => ("discovery", url),
    };
    json!({
        "source": source,
        "keys": keys,
        "ca": config.ca_pem,
        "bound_issuer": config.bound_issuer,
        "default_role": config.default_role.as_ref().map(AuthName::as_str),
        "oidc_client_id": config.client_id,
    })
}

pub(super) fn key_source(fields: &Fields<'_>) -> Result<KeySource, AuthError> {
    let (keys, ca_pem) = (fields.text("keys")?.unwrap_or_default(), fields.text("ca")?);
    Ok(match fields.text("source")?.as_deref() {
        Some("pem") => {
            KeySource::Public(keys.split(PEM_START).skip(1).map(|rest| [PEM_START, rest].concat()).collect())
        }
        Some("jwks") => KeySource::Jwks { url: keys, ca_pem },
        _ => KeySource::Discovery { url: keys, ca_pem },
    })
}

/// Keeps what the form doesn't show. The stored secret is never sent to another issuer or for another client.
pub(super) fn edited(old: JwtConfig, mut config: JwtConfig) -> Result<JwtConfig, AuthError> {
    if config.client_secret.is_none() && config.client_id.is_some() && old.client_secret.is_some() {
        if (&config.keys, &config.client_id) != (&old.keys, &old.client_id) {
            return Err(invalid(
                "the client secret",
                "must be entered again when the issuer or client changes",
            ));
        }
        config.client_secret = old.client_secret;
    }
    Ok(JwtConfig { algorithms: old.algorithms, inert: old.inert, ..config })
}
