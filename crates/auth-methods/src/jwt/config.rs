//! Validates the configuration of a JWT auth method.

use hyperion_vault_auth::{AuthError, invalid, name};
use hyperion_vault_core::auth::{InertChange, JwtConfig, JwtKeys};
use zeroize::Zeroizing;

use super::algorithm::{ALGORITHMS, Algorithm};
use super::keys::KeySet;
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

/// The complete configuration of a JWT auth method. Replaces the previous one.
pub(crate) struct JwtConfigInput {
    pub keys: KeySource,
    pub algorithms: Vec<String>,
    pub bound_issuer: Option<String>,
    pub default_role: Option<String>,
    /// The OAuth client ID for browser sign-in.
    pub client_id: Option<String>,
    pub client_secret: Option<Zeroizing<String>>,
    pub inert: InertChange,
}

impl JwtConfigInput {
    /// Validates the input. The client secret is omitted because the caller encrypts it.
    pub(super) fn config(&self) -> Result<JwtConfig, AuthError> {
        let (keys, ca_pem) = match &self.keys {
            KeySource::Public(pems) => (JwtKeys::Public(pems.clone()), None),
            KeySource::Jwks { url, ca_pem } => (JwtKeys::Jwks(checked_url("jwks_url", url)?), ca_pem.clone()),
            KeySource::Discovery { url, ca_pem } => {
                (JwtKeys::Discovery(checked_url("oidc_discovery_url", url)?), ca_pem.clone())
            }
        };
        let config = JwtConfig {
            keys,
            algorithms: self.algorithms.clone(),
            ca_pem: ca_pem.filter(|pem| !pem.trim().is_empty()),
            bound_issuer: self.bound_issuer.clone().filter(|issuer| !issuer.is_empty()),
            default_role: match self.default_role.as_deref() {
                None | Some("") => None,
                Some(role) => Some(name("default_role", role)?),
            },
            client_id: self.client_id.clone().filter(|id| !id.is_empty()),
            client_secret: None,
            inert: self.inert.apply(None),
        };
        if config.client_id.is_none() && self.client_secret.is_some() {
            return Err(invalid("oidc_client_secret", "needs oidc_client_id"));
        }
        if config.client_id.is_some() && !matches!(config.keys, JwtKeys::Discovery(_)) {
            return Err(invalid("oidc_client_id", "needs oidc_discovery_url"));
        }
        algorithms(&config).map(|_| config)
    }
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
