//! Handlers for unknown paths and unsupported methods. Both check the policies first, so a client without access cannot
//! probe for mounts.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_pipeline::{Call, RequestError};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};

use crate::VaultApi;
use crate::envelope::{Envelope, to_secret_json};
use crate::intent::Intent;
use crate::reply::{Content, HandlerResult, Reply};
use crate::route::{API_PREFIX, Access, Endpoint, Mounted, NO_SUCH_PATH, Verb};
use crate::route_match::RouteMatch;

/// The mounts that the mount table doesn't list. Vault uses different messages for an unknown path in a mount and for an
/// unknown mount.
pub(crate) const FIXED_MOUNTS: [&str; 3] = ["sys", "auth/token", "identity"];

/// Clients such as Ansible and Spinnaker look for the first sentence, to find out that the mount has version 2.
const WRONG_KV_PATH: &str = "Invalid path for a versioned K/V secrets engine. Put data/ after the mount's name to read or \
                             write a secret, and metadata/ to list a folder. `vault kv` does that for you.";
/// A path that starts with one of these already has the form of version 2.
const KV_PREFIXES: [&str; 6] = ["data", "delete", "destroy", "detailed-metadata", "subkeys", "undelete"];

/// Names the capability that the request needs, whatever is mounted at its path.
pub(crate) fn requested_permission(call: &Call) -> &'static str {
    let intent = Intent::of_call(call);
    match intent.verb() {
        Verb::Read => "read",
        Verb::List if intent == Intent::Scan => "scan",
        Verb::List => "list",
        Verb::Write => "create (if new) or update",
        Verb::Patch => "patch",
        Verb::Delete => "delete",
    }
}

/// Checks the policies for a request that can't be served, before an error shows what is mounted at its path.
pub(crate) fn authorize(call: &mut Call) -> Result<(), RequestError> {
    let caller = call.principal()?;
    let intent = Intent::of_call(call);
    let verb = intent.verb();
    let access = if verb == Verb::Write { Access::Upsert } else { Access::Policy };
    let endpoint = Endpoint { verb, access, ..NO_SUCH_PATH.route.endpoint };
    let target = percent_decode_str(call.target().split('?').next().unwrap_or_default()).decode_utf8_lossy();
    let path = target.strip_prefix("/v1/").unwrap_or_default().trim_end_matches('/');
    if intent == Intent::Scan && caller.acl.capabilities(&format!("{path}/")).contains(&"scan") {
        return Ok(());
    }
    Ok(endpoint.requirement().check(&caller.acl, path)?)
}

pub(crate) async fn no_such_path(api: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    authorize(call)?;
    // Clients take a 404 for an empty configuration.
    if matched.path == "sys/storage/raft/autopilot/configuration" {
        let message = "autopilot has no settings here; manage the members with `hyperion-vault cluster`";
        return Ok(Reply::errors(400, ErrorCode::UnsupportedPath, &[message]));
    }
    let mounted = api.locate(&[API_PREFIX, &matched.path].concat())?;
    if lacks_kv_prefix(&matched.path, &mounted) {
        return wrong_kv_path(call.audit.request_id());
    }
    missing_route(api, &matched.path, &mounted)
}

/// Says whether it is the mount or the path within it that doesn't exist.
pub(crate) fn missing_route(api: &VaultApi, path: &str, mounted: &Mounted) -> HandlerResult {
    if let Some(reason) = api.engines.host.why_unsupported(path)? {
        return Ok(Reply::errors(404, ErrorCode::UnsupportedPath, &[&format!("unsupported path: {reason}")]));
    }
    let is_in_fixed_mount =
        FIXED_MOUNTS.iter().any(|mount| path.strip_prefix(mount).is_some_and(|rest| rest.starts_with('/')));
    Ok(if is_in_fixed_mount || !matches!(mounted, Mounted::Nowhere) {
        Reply::errors(404, ErrorCode::UnsupportedPath, &["1 error occurred:\n\t* unsupported path\n\n"])
    } else {
        Reply::errors(
            404,
            ErrorCode::MountNotFound,
            &[&format!("no handler for route {path:?}. route entry not found.")],
        )
    })
}

/// Vault's Go client takes a 404 with a warning for an empty success, so no other mistake may get the warning.
fn lacks_kv_prefix(path: &str, mounted: &Mounted) -> bool {
    let Mounted::Kv(mount) = mounted else { return false };
    let first = path.strip_prefix(mount.path()).and_then(|rest| rest.split('/').nth(1));
    mounted.is_versioned_kv() && !first.is_some_and(|first| KV_PREFIXES.contains(&first))
}

/// Vault sends only a warning, in an empty envelope. Earlier releases sent only an error, and hvac shows nothing else if
/// there is one. The response therefore has both, with the same text.
fn wrong_kv_path(request_id: &str) -> HandlerResult {
    let warnings = &[WRONG_KV_PATH.to_owned()];
    let envelope = Envelope { request_id, warnings, ..Envelope::default() }.to_json();
    let mut body: Map<String, Value> = serde_json::from_slice(&envelope).map_err(AppError::internal)?;
    body.insert("errors".to_owned(), json!([format!("unsupported path: {WRONG_KV_PATH}")]));
    Ok(Reply {
        content: Content::Bare(to_secret_json(&body)),
        ..Reply::errors(404, ErrorCode::UnsupportedPath, &[])
    })
}

pub(crate) async fn unsupported_method(_: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    authorize(call)?;
    Ok(Reply::errors(405, ErrorCode::InvalidRequest, &["1 error occurred:\n\t* unsupported operation\n\n"]))
}
