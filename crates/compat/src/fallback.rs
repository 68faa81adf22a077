//! Handlers for unknown paths and unsupported methods. Both authenticate first, so anonymous clients cannot probe for mounts.

use hyperion_vault_pipeline::Call;

use crate::VaultApi;
use crate::reply::{HandlerResult, Reply};
use crate::route_match::RouteMatch;

/// The built-in mounts. Vault uses different messages for an unknown path in a mount and for an unknown mount.
const MOUNTS: [&str; 4] = ["secret/", "sys/", "auth/token/", "identity/"];

pub(crate) async fn no_such_path(_: &VaultApi, matched: &RouteMatch, call: &mut Call) -> HandlerResult {
    call.principal()?;
    let path = matched.path.as_str();
    if path.starts_with("identity/oidc/") {
        return Ok(Reply::errors(404, &["unsupported path: this vault does not issue OIDC identity tokens"]));
    }
    Ok(if !call.mount().is_built_in() || MOUNTS.iter().any(|mount| path.starts_with(mount)) {
        Reply::errors(404, &["1 error occurred:\n\t* unsupported path\n\n"])
    } else {
        Reply::errors(404, &[&format!("no handler for route {path:?}. route entry not found.")])
    })
}

pub(crate) async fn unsupported_method(_: &VaultApi, _: &RouteMatch, call: &mut Call) -> HandlerResult {
    call.principal()?;
    Ok(Reply::errors(405, &["1 error occurred:\n\t* unsupported operation\n\n"]))
}
