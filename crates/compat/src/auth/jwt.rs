//! Handlers for the JWT/OIDC auth method.

use std::collections::BTreeMap;

use hyperion_vault_app::logins::{
    GroupInput, JwtConfigInput, JwtRoleInput, KeySource, LoginError, MountedAuthMethod, Origin,
};
use hyperion_vault_app::service_tokens::IssuedServiceToken;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{Group, JwtConfig, JwtKeys, JwtRole};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::RequestError;
use serde::Serialize;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::token_fields::{self, TokenFields};
use super::{ManagementRequest, required, unsupported};
use crate::VaultApi;
use crate::error::invalid;
use crate::fields::Fields;
use crate::inert::{self, Kind};
use crate::reply::{HandlerResult, Reply};
use crate::route::Verb::{Delete, List, Read, Write};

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

/// Group mappings are an extension. Vault and OpenBao use identity groups and aliases instead.
#[derive(Serialize)]
struct GroupResponse {
    token_policies: Vec<String>,
    token_roles: Vec<String>,
}

impl GroupResponse {
    fn new(group: Group) -> GroupResponse {
        GroupResponse {
            token_policies: group.policies.iter().map(ToString::to_string).collect(),
            token_roles: group.roles.iter().map(ToString::to_string).collect(),
        }
    }
}

pub(super) async fn manage(request: &ManagementRequest<'_>, audit: &mut AuditContext) -> HandlerResult {
    match (request.verb, request.target.rest().as_slice()) {
        (Read, ["config"]) => request.read(request.mount_setting(), ConfigResponse::new),
        (Write, ["config"]) => write_config(request, audit).await,
        (List, ["role"]) => request.list::<JwtRole>(),
        (Read, ["role", name]) => request.read(request.name(name)?, RoleResponse::new),
        (Write, ["role", name]) => request.write(name, role_input, audit).await,
        (Delete, ["role", name]) => request.delete::<JwtRole>(name, audit).await,
        (List, ["group"]) => request.list::<Group>(),
        // Group names may contain slashes.
        (Read, ["group", name @ ..]) if !name.is_empty() => {
            request.read(request.name(&name.join("/"))?, GroupResponse::new)
        }
        (Write, ["group", name @ ..]) if !name.is_empty() => {
            request.write(&name.join("/"), group_input, audit).await
        }
        (Delete, ["group", name @ ..]) if !name.is_empty() => {
            request.delete::<Group>(&name.join("/"), audit).await
        }
        _ => Ok(unsupported()),
    }
}

async fn write_config(request: &ManagementRequest<'_>, audit: &mut AuditContext) -> HandlerResult {
    let permit = request.permit_write(request.mount_setting())?;
    let (mut input, provider) = (config_input(request.fields)?, provider_config(request.fields)?);
    let mut warnings = request.warnings(audit)?;
    if provider.is_some() {
        warnings.push(PROVIDER_WARNING.to_owned());
        audit.set_success_status(200);
    }
    input.inert.0.push((PROVIDER_CONFIG, provider));
    request.api.logins.write_jwt_config(&permit, &input, audit).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

/// Returns the JSON text to store, or `None` if it would be empty.
fn provider_config(fields: &Fields<'_>) -> Result<Option<String>, RequestError> {
    let Some(config) = fields.object(PROVIDER_CONFIG)? else { return Ok(None) };
    let kept: BTreeMap<_, _> = config.iter().filter(|(key, _)| *key != PROVIDER_CREDENTIAL).collect();
    Ok(serde_json::to_string(&kept).ok().filter(|_| !kept.is_empty()))
}

fn group_input(fields: &Fields<'_>) -> Result<GroupInput, RequestError> {
    Ok(GroupInput { policies: token_fields::policies(fields)?, roles: fields.strings("token_roles")? })
}

/// Requires exactly one source of verification keys.
fn config_input(fields: &Fields<'_>) -> Result<JwtConfigInput, RequestError> {
    let text = |name| Ok::<_, RequestError>(fields.text(name)?.filter(|text| !text.is_empty()));
    let public = fields.strings("jwt_validation_pubkeys")?.filter(|keys| !keys.is_empty());
    let (jwks, discovery) = (text("jwks_url")?, text("oidc_discovery_url")?);
    let (jwks_ca_pem, discovery_ca_pem) = (text("jwks_ca_pem")?, text("oidc_discovery_ca_pem")?);
    let keys = match (public, jwks, discovery) {
        (Some(keys), None, None) => KeySource::Public(keys),
        (None, Some(url), None) => KeySource::Jwks { url, ca_pem: jwks_ca_pem },
        (None, None, Some(url)) => KeySource::Discovery { url, ca_pem: discovery_ca_pem },
        _ => {
            let message =
                "exactly one of 'jwt_validation_pubkeys', 'jwks_url' or 'oidc_discovery_url' must be set";
            return Err(invalid(message));
        }
    };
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

fn role_input(fields: &Fields<'_>) -> Result<JwtRoleInput, RequestError> {
    let bound = fields.object(BOUND_CLAIMS)?.map(|claims| bound_claims(&claims)).transpose()?;
    let mut token = token_fields::read(fields)?;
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
fn bound_claims(claims: &Fields<'_>) -> Result<BTreeMap<String, Vec<String>>, RequestError> {
    let invalid_field = || invalid("bound_claims must have a string, or a list of strings, for each claim");
    let values = |json: &str| {
        let value: Value = serde_json::from_str(json).map_err(|_| invalid_field())?;
        let values = if let Value::Array(values) = value { values } else { vec![value] };
        let text = |value: Value| match value {
            Value::String(text) => Ok(text),
            Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
            _ => Err(invalid_field()),
        };
        values.into_iter().map(text).collect::<Result<Vec<_>, RequestError>>()
    };
    claims.iter().map(|(name, value)| Ok((name.to_owned(), values(value.get())?))).collect()
}

pub(super) async fn log_in(
    (api, mounted, body): (&VaultApi, &MountedAuthMethod, &[u8]),
    origin: Origin<'_>,
    audit: &mut AuditContext,
) -> Result<Result<IssuedServiceToken, LoginError>, RequestError> {
    let (role, jwt) = {
        let fields = Fields::parse(body)?;
        let jwt = Zeroizing::new(required(fields.text("jwt")?, "token")?);
        (fields.text("role")?.unwrap_or_default(), jwt)
    };
    Ok(api.logins.log_in_by_jwt(mounted, (&role, &jwt), origin, audit).await)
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
        let config_input = |body: &[u8]| config_input(&Fields::parse(body).unwrap());
        assert!(config_input(br#"{"jwks_url":"https://a.example/keys","oidc_discovery_url":""}"#).is_ok());
        for bad in [r#"{}"#, r#"{"jwks_url":"https://a.example/keys","jwt_validation_pubkeys":"x"}"#] {
            assert!(config_input(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
