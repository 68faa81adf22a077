//! Recognizes the errors of a proxy or load balancer that has lost its node.

use reqwest::{Response, StatusCode};

use super::{Unreached, X_VAULT_INDEX, header};

const REASON: &str = "the gateway responded with ";

/// The request may have been forwarded before the failure. A node's own 502, which reports a failure in a database, has
/// an index.
pub(super) fn has_failed(response: &Response) -> bool {
    matches!(response.status(), StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT)
        && header(response, X_VAULT_INDEX).is_none()
}

pub(super) fn describe(response: &Response) -> String {
    format!("{REASON}{}", response.status())
}

pub(super) fn caused(unreached: &Unreached) -> bool {
    unreached.why.starts_with(REASON)
}
