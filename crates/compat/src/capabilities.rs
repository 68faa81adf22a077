//! `sys/capabilities*`: reports a token's capabilities on the requested paths.

use std::collections::BTreeMap;

use hyperion_vault_app::access::service_tokens::TokenRef;
use hyperion_vault_core::policy::Acl;
use hyperion_vault_pipeline::{Call, RequestError};

use crate::VaultApi;
use crate::error::invalid;
use crate::fields::Fields;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

/// Maximum number of paths per request.
const PATHS_MAX: usize = 1_000;

pub(crate) async fn for_self(_: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (principal, body) = matched.body(call).await?;
    capabilities_reply(&principal.acl, &Fields::parse(&body)?)
}

pub(crate) async fn for_token(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (_, body) = matched.body(call).await?;
    let fields = Fields::parse(&body)?;
    let token = fields.text("token")?.ok_or_else(|| invalid("no token supplied"))?;
    look_up(api, &TokenRef::Token(token.as_bytes()), &fields, call)
}

pub(crate) async fn for_accessor(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    let (_, body) = matched.body(call).await?;
    let fields = Fields::parse(&body)?;
    let accessor = fields.text("accessor")?.ok_or_else(|| invalid("no accessor supplied"))?;
    look_up(api, &TokenRef::by_accessor(&accessor)?, &fields, call)
}

fn look_up(api: &VaultApi, which: &TokenRef<'_>, fields: &Fields<'_>, call: &Call) -> HandlerResult {
    // Clients look for the words "invalid accessor".
    let hint = if matches!(which, TokenRef::Token(_)) { "" } else { " (invalid accessor)" };
    let bearer = api.service_tokens.find(which)?;
    let bearer = bearer.ok_or_else(|| invalid(format!("invalid token or accessor{hint}")))?;
    let acl = call.acl_for(&bearer)?;
    capabilities_reply(&acl, fields)
}

fn capabilities_reply(acl: &Acl, fields: &Fields<'_>) -> HandlerResult {
    let paths = requested_paths(fields)?;
    let mut by_path: BTreeMap<&str, Vec<&str>> =
        paths.iter().map(|path| (path.as_str(), acl.capabilities(path))).collect();
    if let [path] = paths.as_slice() {
        by_path.insert("capabilities", acl.capabilities(path));
    }
    Ok(Reply::flattened(&by_path))
}

fn requested_paths(fields: &Fields<'_>) -> Result<Vec<String>, RequestError> {
    let paths = match fields.strings("paths")? {
        Some(paths) => Some(paths),
        None => fields.strings("path")?,
    };
    let paths = paths.filter(|paths| !paths.is_empty()).ok_or_else(|| invalid("paths must be supplied"))?;
    if paths.len() > PATHS_MAX {
        return Err(invalid(format!("paths must have at most {PATHS_MAX} entries")));
    }
    Ok(paths)
}
