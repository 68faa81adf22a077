//! KV version 1 and the cubbyhole: one JSON object per path, without history.

use hyperion_vault_app::secrets::resolved::PlainForm;
use hyperion_vault_core::mount::MountId;
use hyperion_vault_core::policy::Operation;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::token_limits::SYSTEM_TTL_MAX;
use hyperion_vault_pipeline::{Call, RequestError};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::data::{WriteRequest, permit_write, store};
use super::resolved::{self, Part};
use super::{response, secret_name};
use crate::error::invalid;
use crate::fields::InvalidFields;
use crate::reply::{HandlerResult, Json, Reply};
use crate::route_match::RouteMatch;
use crate::{VaultApi, duration};

/// Keeps clients from polling without a pause while a rotation is overdue.
const ROTATING_REFRESH_MIN: Seconds = Seconds::new(5);
/// A secret can also be rotated ahead of its schedule. Vault Agent reads version 2 secrets at this interval.
const ROTATING_REFRESH_MAX: Seconds = Seconds::new(300);

pub(crate) async fn read(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let name = secret_name(call)?;
    let permit = principal.authorize(Operation::Read, &name)?;
    call.check_reader_address()?;
    let form = resolved::plain_form(api, &principal, &name, Part::Unversioned, call).await?;
    if form == PlainForm::Resolved {
        return resolved::plain_reply(api, &principal, &name, Part::Unversioned, call).await;
    }
    let Some(found) = api.secrets.read_version(permit, None).await? else { return Ok(Reply::not_found()) };
    let Some(payload) = &found.payload else { return Ok(Reply::not_found()) };
    form.confirm(payload)?;
    call.audit.set_seen(found.seen);
    reply(api, response::data(payload), found.rotates_in, call)
}

pub(super) fn reply(api: &VaultApi, data: Json, rotates_in: Option<Seconds>, call: &Call) -> HandlerResult {
    let configured = lease_duration(api, &data, call)?;
    let limit = rotates_in.map(|left| left.clamp(ROTATING_REFRESH_MIN, ROTATING_REFRESH_MAX));
    let lease_duration = limit.map_or(configured, |limit| limit.min(configured));
    Ok(Reply { lease_duration, ..Reply::data(data) })
}

#[derive(Deserialize)]
struct RefreshHint<'a> {
    #[serde(borrow)]
    ttl: Option<&'a RawValue>,
    #[serde(borrow)]
    lease: Option<&'a RawValue>,
}

/// Tells clients when to read again: the value's own `ttl`, or else the mount's default.
fn lease_duration(api: &VaultApi, data: &[u8], call: &Call) -> Result<Seconds, RequestError> {
    if matches!(call.mount().id(), Some(MountId::Cubbyhole(_))) {
        return Ok(Seconds::ZERO);
    }
    let hint = serde_json::from_slice::<RefreshHint<'_>>(data).ok().and_then(|hint| hint.ttl.or(hint.lease));
    Ok(match hint.and_then(|hint| duration::parse_stored(hint.get().trim_matches('"')).ok()) {
        Some(ttl) => ttl,
        None => {
            let settings = api.secret_mounts.settings(call.mount())?;
            let inherited = settings.max_ttl.map_or(SYSTEM_TTL_MAX, |max| max.min(SYSTEM_TTL_MAX));
            settings.default_ttl.unwrap_or(inherited)
        }
    })
}

pub(crate) async fn write(api: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    let principal = call.principal()?;
    let name = secret_name(call)?;
    permit_write(&principal, &name, api.secrets.exists(&name)?)?;
    let body = call.bytes().await?;
    if matches!(body.trim_ascii(), b"" | b"null")
        || body.iter().filter(|byte| !byte.is_ascii_whitespace()).eq(b"{}")
    {
        return Err(invalid("missing data fields"));
    }
    let data = serde_json::from_slice(&body).map_err(|_| InvalidFields::NotAnObject)?;
    let new = WriteRequest { data, cas: None };
    let secret = store(&api.secrets, &name, &new, call).await?;
    call.audit.version_of(secret.id, secret.current);
    Ok(Reply::no_content())
}
