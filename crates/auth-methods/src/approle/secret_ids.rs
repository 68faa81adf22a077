//! The requests and responses for role IDs and secret IDs.

use std::collections::BTreeMap;

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_auth::Verb::{List, Read, Write};
use hyperion_vault_auth::token_fields::count;
use hyperion_vault_auth::{AuthError, IssuedSecretId, Request, Response, SecretIdInput, required};
use hyperion_vault_core::auth::{AppRoleSecretId, SecretIdGrant};
use hyperion_vault_core::policy::call::SecretIdSelector;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::secret_json;
use serde::Serialize;
use serde_json::json;
use zeroize::Zeroizing;

/// The expiry time reported for a secret ID that never expires: Go's zero time.
const ZERO_TIME: &str = "0001-01-01T00:00:00Z";
/// Vault's message, without the submitted value, which may be a secret ID that was sent by mistake.
const NO_ACCESSOR: &str = "failed to find accessor entry for secret_id_accessor";

pub(super) async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    match (request.route.verb, request.route.pattern) {
        (Read, "role/{}/role-id") => match request.target.role_id()? {
            Some(id) => Response::json(&json!({"role_id": id.as_str()})),
            None => Ok(Response::NotFound),
        },
        (List, "role/{}/secret-id") => {
            let accessors = request.target.list_secret_ids()?;
            let accessors = accessors.ok_or_else(|| AuthError::missing(no_role(request)))?;
            Ok(Response::Keys(accessors.iter().map(ToString::to_string).collect()))
        }
        (Write, "role/{}/secret-id") => create(request, None).await,
        (Write, "role/{}/custom-secret-id") => {
            let custom = Zeroizing::new(required(request.fields.text("secret_id")?, "secret_id")?);
            create(request, Some(&custom)).await
        }
        (Write, pattern @ ("role/{}/secret-id/lookup" | "role/{}/secret-id-accessor/lookup")) => {
            let reference = SecretIdRef::read(pattern, request.fields)?;
            let found = request.target.find_secret_id(reference.selector()).await?;
            found.map_or(Ok(reference.not_found()), |found| Response::json(&LookupResponse::new(&found)))
        }
        (Write, "tidy/secret-id") => {
            request
                .target
                .warn("Nothing to tidy: expired secret IDs are removed in the background.".to_owned());
            Ok(Response::Accepted)
        }
        (Write, pattern @ ("role/{}/secret-id/destroy" | "role/{}/secret-id-accessor/destroy")) => {
            let reference = SecretIdRef::read(pattern, request.fields)?;
            let existed = request.target.revoke_secret_id(reference.selector()).await?;
            Ok(if existed { Response::Empty } else { reference.not_found() })
        }
        _ => Err(AuthError::undeclared()),
    }
}

async fn create(request: &mut Request<'_>, custom: Option<&str>) -> Result<Response, AuthError> {
    let issued = request.target.issue_secret_id(custom, secret_id_input(request.fields)?).await?;
    issued.as_ref().map_or_else(|| Ok(Response::Missing(no_role(request))), secret_id_reply)
}

fn no_role(request: &Request<'_>) -> String {
    format!("role \"{}\" does not exist", request.name)
}

/// A secret ID or its accessor, from the request body.
enum SecretIdRef {
    SecretId(Zeroizing<String>),
    Accessor(String),
}

impl SecretIdRef {
    fn read(pattern: &str, fields: &Fields<'_>) -> Result<SecretIdRef, AuthError> {
        if pattern.contains("/secret-id/") {
            return Ok(SecretIdRef::SecretId(Zeroizing::new(required(
                fields.text("secret_id")?,
                "secret_id",
            )?)));
        }
        Ok(SecretIdRef::Accessor(required(fields.text("secret_id_accessor")?, "secret_id_accessor")?))
    }

    /// As in Vault, an unknown accessor is an error and an unknown secret ID is not.
    fn not_found(&self) -> Response {
        match self {
            SecretIdRef::SecretId(_) => Response::Empty,
            SecretIdRef::Accessor(_) => Response::Missing(NO_ACCESSOR.to_owned()),
        }
    }

    fn selector(&self) -> SecretIdSelector<'_> {
        match self {
            SecretIdRef::SecretId(secret_id) => SecretIdSelector::SecretId(secret_id),
            SecretIdRef::Accessor(accessor) => SecretIdSelector::Accessor(accessor),
        }
    }
}

fn secret_id_input(fields: &Fields<'_>) -> Result<SecretIdInput, AuthError> {
    Ok(SecretIdInput {
        metadata: metadata(fields)?,
        ttl: fields.seconds("ttl")?,
        uses_max: count(fields, "num_uses")?,
        allowed_ips: fields.strings("cidr_list")?,
        token_allowed_ips: fields.strings("token_bound_cidrs")?,
    })
}

/// Parses the metadata, which clients send as a JSON object encoded in a string.
fn metadata(fields: &Fields<'_>) -> Result<Vec<(String, String)>, AuthError> {
    let invalid_field =
        || AuthError::invalid("metadata must be a string that contains a JSON object of strings");
    let is_text = fields.raw("metadata").is_none_or(|raw| raw.get().starts_with('"'));
    let text = fields.text("metadata").map_err(|_| invalid_field())?.filter(|text| !text.is_empty());
    let Some(text) = text else { return Ok(Vec::new()) };
    let parsed: BTreeMap<String, String> = serde_json::from_str(&text).map_err(|_| invalid_field())?;
    if is_text { Ok(parsed.into_iter().collect()) } else { Err(invalid_field()) }
}

fn secret_id_reply(issued: &IssuedSecretId) -> Result<Response, AuthError> {
    #[derive(Serialize)]
    struct SecretIdResponse<'a> {
        secret_id: &'a str,
        secret_id_accessor: String,
        secret_id_num_uses: u64,
        secret_id_ttl: u64,
    }
    let SecretIdGrant { accessor, created_at, expires_at, uses_max, .. } = &issued.grant;
    let json = secret_json::to_vec(&SecretIdResponse {
        secret_id: &issued.secret_id,
        secret_id_accessor: accessor.to_string(),
        secret_id_num_uses: uses_max.unwrap_or_default(),
        secret_id_ttl: expires_at.map_or(0, |end| end.since(*created_at).get()),
    });
    Ok(Response::SecretId(json.map_err(AuthError::internal)?, *accessor))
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
            secret_id_ttl: grant
                .expires_at
                .map_or(0, |end| grant.requested_ttl.unwrap_or(end.since(grant.created_at)).get()),
            token_bound_cidrs: grant.token_allowed_ips.as_deref().unwrap_or_default(),
        }
    }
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
