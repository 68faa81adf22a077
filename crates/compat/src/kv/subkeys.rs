//! `MOUNT/subkeys/…`: the structure of a value, with `null` in place of every leaf.

use std::collections::BTreeMap;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::resolved::PlainForm;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::data::requested_version;
use super::resolved::{self, Part};
use super::response::{self, Version};
use super::secret_name;
use crate::VaultApi;
use crate::error::invalid;
use crate::query;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

#[derive(Serialize)]
struct Subkeys<'a> {
    metadata: Version<'a>,
    subkeys: Option<Value>,
}

pub(crate) async fn read(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let name = secret_name(call)?;
    let permit = principal.authorize(Operation::ReadSubkeys, &name)?;
    call.check_reader_address()?;
    let depth = requested_depth(call)?;
    if resolved::plain_form(api, &principal, &name, Part::Subkeys, call).await? == PlainForm::Resolved {
        return resolved::plain_reply(api, &principal, &name, Part::Subkeys, call).await;
    }
    let found = api.secrets.read_version(permit, requested_version(call)?).await?;
    let Some(found) = found else { return Ok(Reply::not_found()) };
    call.audit.set_seen(found.seen);
    let data = found.payload.as_ref().map(response::data);
    reply(Version::new(&found), data.as_ref().map(|data| data.as_slice()), depth)
}

pub(super) fn requested_depth(call: &Call) -> Result<usize, RequestError> {
    match query::value(call.raw_query(), "depth").as_deref() {
        None | Some("" | "0") => Ok(usize::MAX),
        Some(depth) => depth.parse().map_err(|_| invalid("depth must be a number")),
    }
}

/// `object` is `None` for a deleted version.
pub(super) fn reply(metadata: Version<'_>, object: Option<&[u8]>, depth: usize) -> HandlerResult {
    let subkeys = object.map(|object| keys(object, depth)).transpose()?;
    let status = if subkeys.is_some() { 200 } else { 404 };
    Ok(Reply::json(&Subkeys { metadata, subkeys }).with_status(status))
}

/// Parses no leaf, so that no value is copied. A stored map's depth is limited by the JSON parser.
fn keys(object: &[u8], depth: usize) -> Result<Value, AppError> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(object)
        .map_err(|_| AppError::internal("the stored map is not a JSON object"))?;
    let mut found = Map::new();
    for (key, value) in fields {
        let is_nested = depth > 1 && value.get().starts_with('{');
        let nested = if is_nested { keys(value.get().as_bytes(), depth - 1)? } else { Value::Null };
        let is_empty = nested.as_object().is_some_and(Map::is_empty);
        found.insert(key, if is_empty { Value::Null } else { nested });
    }
    Ok(found.into())
}
