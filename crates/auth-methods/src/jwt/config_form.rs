//! The configuration form, which shows the three sources of keys as one choice.

use hyperion_vault_auth::{AuthError, invalid, merged, non_empty};
use hyperion_vault_core::auth::{JwtConfig, JwtKeys};
use hyperion_vault_engine::FieldKind::{Choice, Lines};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{Inputs, inputs};
use serde::Serialize;
use serde_json::{Value, json};

use super::config::{ConfigFields, KeySource};

const PEM_START: &str = "-----BEGIN";

inputs! {
    /// Only the form has these. They replace the fields with which the API selects the keys.
    #[derive(Serialize)]
    pub(super) struct KeyFields {
        source: String => labeled("Keys come from") shown_as(Choice(&["discovery", "jwks", "pem"]))
            choice_labels(&["The issuer's URL (discovery)", "The URL of a key set", "Public keys in PEM"]),
        keys: String => labeled("URL or keys") shown_as(Lines),
        /// In PEM, for a private CA.
        ca: String => labeled("CA certificate") shown_as(Lines),
    }
}

pub(super) fn values(config: JwtConfig) -> Value {
    let declared = ConfigFields::of(&config);
    let (source, keys) = match config.keys {
        JwtKeys::Public(pems) => ("pem", pems.join("\n")),
        JwtKeys::Jwks(url) => ("jwks", url),
        JwtKeys::Discovery(url) => ("discovery", url),
    };
    let keys = KeyFields { source: source.to_owned(), keys, ca: config.ca_pem.unwrap_or_default() };
    merged([json!(declared), json!(keys)])
}

pub(super) fn key_source(fields: &Fields<'_>) -> Result<KeySource, AuthError> {
    let KeyFields { source, keys, ca } = KeyFields::default().updated(fields)?;
    Ok(match source.as_str() {
        "pem" => {
            KeySource::Public(keys.split(PEM_START).skip(1).map(|rest| [PEM_START, rest].concat()).collect())
        }
        "jwks" => KeySource::Jwks { url: keys, ca_pem: non_empty(ca) },
        _ => KeySource::Discovery { url: keys, ca_pem: non_empty(ca) },
    })
}

/// The stored secret is never sent to another issuer or for another client.
pub(super) fn keep_secret(old: JwtConfig, mut config: JwtConfig) -> Result<JwtConfig, AuthError> {
    if config.client_secret.is_none() && config.client_id.is_some() && old.client_secret.is_some() {
        if (&config.keys, &config.client_id) != (&old.keys, &old.client_id) {
            return Err(invalid(
                "the client secret",
                "must be entered again when the issuer or client changes",
            ));
        }
        config.client_secret = old.client_secret;
    }
    Ok(config)
}
