//! Reads and validates the configuration of a JWT auth method.

use hyperion_vault_auth::{AuthError, LoginOption, invalid, non_empty};
use hyperion_vault_core::auth::{InertFields, JwtConfig, JwtKeys};
use hyperion_vault_engine::WriteOnly;
use serde::Serialize;

use super::algorithm::{ALGORITHMS, Algorithm};
use super::keys::KeySet;
use super::stored::stored_inputs;
use crate::identity_provider::checked_url;

/// Maximum static public keys per auth method.
const PUBLIC_KEYS_MAX: usize = 32;

/// The source of the signature verification keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KeySource {
    /// Static public keys in PEM.
    Public(Vec<String>),
    Jwks {
        url: String,
        ca_pem: Option<String>,
    },
    /// Keys located through OpenID Connect Discovery.
    Discovery {
        url: String,
        ca_pem: Option<String>,
    },
}

stored_inputs! {
    /// A write replaces the whole configuration, except for an omitted `trust_unverified_emails`.
    #[derive(Serialize)]
    pub(super) struct ConfigFields for JwtConfig {
        bound_issuer: String as row.bound_issuer => labeled("Required issuer") keyed("issuer"),
        /// Single sign-on to the web UI uses this role.
        default_role: String as row.default_role => labeled("Default login role"),
        /// Only for single sign-on.
        oidc_client_id: String as row.client_id => labeled("Client ID") keyed("client_id"),
        #[serde(skip)]
        oidc_client_secret: WriteOnly => labeled("Client secret") keyed("client_secret"),
        /// Treats this issuer's addresses as verified. Safe only if people cannot choose their own. Needs an admin.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        trust_unverified_emails: bool as row.inert => labeled("Trust unverified addresses"),
        /// The issuer's URL. Set exactly one of this and the next two fields.
        oidc_discovery_url: String => api_only,
        /// The URL of a key set.
        jwks_url: String => api_only,
        /// Public keys in PEM.
        jwt_validation_pubkeys: Vec<String> => api_only,
        /// A private CA for `oidc_discovery_url`.
        oidc_discovery_ca_pem: String => api_only,
        /// A private CA for `jwks_url`.
        jwks_ca_pem: String => api_only,
        /// The accepted signature algorithms.
        jwt_supported_algs: Vec<String> as row.algorithms => api_only,
    }
}

impl ConfigFields {
    pub(super) fn of(config: &JwtConfig) -> ConfigFields {
        let fields = ConfigFields::load(config);
        let ca_pem = config.ca_pem.clone().unwrap_or_default();
        match config.keys.clone() {
            JwtKeys::Public(pems) => ConfigFields { jwt_validation_pubkeys: pems, ..fields },
            JwtKeys::Jwks(url) => ConfigFields { jwks_url: url, jwks_ca_pem: ca_pem, ..fields },
            JwtKeys::Discovery(url) => {
                ConfigFields { oidc_discovery_url: url, oidc_discovery_ca_pem: ca_pem, ..fields }
            }
        }
    }

    /// Requires exactly one source of verification keys.
    pub(super) fn key_source(&self) -> Result<KeySource, AuthError> {
        let text = |text: &String| non_empty(text.clone());
        match (self.jwt_validation_pubkeys.as_slice(), text(&self.jwks_url), text(&self.oidc_discovery_url)) {
            (keys @ [_, ..], None, None) => Ok(KeySource::Public(keys.to_vec())),
            ([], Some(url), None) => Ok(KeySource::Jwks { url, ca_pem: text(&self.jwks_ca_pem) }),
            ([], None, Some(url)) => {
                Ok(KeySource::Discovery { url, ca_pem: text(&self.oidc_discovery_ca_pem) })
            }
            _ => Err(AuthError::invalid(
                "exactly one of 'jwt_validation_pubkeys', 'jwks_url' or 'oidc_discovery_url' must be set",
            )),
        }
    }

    /// Validates the fields. The caller adds the client secret once it is encrypted.
    pub(super) fn into_config(
        self,
        keys: KeySource,
        inert: Option<InertFields>,
    ) -> Result<JwtConfig, AuthError> {
        let (keys, ca_pem) = match keys {
            KeySource::Public(pems) => (JwtKeys::Public(pems), None),
            KeySource::Jwks { url, ca_pem } => (JwtKeys::Jwks(checked_url("jwks_url", &url)?), ca_pem),
            KeySource::Discovery { url, ca_pem } => {
                (JwtKeys::Discovery(checked_url("oidc_discovery_url", &url)?), ca_pem)
            }
        };
        let mut config = JwtConfig {
            keys,
            ca_pem: ca_pem.filter(|pem| !pem.trim().is_empty()),
            inert,
            algorithms: Vec::new(),
            bound_issuer: None,
            default_role: None,
            client_id: None,
            client_secret: None,
        };
        let has_secret = !self.oidc_client_secret.is_empty();
        self.store(&mut config)?;
        if config.client_id.is_none() && has_secret {
            return Err(invalid("oidc_client_secret", "needs oidc_client_id"));
        }
        if config.client_id.is_some() && !matches!(config.keys, JwtKeys::Discovery(_)) {
            return Err(invalid("oidc_client_id", "needs oidc_discovery_url"));
        }
        algorithms(&config).map(|_| config)
    }
}

/// Trust in addresses outlasts a write by a client that does not know the field, and ends when the issuer changes.
pub(super) fn with_trust(
    mut config: JwtConfig,
    old: Option<&JwtConfig>,
    requested: Option<bool>,
) -> JwtConfig {
    let is_trusted = match old.filter(|old| old.trusts_unverified_emails()) {
        Some(old) => requested != Some(false) && issuer(old) == issuer(&config),
        None => requested == Some(true),
    };
    LoginOption::new(JwtConfig::TRUST_FIELD).set(&mut config.inert, &is_trusted);
    config
}

/// Tenants may share a URL. Static keys do not count, because an issuer rotates them.
fn issuer(config: &JwtConfig) -> (&str, &str) {
    let url = match &config.keys {
        JwtKeys::Discovery(url) | JwtKeys::Jwks(url) => url.trim_end_matches('/'),
        JwtKeys::Public(_) => "",
    };
    (url, config.bound_issuer.as_deref().map_or(url, |bound| bound.trim_end_matches('/')))
}

/// Returns the accepted algorithms, by default all.
pub(super) fn algorithms(config: &JwtConfig) -> Result<Vec<Algorithm>, AuthError> {
    if config.algorithms.is_empty() {
        return Ok(ALGORITHMS.to_vec());
    }
    let found: Option<Vec<_>> = config.algorithms.iter().map(|name| Algorithm::parse(name)).collect();
    found.ok_or_else(|| {
        let names = ALGORITHMS.map(|algorithm| algorithm.name).join(", ");
        invalid("jwt_supported_algs", format_args!("must contain only {names}"))
    })
}

pub(super) fn public_keys(config: &JwtConfig) -> Result<KeySet, AuthError> {
    let JwtKeys::Public(pems) = &config.keys else {
        return Err(AuthError::internal("the auth method has no static public keys"));
    };
    if pems.is_empty() || pems.len() > PUBLIC_KEYS_MAX {
        return Err(invalid(
            "jwt_validation_pubkeys",
            format_args!("must contain 1 to {PUBLIC_KEYS_MAX} keys"),
        ));
    }
    KeySet::from_pem(pems).ok_or_else(|| {
        invalid(
            "jwt_validation_pubkeys",
            "must be public keys or certificates in PEM (BEGIN PUBLIC KEY): RSA, P-256, P-384, P-521 or Ed25519",
        )
    })
}
