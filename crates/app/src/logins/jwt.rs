//! The JWT/OIDC auth method, for issuers that publish their keys, such as GitHub, GitLab, Kubernetes and SPIFFE.
//!
//! `keys.rs` verifies signatures, `claims.rs` validates claims, `issuer_keys.rs` caches published keys, and
//! `sign_on.rs` implements the browser flow.

mod algorithm;
mod claims;
mod discovery;
mod group;
mod id_token;
mod issuer_keys;
mod keys;
mod parameters;
mod redirect;
mod role;
mod sign_on;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AuthName, InertChange, JwtConfig, JwtKeys, JwtRole};
use hyperion_vault_core::policy::{Permit, call};
use hyperion_vault_core::state::Command;
use zeroize::Zeroizing;

pub use group::GroupInput;
pub(crate) use group::with_group_rights;
pub(super) use issuer_keys::IssuerKeys;
pub use role::JwtRoleInput;
pub use sign_on::{SignOn, SignOnCallback};

use super::issue::LoginIdentity;
use super::settings::{invalid, name};
use super::{LoginError, Logins, MountedAuthMethod, Origin, ProviderError};
use crate::error::AppError;
use crate::identity::LoginAlias;
use crate::quotas::meter;
use crate::service_tokens::IssuedServiceToken;
use algorithm::{ALGORITHMS, Algorithm};
use issuer_keys::Source;
use keys::{KeyError, KeySet};

/// Maximum JWT size. GitHub and GitLab tokens are about 2 KiB.
pub(super) const JWT_BYTES_MAX: usize = 16 * 1024;
/// Maximum static public keys per auth method.
const PUBLIC_KEYS_MAX: usize = 32;
const URL_BYTES_MAX: usize = 2_048;

/// The source of the signature verification keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySource {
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
pub struct JwtConfigInput {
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
    fn config(&self) -> Result<JwtConfig, AppError> {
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

/// Requires HTTPS except on loopback, so that a network attacker cannot substitute keys.
pub(super) fn checked_url(field: &str, url: &str) -> Result<String, AppError> {
    let is_loopback = ["http://localhost", "http://127.0.0.1", "http://[::1]"]
        .iter()
        .any(|own| url.strip_prefix(own).is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '/'])));
    let is_plain = url.bytes().all(|byte| byte.is_ascii_graphic()) && !url.contains(['@', '#']);
    if (url.starts_with("https://") || is_loopback) && is_plain && url.len() <= URL_BYTES_MAX {
        return Ok(url.to_owned());
    }
    Err(invalid(field, "must be a URL that begins with https://"))
}

/// Returns the accepted algorithms, by default all.
fn algorithms(config: &JwtConfig) -> Result<Vec<Algorithm>, AppError> {
    if config.algorithms.is_empty() {
        return Ok(ALGORITHMS.to_vec());
    }
    let found: Option<Vec<_>> = config.algorithms.iter().map(|name| Algorithm::parse(name)).collect();
    found.ok_or_else(|| {
        let names = ALGORITHMS.map(|algorithm| algorithm.name).join(", ");
        invalid("jwt_supported_algs", format_args!("must contain only {names}"))
    })
}

impl Logins {
    /// Stores the configuration. Fetches the issuer's keys first, so that a wrong URL fails now rather than at login.
    pub async fn write_jwt_config(
        &self,
        permit: &Permit<call::WriteSetting<JwtConfig>>,
        input: &JwtConfigInput,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        self.edit_jwt_config(permit, input, None, audit).await
    }

    /// Like [`Logins::write_jwt_config`], but keeps the inert fields of `old`, and its client secret unless the input
    /// has one.
    ///
    /// # Errors
    /// [`AppError::Invalid`] if the kept secret would be sent to another issuer or for another client.
    pub async fn edit_jwt_config(
        &self,
        permit: &Permit<call::WriteSetting<JwtConfig>>,
        input: &JwtConfigInput,
        old: Option<JwtConfig>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let secret = input.client_secret.as_ref();
        let secret = secret.map(|secret| self.seal_text(permit.target().mount(), secret)).transpose()?;
        let mut config = JwtConfig { client_secret: secret, ..input.config()? };
        if let Some(old) = old {
            config.inert = old.inert;
            if config.client_secret.is_none() && config.client_id.is_some() && old.client_secret.is_some() {
                if (&config.keys, &config.client_id) != (&old.keys, &old.client_id) {
                    return Err(invalid(
                        "the client secret",
                        "must be entered again when the issuer or client changes",
                    ));
                }
                config.client_secret = old.client_secret;
            }
        }
        match Source::of(&config) {
            None => drop(public_keys(&config)?),
            Some(source) => {
                let fetched = self.issuer_keys.force_refresh(&source).await;
                fetched.map_err(|error| {
                    AppError::Invalid(format!("failed to fetch the issuer's keys: {error}"))
                })?;
            }
        }
        self.settings.write(permit, audit, |_| Ok(config.clone())).await
    }

    /// Exchanges a JWT for a token. An empty role selects the default role.
    pub async fn log_in_by_jwt(
        &self,
        mounted: &MountedAuthMethod,
        (role, jwt): (&str, &str),
        origin: Origin<'_>,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        let config: JwtConfig = self.config(mounted)?;
        let (role_name, role) = self.jwt_role(mounted, &config, role, false)?;
        meter::charge_login(origin.path, &role_name)?;
        let issued = match self.verify_jwt(&config, &role, jwt).await {
            Ok(subject) => self.issue_to_subject(mounted, (&role_name, role), subject, origin, audit).await,
            Err(error) => Err(error),
        };
        issued.inspect_err(|error| self.refused(mounted, Some(&role_name), error, audit))
    }

    async fn issue_to_subject(
        &self,
        mounted: &MountedAuthMethod,
        (role_name, role): (&AuthName, JwtRole),
        subject: claims::Subject,
        origin: Origin<'_>,
        audit: &mut AuditContext,
    ) -> Result<IssuedServiceToken, LoginError> {
        let claims::Subject { name, mut metadata, groups } = subject;
        metadata.push(("role".to_owned(), role_name.to_string()));
        let alias = LoginAlias {
            name: &name,
            groups: &groups,
            has_metadata: true,
            is_person: role.is_interactive,
            certificate_role: None,
        };
        let (settings, groups) = self.with_groups(mounted, role.token, &groups)?;
        let display_name = format!("{}-{name}", mounted.name());
        let identity = LoginIdentity {
            subject: &name,
            display_name,
            metadata,
            settings: &settings,
            groups: Some(groups),
            alias,
        };
        self.issue(mounted, origin, identity, audit, Command::IssueServiceToken).await
    }

    /// Looks up an OIDC role if `is_interactive`, otherwise a JWT role. The types are not interchangeable.
    fn jwt_role(
        &self,
        mounted: &MountedAuthMethod,
        config: &JwtConfig,
        role: &str,
        is_interactive: bool,
    ) -> Result<(AuthName, JwtRole), LoginError> {
        let named = AuthName::parse(role).ok().filter(|name| !name.as_str().is_empty());
        let name = if role.is_empty() { config.default_role.clone() } else { named };
        let name = name.ok_or(LoginError::UnknownRole("role is missing, or could not be found"))?;
        let role: Option<JwtRole> = self.setting(mounted, &name)?;
        let role = role.filter(|role| role.is_interactive == is_interactive);
        Ok((name, role.ok_or(LoginError::UnknownRole("role could not be found"))?))
    }

    async fn verify_jwt(
        &self,
        config: &JwtConfig,
        role: &JwtRole,
        jwt: &str,
    ) -> Result<claims::Subject, LoginError> {
        let (claims, issuer) = self.verified_claims(config, jwt).await?;
        self.validate_claims(config, role, issuer.as_deref(), &claims)
    }

    /// Verifies the signature. Returns the claims and, if discovery is used, the issuer.
    async fn verified_claims(
        &self,
        config: &JwtConfig,
        jwt: &str,
    ) -> Result<(claims::Claims, Option<String>), LoginError> {
        let allowed = algorithms(config)?;
        let presented = keys::UnverifiedJwt::parse(jwt, &allowed).map_err(invalid_token)?;
        let Some(source) = Source::of(config) else {
            return Ok((public_keys(config)?.verify(&presented).map_err(invalid_token)?, None));
        };
        self.issuer_keys.verify(&source, &presented).await.map_err(|error| match error {
            issuer_keys::VerifyError::Key(error) => invalid_token(error),
            issuer_keys::VerifyError::Provider(error) => keys_unavailable(error),
        })
    }

    fn validate_claims(
        &self,
        config: &JwtConfig,
        role: &JwtRole,
        issuer: Option<&str>,
        claims: &claims::Claims,
    ) -> Result<claims::Subject, LoginError> {
        let now = self.replica.now(&self.replica.view())?;
        // With discovery, `iss` must match the discovered issuer unless another is configured.
        let issuer = config.bound_issuer.as_deref().or(issuer);
        claims::validate(role, issuer, claims, now)
            .map_err(|refusal| LoginError::not_admitted(refusal.detail(), refusal.to_string()))
    }
}

fn public_keys(config: &JwtConfig) -> Result<KeySet, AppError> {
    let JwtKeys::Public(pems) = &config.keys else {
        return Err(AppError::internal("the auth method has no static public keys"));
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

fn invalid_token(error: KeyError) -> LoginError {
    LoginError::not_admitted("JWT verification failed", error.to_string())
}

fn keys_unavailable(error: ProviderError) -> LoginError {
    AppError::unavailable("failed to fetch the issuer's keys", error).into()
}
