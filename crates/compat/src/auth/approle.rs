//! `auth/approle/…`.

use std::collections::BTreeMap;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_app::logins::{AppRoleInput, LoginError, MadeSecretId, Mounted, Origin, SecretIdInput};
use hyperion_vault_app::service_tokens::MadeToken;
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
use super::{Management, keys_reply, needed, unsupported};
use crate::VaultApi;
use crate::envelope::to_json;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{Replied, Reply};
use crate::route::Verb::{Delete, List, Read, Write};

/// When a secret id ends that has no end: the zero of Go's clocks, which clients know.
const NEVER: &str = "0001-01-01T00:00:00Z";

#[derive(Serialize)]
struct Shown {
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

impl Shown {
    fn of(role: AppRole) -> Shown {
        Shown {
            bind_secret_id: role.needs_secret_id,
            local_secret_ids: false,
            secret_id_bound_cidrs: role.secret_id_allowed_ips,
            secret_id_num_uses: role.secret_id_uses_max.unwrap_or_default(),
            secret_id_ttl: secs(role.secret_id_ttl),
            token: TokenFields::of(&role.token),
        }
    }
}

pub(super) async fn manage(request: &Management<'_>, audit: &mut AuditContext) -> Replied {
    match (request.verb, request.subject.rest().as_slice()) {
        (List, ["role"]) => request.list::<AppRole>(),
        (Read, ["role", name]) => request.read(request.name(name)?, Shown::of),
        (Write, ["role", name]) => write_role(request, name, audit).await,
        (Delete, ["role", name]) => request.delete::<AppRole>(name, audit).await,
        (Read, ["role", name, "role-id"]) => read_role_id(request, name),
        (Write, ["role", name, "role-id"]) => set_role_id(request, name, audit).await,
        (List, ["role", name, "secret-id"]) => list_secret_ids(request, name),
        (Write, ["role", name, "secret-id"]) => create_secret_id(request, name, None, audit).await,
        (Write, ["role", name, "custom-secret-id"]) => {
            let custom = Zeroizing::new(needed(request.fields.text("secret_id")?, "secret_id")?);
            create_secret_id(request, name, Some(&custom), audit).await
        }
        (Write, ["role", name, kind @ ("secret-id" | "secret-id-accessor"), "lookup"]) => {
            look_up_secret_id(request, name, &Named::read(kind, request.fields)?)
        }
        (Write, ["role", name, kind @ ("secret-id" | "secret-id-accessor"), "destroy"]) => {
            destroy_secret_id(request, name, &Named::read(kind, request.fields)?, audit).await
        }
        _ => Ok(unsupported()),
    }
}

async fn write_role(request: &Management<'_>, name: &str, audit: &mut AuditContext) -> Replied {
    let permit = request.permit_write(request.name(name)?)?;
    let (input, warnings) = (role_input(request.fields)?, request.warnings(audit)?);
    request.api.logins.write_app_role(&permit, &input, audit).await?;
    Ok(Reply::nothing().warning(warnings))
}

fn read_role_id(request: &Management<'_>, name: &str) -> Replied {
    let found = request.api.logins.role_id(&request.caller.permit(ReadRoleId(request.name(name)?))?)?;
    Ok(found.map_or_else(Reply::missing, |id| Reply::of(&RoleId { role_id: id.as_str() })))
}

async fn set_role_id(request: &Management<'_>, name: &str, audit: &mut AuditContext) -> Replied {
    let permit = request.caller.permit(SetRoleId(request.name(name)?))?;
    let role_id = needed(request.fields.text("role_id")?, "role_id")?;
    let warnings = request.warnings(audit)?;
    request.api.logins.set_role_id(&permit, &role_id, audit).await?;
    Ok(Reply::nothing().warning(warnings))
}

fn role_input(fields: &Fields<'_>) -> Result<AppRoleInput, RequestError> {
    // The second is what it was called at first.
    let (allowed, allowed_before) =
        (fields.texts("secret_id_bound_cidrs")?, fields.texts("bound_cidr_list")?);
    Ok(AppRoleInput {
        token: token_fields::read(fields)?,
        needs_secret_id: fields.flag("bind_secret_id")?,
        secret_id_ttl: fields.seconds("secret_id_ttl")?,
        secret_id_uses_max: count(fields, "secret_id_num_uses")?,
        secret_id_allowed_ips: allowed.or(allowed_before),
        role_id: fields.text("role_id")?.filter(|id| !id.is_empty()),
    })
}

/// Which secret id a body names.
enum Named {
    SecretId(Zeroizing<String>),
    Accessor(String),
}

impl Named {
    fn read(kind: &str, fields: &Fields<'_>) -> Result<Named, RequestError> {
        if kind == "secret-id" {
            return Ok(Named::SecretId(Zeroizing::new(needed(fields.text("secret_id")?, "secret_id")?)));
        }
        Ok(Named::Accessor(needed(fields.text("secret_id_accessor")?, "secret_id_accessor")?))
    }

    /// As in Vault, an unknown accessor is an error and an unknown secret ID is not.
    fn not_found(&self) -> Reply {
        match self {
            Named::SecretId(_) => Reply::nothing(),
            Named::Accessor(_) => Reply::missing(),
        }
    }

    fn selector(&self) -> SecretIdSelector<'_> {
        match self {
            Named::SecretId(secret_id) => SecretIdSelector::SecretId(secret_id),
            Named::Accessor(accessor) => SecretIdSelector::Accessor(accessor),
        }
    }
}

fn list_secret_ids(request: &Management<'_>, name: &str) -> Replied {
    let accessors =
        request.api.logins.secret_ids(&request.caller.permit(ListSecretIds(request.name(name)?))?)?;
    Ok(keys_reply(&accessors.iter().flatten().map(ToString::to_string).collect::<Vec<_>>()))
}

async fn create_secret_id(
    request: &Management<'_>,
    name: &str,
    custom: Option<&str>,
    audit: &mut AuditContext,
) -> Replied {
    let permit = request.caller.permit(CreateSecretId(NewSecretId { role: request.name(name)?, custom }))?;
    let (input, warnings) = (secret_id_input(request.fields)?, request.warnings(audit)?);
    let made = request.api.logins.make_secret_id(&permit, input, audit).await?;
    Ok(made.map_or_else(Reply::missing, |made| made_reply(&made).warning(warnings)))
}

fn look_up_secret_id(request: &Management<'_>, name: &str, named: &Named) -> Replied {
    let path = SecretIdPath { role: request.name(name)?, selector: named.selector() };
    let found = request.api.logins.find_secret_id(&request.caller.permit(LookUpSecretId(path))?)?;
    Ok(found.map_or_else(|| named.not_found(), |found| Reply::of(&LookedUp::of(&found))))
}

async fn destroy_secret_id(
    request: &Management<'_>,
    name: &str,
    named: &Named,
    audit: &mut AuditContext,
) -> Replied {
    let path = SecretIdPath { role: request.name(name)?, selector: named.selector() };
    let existed =
        request.api.logins.revoke_secret_id(&request.caller.permit(DestroySecretId(path))?, audit).await?;
    Ok(if existed { Reply::nothing() } else { named.not_found() })
}

fn secret_id_input(fields: &Fields<'_>) -> Result<SecretIdInput, RequestError> {
    Ok(SecretIdInput {
        metadata: metadata(fields)?,
        ttl: fields.seconds("ttl")?,
        uses_max: count(fields, "num_uses")?,
        allowed_ips: fields.texts("cidr_list")?,
        token_allowed_ips: fields.texts("token_bound_cidrs")?,
    })
}

/// An object of texts, which is sent as JSON within a text.
fn metadata(fields: &Fields<'_>) -> Result<Vec<(String, String)>, RequestError> {
    let wrong = || invalid("metadata must be a JSON object of strings, as a text");
    let is_text = fields.raw("metadata").is_none_or(|raw| raw.get().starts_with('"'));
    let text = fields.text("metadata").map_err(|_| wrong())?.filter(|text| !text.is_empty());
    let Some(text) = text else { return Ok(Vec::new()) };
    let parsed: BTreeMap<String, String> = serde_json::from_str(&text).map_err(|_| wrong())?;
    if is_text { Ok(parsed.into_iter().collect()) } else { Err(wrong()) }
}

fn made_reply(made: &MadeSecretId) -> Reply {
    #[derive(Serialize)]
    struct Made<'a> {
        secret_id: &'a str,
        secret_id_accessor: String,
        secret_id_num_uses: u64,
        secret_id_ttl: u64,
    }
    let SecretIdGrant { accessor, created_at, expires_at, uses_max, .. } = &made.grant;
    let json = Zeroizing::new(to_json(&Made {
        secret_id: &made.secret_id,
        secret_id_accessor: accessor.to_string(),
        secret_id_num_uses: uses_max.unwrap_or_default(),
        secret_id_ttl: expires_at.map_or(0, |end| end.since(*created_at).get()),
    }));
    Reply::secret_id(json, *accessor)
}

#[derive(Serialize)]
struct LookedUp<'a> {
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

impl LookedUp<'_> {
    fn of(found: &AppRoleSecretId) -> LookedUp<'_> {
        let grant = &found.grant;
        LookedUp {
            cidr_list: grant.allowed_ips.as_deref().unwrap_or_default(),
            creation_time: rfc3339(grant.created_at),
            expiration_time: grant.expires_at.map_or_else(|| NEVER.to_owned(), rfc3339),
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
    (api, mounted, body): (&VaultApi, &Mounted, &[u8]),
    origin: Origin<'_>,
    audit: &mut AuditContext,
) -> Result<Result<MadeToken, LoginError>, RequestError> {
    let (role_id, secret_id) = {
        let fields = Fields::parse(body)?;
        let secret_id = Zeroizing::new(fields.text("secret_id")?.unwrap_or_default());
        (needed(fields.text("role_id")?, "role_id")?, secret_id)
    };
    Ok(api.logins.log_in_by_app_role(mounted, (&role_id, &secret_id), origin, audit).await)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn metadata_is_json_in_a_text() {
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
