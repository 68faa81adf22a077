//! Handlers for the AppRole auth method.

use std::collections::BTreeMap;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::logins::{
    AppRoleInput, IssuedSecretId, LoginError, MountedAuthMethod, Origin, SecretIdInput,
};
use hyperion_vault_app::service_tokens::IssuedServiceToken;
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{AppRole, AppRoleSecretId, SecretIdGrant};
use hyperion_vault_core::policy::call::{
    CreateSecretId, DestroySecretId, ListSecretIds, LookUpSecretId, NewSecretId, ReadRoleId, SecretIdPath,
    SecretIdSelector, SetRoleId,
};
use hyperion_vault_pipeline::RequestError;
use serde::Serialize;
use zeroize::Zeroizing;

use super::token_fields::{self, TokenFields, count, secs};
use super::{ManagementRequest, keys_reply, required, unsupported};
use crate::VaultApi;
use crate::envelope::to_secret_json;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route::Verb::{Delete, List, Read, Write};

/// The expiry time reported for a secret ID that never expires: Go's zero time.
const ZERO_TIME: &str = "0001-01-01T00:00:00Z";

#[derive(Serialize)]
struct RoleResponse {
    bind_secret_id: bool,
    local_secret_ids: bool,
    secret_id_bound_cidrs: Option<Vec<String>>,
    secret_id_num_uses: u64,
    secret_id_ttl: u64,
    #[serde(flatten)]
    token: TokenFields,
}

#[derive(Serialize)]
struct RoleId<'a> {
    role_id: &'a str,
}

impl RoleResponse {
    fn new(role: AppRole) -> RoleResponse {
        RoleResponse {
            bind_secret_id: role.needs_secret_id,
            local_secret_ids: false,
            secret_id_bound_cidrs: role.secret_id_allowed_ips,
            secret_id_num_uses: role.secret_id_uses_max.unwrap_or_default(),
            secret_id_ttl: secs(role.secret_id_ttl),
            token: TokenFields::new(&role.token),
        }
    }
}

pub(super) async fn manage(request: &ManagementRequest<'_>, audit: &mut AuditContext) -> HandlerResult {
    match (request.verb, request.target.rest().as_slice()) {
        (List, ["role"]) => request.list::<AppRole>(),
        (Read, ["role", name]) => request.read(request.name(name)?, RoleResponse::new),
        (Write, ["role", name]) => write_role(request, name, audit).await,
        (Delete, ["role", name]) => request.delete::<AppRole>(name, audit).await,
        (Read, ["role", name, "role-id"]) => read_role_id(request, name),
        (Write, ["role", name, "role-id"]) => set_role_id(request, name, audit).await,
        (List, ["role", name, "secret-id"]) => list_secret_ids(request, name),
        (Write, ["role", name, "secret-id"]) => create_secret_id(request, name, None, audit).await,
        (Write, ["role", name, "custom-secret-id"]) => {
            let custom = Zeroizing::new(required(request.fields.text("secret_id")?, "secret_id")?);
            create_secret_id(request, name, Some(&custom), audit).await
        }
        (Write, ["role", name, kind @ ("secret-id" | "secret-id-accessor"), "lookup"]) => {
            look_up_secret_id(request, name, &SecretIdRef::read(kind, request.fields)?)
        }
        (Write, ["role", name, kind @ ("secret-id" | "secret-id-accessor"), "destroy"]) => {
            destroy_secret_id(request, name, &SecretIdRef::read(kind, request.fields)?, audit).await
        }
        _ => Ok(unsupported()),
    }
}

async fn write_role(request: &ManagementRequest<'_>, name: &str, audit: &mut AuditContext) -> HandlerResult {
    let permit = request.permit_write(request.name(name)?)?;
    let (input, warnings) = (role_input(request.fields)?, request.warnings(audit)?);
    request.api.logins.write_app_role(&permit, &input, audit).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

fn read_role_id(request: &ManagementRequest<'_>, name: &str) -> HandlerResult {
    let found = request.api.logins.role_id(&request.caller.permit(ReadRoleId(request.name(name)?))?)?;
    Ok(found.map_or_else(Reply::not_found, |id| Reply::json(&RoleId { role_id: id.as_str() })))
}

async fn set_role_id(request: &ManagementRequest<'_>, name: &str, audit: &mut AuditContext) -> HandlerResult {
    let permit = request.caller.permit(SetRoleId(request.name(name)?))?;
    let role_id = required(request.fields.text("role_id")?, "role_id")?;
    let warnings = request.warnings(audit)?;
    request.api.logins.set_role_id(&permit, &role_id, audit).await?;
    Ok(Reply::no_content().with_warnings(warnings))
}

fn role_input(fields: &Fields<'_>) -> Result<AppRoleInput, RequestError> {
    // `bound_cidr_list` is the deprecated name.
    let (cidrs, legacy_cidrs) =
        (fields.strings("secret_id_bound_cidrs")?, fields.strings("bound_cidr_list")?);
    Ok(AppRoleInput {
        token: token_fields::read(fields)?,
        needs_secret_id: fields.flag("bind_secret_id")?,
        secret_id_ttl: fields.seconds("secret_id_ttl")?,
        secret_id_uses_max: count(fields, "secret_id_num_uses")?,
        secret_id_allowed_ips: cidrs.or(legacy_cidrs),
        role_id: fields.text("role_id")?.filter(|id| !id.is_empty()),
    })
}

/// A secret ID or its accessor, from the request body.
enum SecretIdRef {
    SecretId(Zeroizing<String>),
    Accessor(String),
}

impl SecretIdRef {
    fn read(kind: &str, fields: &Fields<'_>) -> Result<SecretIdRef, RequestError> {
        if kind == "secret-id" {
            return Ok(SecretIdRef::SecretId(Zeroizing::new(required(
                fields.text("secret_id")?,
                "secret_id",
            )?)));
        }
        Ok(SecretIdRef::Accessor(required(fields.text("secret_id_accessor")?, "secret_id_accessor")?))
    }

    /// As in Vault, an unknown accessor is an error and an unknown secret ID is not.
    fn not_found(&self) -> Reply {
        match self {
            SecretIdRef::SecretId(_) => Reply::no_content(),
            SecretIdRef::Accessor(_) => Reply::not_found(),
        }
    }

    fn selector(&self) -> SecretIdSelector<'_> {
        match self {
            SecretIdRef::SecretId(secret_id) => SecretIdSelector::SecretId(secret_id),
            SecretIdRef::Accessor(accessor) => SecretIdSelector::Accessor(accessor),
        }
    }
}

fn list_secret_ids(request: &ManagementRequest<'_>, name: &str) -> HandlerResult {
    let accessors =
        request.api.logins.secret_ids(&request.caller.permit(ListSecretIds(request.name(name)?))?)?;
    Ok(keys_reply(&accessors.iter().flatten().map(ToString::to_string).collect::<Vec<_>>()))
}

async fn create_secret_id(
    request: &ManagementRequest<'_>,
    name: &str,
    custom: Option<&str>,
    audit: &mut AuditContext,
) -> HandlerResult {
    let permit = request.caller.permit(CreateSecretId(NewSecretId { role: request.name(name)?, custom }))?;
    let (input, warnings) = (secret_id_input(request.fields)?, request.warnings(audit)?);
    let issued = request.api.logins.issue_secret_id(&permit, input, audit).await?;
    Ok(issued.map_or_else(Reply::not_found, |issued| secret_id_reply(&issued).with_warnings(warnings)))
}

fn look_up_secret_id(request: &ManagementRequest<'_>, name: &str, reference: &SecretIdRef) -> HandlerResult {
    let path = SecretIdPath { role: request.name(name)?, selector: reference.selector() };
    let found = request.api.logins.find_secret_id(&request.caller.permit(LookUpSecretId(path))?)?;
    Ok(found.map_or_else(|| reference.not_found(), |found| Reply::json(&LookupResponse::new(&found))))
}

async fn destroy_secret_id(
    request: &ManagementRequest<'_>,
    name: &str,
    reference: &SecretIdRef,
    audit: &mut AuditContext,
) -> HandlerResult {
    let path = SecretIdPath { role: request.name(name)?, selector: reference.selector() };
    let existed =
        request.api.logins.revoke_secret_id(&request.caller.permit(DestroySecretId(path))?, audit).await?;
    Ok(if existed { Reply::no_content() } else { reference.not_found() })
}

fn secret_id_input(fields: &Fields<'_>) -> Result<SecretIdInput, RequestError> {
    Ok(SecretIdInput {
        metadata: metadata(fields)?,
        ttl: fields.seconds("ttl")?,
        uses_max: count(fields, "num_uses")?,
        allowed_ips: fields.strings("cidr_list")?,
        token_allowed_ips: fields.strings("token_bound_cidrs")?,
    })
}

/// Parses the metadata, which clients send as a JSON object encoded in a string.
fn metadata(fields: &Fields<'_>) -> Result<Vec<(String, String)>, RequestError> {
    let invalid_field = || invalid("metadata must be a string that contains a JSON object of strings");
    let is_text = fields.raw("metadata").is_none_or(|raw| raw.get().starts_with('"'));
    let text = fields.text("metadata").map_err(|_| invalid_field())?.filter(|text| !text.is_empty());
    let Some(text) = text else { return Ok(Vec::new()) };
    let parsed: BTreeMap<String, String> = serde_json::from_str(&text).map_err(|_| invalid_field())?;
    if is_text { Ok(parsed.into_iter().collect()) } else { Err(invalid_field()) }
}

fn secret_id_reply(issued: &IssuedSecretId) -> Reply {
    #[derive(Serialize)]
    struct SecretIdResponse<'a> {
        secret_id: &'a str,
        secret_id_accessor: String,
        secret_id_num_uses: u64,
        secret_id_ttl: u64,
    }
    let SecretIdGrant { accessor, created_at, expires_at, uses_max, .. } = &issued.grant;
    let json = to_secret_json(&SecretIdResponse {
        secret_id: &issued.secret_id,
        secret_id_accessor: accessor.to_string(),
        secret_id_num_uses: uses_max.unwrap_or_default(),
        secret_id_ttl: expires_at.map_or(0, |end| end.since(*created_at).get()),
    });
    Reply::secret_id(json, *accessor)
}

#[derive(Serialize)]
struct LookupResponse<'a> {
    cidr_list: &'a [String],
    creation_time: String,
    expiration_time: String,
    last_updated_time: String,
    metadata: BTreeMap<&'a str, &'a str>,
    secret_id_accessor: String,
    secret_id_num_uses: u64,
    secret_id_ttl: u64,
    token_bound_cidrs: &'a [String],
}

impl LookupResponse<'_> {
    fn new(found: &AppRoleSecretId) -> LookupResponse<'_> {
        let grant = &found.grant;
        LookupResponse {
            cidr_list: grant.allowed_ips.as_deref().unwrap_or_default(),
            creation_time: rfc3339(grant.created_at),
            expiration_time: grant.expires_at.map_or_else(|| ZERO_TIME.to_owned(), rfc3339),
            last_updated_time: rfc3339(grant.created_at),
            metadata: grant.metadata.iter().collect(),
            secret_id_accessor: grant.accessor.to_string(),
            secret_id_num_uses: found.uses_left().unwrap_or_default(),
            secret_id_ttl: grant.expires_at.map_or(0, |end| end.since(grant.created_at).get()),
            token_bound_cidrs: grant.token_allowed_ips.as_deref().unwrap_or_default(),
        }
    }
}

pub(super) async fn log_in(
    (api, mounted, body): (&VaultApi, &MountedAuthMethod, &[u8]),
    origin: Origin<'_>,
    audit: &mut AuditContext,
) -> Result<Result<IssuedServiceToken, LoginError>, RequestError> {
    let (role_id, secret_id) = {
        let fields = Fields::parse(body)?;
        let secret_id = Zeroizing::new(fields.text("secret_id")?.unwrap_or_default());
        (required(fields.text("role_id")?, "role_id")?, secret_id)
    };
    Ok(api.logins.log_in_by_app_role(mounted, (&role_id, &secret_id), origin, audit).await)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn parses_metadata_from_json_string() {
        let metadata = |body: &str| metadata(&Fields::parse(body.as_bytes()).unwrap());
        let expected = vec![("host".to_owned(), "a".to_owned())];
        assert_eq!(metadata(r#"{"metadata":"{\"host\":\"a\"}"}"#).unwrap(), expected);
        assert!(metadata("{}").unwrap().is_empty() && metadata(r#"{"metadata":""}"#).unwrap().is_empty());
        for bad in [
            r#"{"metadata":"a"}"#,
            r#"{"metadata":{"a":"b"}}"#,
            r#"{"metadata":"{\"a\":1}"}"#,
            r#"{"metadata":1}"#,
        ] {
            assert!(metadata(bad).is_err(), "{bad}");
        }
    }
}
