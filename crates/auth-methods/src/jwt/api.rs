//! Reads and writes JWT roles and the configuration.

use std::collections::BTreeMap;

use hyperion_vault_auth::Verb::{Read, Write};
use hyperion_vault_auth::inert::{self, Kind};
use hyperion_vault_auth::token_fields::{self, TokenFields};
use hyperion_vault_auth::{AuthError, Request, Response};
use hyperion_vault_core::auth::{JwtConfig, JwtKeys, JwtRole};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::fields::Fields;
use serde::Serialize;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::config::{JwtConfigInput, KeySource, public_keys};
use super::config_form;
use super::issuer_keys::{IssuerKeys, Source};
use super::role::{GROUPS_REQUIRED, JwtRoleInput};

const INERT_CONFIG: &inert::Table = &[
    ("namespace_in_state", Kind::Flag(true)),
    ("oidc_response_mode", Kind::Choice(&["", "query", "form_post"])),
    ("oidc_response_types", Kind::List),
];
const PROVIDER_CONFIG: &str = "provider_config";
/// The key of `provider_config` that can hold a credential. Vault doesn't return it either.
const PROVIDER_CREDENTIAL: &str = "gsuite_service_account";
const PROVIDER_WARNING: &str =
    "provider_config has no effect: groups come only from the token and the userinfo endpoint";
const BOUND_CLAIMS: &str = "bound_claims";
/// Longer `bound_claims` are not stored a second time, and read back as lists of strings.
const WRITTEN_CLAIMS_BYTES_MAX: usize = 4_096;
/// Vault uses the two leeways only to derive a missing `exp` or `nbf` claim.
const INERT_ROLE: &inert::Table = &[
    ("expiration_leeway", Kind::Leeway),
    ("not_before_leeway", Kind::Leeway),
    ("user_claim_json_pointer", Kind::Flag(false)),
    ("verbose_oidc_logging", Kind::Flag(false)),
];

#[derive(Default, Serialize)]
struct ConfigResponse {
    bound_issuer: String,
    default_role: String,
    jwks_ca_pem: String,
    jwks_url: String,
    jwt_supported_algs: Vec<String>,
    jwt_validation_pubkeys: Vec<String>,
    oidc_client_id: String,
    oidc_discovery_ca_pem: String,
    oidc_discovery_url: String,
    #[serde(flatten)]
    inert: inert::Values,
}

impl ConfigResponse {
    fn new(config: JwtConfig) -> ConfigResponse {
        let ca_pem = config.ca_pem.unwrap_or_default();
        let keys = match config.keys {
            JwtKeys::Public(jwt_validation_pubkeys) => {
                ConfigResponse { jwt_validation_pubkeys, ..ConfigResponse::default() }
            }
            JwtKeys::Jwks(jwks_url) => {
                ConfigResponse { jwks_url, jwks_ca_pem: ca_pem, ..ConfigResponse::default() }
            }
            JwtKeys::Discovery(oidc_discovery_url) => ConfigResponse {
                oidc_discovery_url,
                oidc_discovery_ca_pem: ca_pem,
                ..ConfigResponse::default()
            },
        };
        let mut inert = inert::values(INERT_CONFIG, config.inert.as_ref());
        inert.extend(inert::stored_values(&[(PROVIDER_CONFIG, Kind::Map)], config.inert.as_ref()));
        ConfigResponse {
            bound_issuer: config.bound_issuer.unwrap_or_default(),
            default_role: config.default_role.map(|role| role.to_string()).unwrap_or_default(),
            jwt_supported_algs: config.algorithms,
            oidc_client_id: config.client_id.unwrap_or_default(),
            inert,
            ..keys
        }
    }
}

#[derive(Serialize)]
struct RoleResponse {
    #[serde(skip_serializing_if = "Option::is_none")]
    allowed_redirect_uris: Option<Vec<String>>,
    bound_audiences: Vec<String>,
    bound_claims: Option<Value>,
    bound_claims_type: &'static str,
    bound_subject: String,
    claim_mappings: Option<BTreeMap<String, String>>,
    clock_skew_leeway: i64,
    groups_claim: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    groups_claim_required: Option<bool>,
    /// Always 0: a maximum authentication age is rejected.
    max_age: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    oidc_scopes: Option<Vec<String>>,
    role_type: &'static str,
    user_claim: String,
    #[serde(flatten)]
    token: TokenFields,
    #[serde(flatten)]
    inert: inert::Values,
}

impl RoleResponse {
    fn new(role: JwtRole) -> RoleResponse {
        // Another frontend may have changed the claims since they were written.
        let is_current = |text: &&str| {
            Fields::parse(text.as_bytes())
                .is_ok_and(|claims| bound_claims(&claims).is_ok_and(|claims| claims == role.bound_claims))
        };
        let written =
            role.token.inert.as_ref().and_then(|stored| stored.get(BOUND_CLAIMS)).filter(is_current);
        let claims = written
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_else(|| json!(role.bound_claims));
        RoleResponse {
            allowed_redirect_uris: role.allowed_redirect_uris,
            oidc_scopes: role.scopes,
            bound_audiences: role.bound_audiences,
            bound_claims: (!role.bound_claims.is_empty()).then_some(claims),
            bound_claims_type: if role.bound_claims_are_globs { "glob" } else { "string" },
            bound_subject: role.bound_subject.unwrap_or_default(),
            claim_mappings: Some(role.claim_mappings).filter(|claims| !claims.is_empty()),
            groups_claim: role.groups_claim.unwrap_or_default(),
            groups_claim_required: role
                .token
                .inert
                .as_ref()
                .and_then(|stored| stored.get(GROUPS_REQUIRED)?.parse().ok()),
            role_type: if role.is_interactive { "oidc" } else { "jwt" },
            user_claim: role.user_claim,
            clock_skew_leeway: match role.clock_skew.map(Seconds::get) {
                None => 0,
                Some(0) => -1,
                Some(seconds) => i64::try_from(seconds).unwrap_or(i64::MAX),
            },
            max_age: 0,
            token: TokenFields::new(&role.token),
            inert: inert::values(INERT_ROLE, role.inert.as_ref()),
        }
    }
}

pub(super) async fn manage(
    issuer_keys: &IssuerKeys,
    request: &mut Request<'_>,
) -> Result<Response, AuthError> {
    match (request.route.verb, request.route.pattern) {
        (Read, "config") if request.is_form => request.read(config_form::values),
        (Read, "config") => request.read(ConfigResponse::new),
        (Write, "config") => write_config(issuer_keys, request).await,
        (Read, "role/{}") => request.read(RoleResponse::new),
        (Write, "role/{}") => request.write(role_input).await,
        _ => Err(AuthError::undeclared()),
    }
}

/// Fetches the issuer's keys first, so that a wrong URL fails now rather than at login.
async fn write_config(issuer_keys: &IssuerKeys, request: &mut Request<'_>) -> Result<Response, AuthError> {
    let fields = request.fields;
    let keys = if request.is_form { config_form::key_source(fields)? } else { key_source(fields)? };
    let (mut input, provider) = (config_input(fields, keys)?, provider_config(fields)?);
    request.target.check_fields()?;
    if provider.is_some() {
        request.target.warn(PROVIDER_WARNING.to_owned());
    }
    input.inert.0.push((PROVIDER_CONFIG, provider));
    let client_secret =
        input.client_secret.as_ref().map(|secret| request.host.seal_text(secret)).transpose()?;
    let mut config = JwtConfig { client_secret, ..input.config()? };
    if request.is_form
        && let Some(old) = request.stored()?
    {
        config = config_form::edited(old, config)?;
    }
    match Source::of(&config) {
        None => drop(public_keys(&config)?),
        Some(source) => {
            let fetched = issuer_keys.force_refresh(&source).await;
            fetched
                .map_err(|error| AuthError::Invalid(format!("failed to fetch the issuer's keys: {error}")))?;
        }
    }
    request.change(|_| Ok(config.clone())).await
}

/// Returns the JSON text to store, or `None` if it would be empty.
fn provider_config(fields: &Fields<'_>) -> Result<Option<String>, AuthError> {
    let Some(config) = fields.object(PROVIDER_CONFIG)? else { return Ok(None) };
    let kept: BTreeMap<_, _> = config.iter().filter(|(key, _)| *key != PROVIDER_CREDENTIAL).collect();
    Ok(serde_json::to_string(&kept).ok().filter(|_| !kept.is_empty()))
}

/// Requires exactly one source of verification keys.
fn key_source(fields: &Fields<'_>) -> Result<KeySource, AuthError> {
    let text = |name| Ok::<_, AuthError>(fields.text(name)?.filter(|text| !text.is_empty()));
    let public = fields.strings("jwt_validation_pubkeys")?.filter(|keys| !keys.is_empty());
    let (jwks, discovery) = (text("jwks_url")?, text("oidc_discovery_url")?);
    let (jwks_ca_pem, discovery_ca_pem) = (text("jwks_ca_pem")?, text("oidc_discovery_ca_pem")?);
    Ok(match (public, jwks, discovery) {
        (Some(keys), None, None) => KeySource::Public(keys),
        (None, Some(url), None) => KeySource::Jwks { url, ca_pem: jwks_ca_pem },
        (None, None, Some(url)) => KeySource::Discovery { url, ca_pem: discovery_ca_pem },
        _ => {
            let message =
                "exactly one of 'jwt_validation_pubkeys', 'jwks_url' or 'oidc_discovery_url' must be set";
            return Err(AuthError::invalid(message));
        }
    })
}

fn config_input(fields: &Fields<'_>, keys: KeySource) -> Result<JwtConfigInput, AuthError> {
    let text = |name| Ok::<_, AuthError>(fields.text(name)?.filter(|text| !text.is_empty()));
    Ok(JwtConfigInput {
        keys,
        algorithms: fields.strings("jwt_supported_algs")?.unwrap_or_default(),
        bound_issuer: text("bound_issuer")?,
        default_role: text("default_role")?,
        client_id: text("oidc_client_id")?,
        client_secret: text("oidc_client_secret")?.map(Zeroizing::new),
        inert: inert::read(INERT_CONFIG, fields)?,
    })
}

fn role_input(fields: &Fields<'_>) -> Result<JwtRoleInput, AuthError> {
    let bound = fields.object(BOUND_CLAIMS)?.map(|claims| bound_claims(&claims)).transpose()?;
    let mut token = token_fields::read(fields)?;
    token.inert.0.extend(fields.flag(GROUPS_REQUIRED)?.map(|flag| (GROUPS_REQUIRED, Some(flag.to_string()))));
    if let Some(written) = fields.raw(BOUND_CLAIMS).filter(|_| bound.is_some()).map(|json| json.get()) {
        token
            .inert
            .0
            .push((BOUND_CLAIMS, (written.len() <= WRITTEN_CLAIMS_BYTES_MAX).then(|| written.to_owned())));
    }
    Ok(JwtRoleInput {
        role_type: fields.text("role_type")?,
        user_claim: fields.text("user_claim")?,
        bound_audiences: fields.strings("bound_audiences")?,
        bound_subject: fields.text("bound_subject")?,
        bound_claims: bound,
        bound_claims_type: fields.text("bound_claims_type")?,
        claim_mappings: fields.string_map("claim_mappings")?.map(|mappings| mappings.into_iter().collect()),
        groups_claim: fields.text("groups_claim")?,
        allowed_redirect_uris: fields.strings("allowed_redirect_uris")?,
        scopes: fields.strings("oidc_scopes")?,
        clock_skew: fields.signed_seconds("clock_skew_leeway")?,
        token,
        inert: inert::read(INERT_ROLE, fields)?,
    })
}

/// Parses one value or a list of values per claim. Unlike other lists, strings are not split at commas.
fn bound_claims(claims: &Fields<'_>) -> Result<BTreeMap<String, Vec<String>>, AuthError> {
    let invalid_field =
        || AuthError::invalid("bound_claims must have a string, or a list of strings, for each claim");
    let values = |json: &str| {
        let value: Value = serde_json::from_str(json).map_err(|_| invalid_field())?;
        let values = if let Value::Array(values) = value { values } else { vec![value] };
        let text = |value: Value| match value {
            Value::String(text) => Ok(text),
            Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
            _ => Err(invalid_field()),
        };
        values.into_iter().map(text).collect::<Result<Vec<_>, AuthError>>()
    };
    claims.iter().map(|(name, value)| Ok((name.to_owned(), values(value.get())?))).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn parses_scalar_and_list_bound_claims() {
        let role_input = |body: &[u8]| role_input(&Fields::parse(body).unwrap());
        let input = role_input(br#"{"bound_claims":{"ref":"a,b","id":7,"env":["prod","dev"]}}"#).unwrap();
        let strings = |strings: &[&str]| strings.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        let expected =
            [("env", strings(&["prod", "dev"])), ("id", strings(&["7"])), ("ref", strings(&["a,b"]))];
        let expected = expected.map(|(name, values)| (name.to_owned(), values));
        assert_eq!(input.bound_claims.unwrap(), BTreeMap::from(expected));
        assert!(role_input(br#"{"bound_claims":{"ref":{"a":"b"}}}"#).is_err());
        assert_eq!(role_input(b"{}").unwrap().bound_claims, None);
    }

    #[test]
    fn requires_exactly_one_key_source() {
        let key_source = |body: &[u8]| key_source(&Fields::parse(body).unwrap());
        assert!(key_source(br#"{"jwks_url":"https://a.example/keys","oidc_discovery_url":""}"#).is_ok());
        for bad in [r#"{}"#, r#"{"jwks_url":"https://a.example/keys","jwt_validation_pubkeys":"x"}"#] {
            assert!(key_source(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
