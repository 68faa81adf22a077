//! Refuses the headers and query parameters with which a Vault client asks for a feature that this vault lacks. If they
//! were ignored, the request would act on other data, or as someone else.

use axum::http::{HeaderMap, HeaderName, HeaderValue, Method};
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_pipeline::{Call, RequestError};

use crate::error::invalid;
use crate::intent::Intent;
use crate::query::{LIST, SCAN, check_flag, is_given};
use crate::reply::Reply;
use crate::route::{Access, Endpoint, Verb};

const NAMESPACE: HeaderName = HeaderName::from_static("x-vault-namespace");
const INLINE_AUTH_PATH: HeaderName = HeaderName::from_static("x-vault-inline-auth-path");
const INLINE_AUTH_FAILED: HeaderName = HeaderName::from_static("x-vault-inline-auth-failed");
const RECOVER_SNAPSHOT_ID: HeaderName = HeaderName::from_static("x-vault-recover-snapshot-id");

/// Returns the refusal, if the request can't be served as it was meant.
pub(crate) fn refusal(endpoint: Endpoint, call: &mut Call) -> Result<Option<Reply>, RequestError> {
    if !is_root_namespace(&call.headers) {
        return Ok(Some(Reply::errors(404, ErrorCode::InvalidRequest, &["namespace not found"])));
    }
    if endpoint.access == Access::Probe {
        return Ok(None);
    }
    check_parameters(call).inspect_err(|_| call.identify())?;
    // A path that needs no token does the same for every caller.
    if endpoint.access == Access::Open || !has_header(call, &INLINE_AUTH_PATH) {
        return Ok(None);
    }
    call.identify();
    let message =
        "permission denied: inline authentication is not supported; log in first, and send only the token";
    let mut reply = Reply::errors(403, ErrorCode::Denied, &[message]);
    reply.headers.push((INLINE_AUTH_FAILED, HeaderValue::from_static("true")));
    Ok(Some(reply))
}

/// Fails if it is unclear whether to read or to list, or if the request is about a loaded snapshot.
pub(crate) fn check_parameters(call: &Call) -> Result<(), RequestError> {
    let query = call.raw_query();
    if call.method == Method::GET {
        check_flag(query, LIST)?;
        check_flag(query, SCAN)?;
    }
    let needs_snapshot = match Intent::of_call(call).verb() {
        Verb::Read | Verb::List => is_given(query, "read_snapshot_id"),
        Verb::Write => is_given(query, "recover_snapshot_id") || has_header(call, &RECOVER_SNAPSHOT_ID),
        Verb::Patch | Verb::Delete => false,
    };
    if needs_snapshot {
        return Err(invalid(
            "loaded snapshots are not supported; to get a secret back from a backup, see `hyperion-vault restore --help`",
        ));
    }
    Ok(())
}

fn has_header(call: &Call, name: &HeaderName) -> bool {
    call.headers.get_all(name).iter().any(|value| !value.is_empty())
}

/// Only the root namespace exists. Clients spell it in several ways.
fn is_root_namespace(headers: &HeaderMap) -> bool {
    let namespace = headers.get(NAMESPACE).map(|name| name.as_bytes().trim_ascii());
    let namespace = namespace.map(|name| name.strip_suffix(b"/").unwrap_or(name));
    matches!(namespace, None | Some(b"" | b"root"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_root_namespace() {
        let is_root =
            |name: &str| is_root_namespace(&[(NAMESPACE, name.parse().unwrap())].into_iter().collect());
        assert!(is_root("") && is_root("root") && is_root("root/") && is_root("/"));
        assert!(!is_root("team") && !is_root("team/a"));
        assert!(is_root_namespace(&HeaderMap::new()));
    }
}
