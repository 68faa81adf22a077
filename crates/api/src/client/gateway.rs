//! Recognizes the errors of a proxy or load balancer that has lost its node.

use reqwest::{Response, StatusCode};

use super::{X_VAULT_INDEX, header};

/// The request may have been forwarded before the failure. A node's own 502, which reports a failure in a database, has
/// an index.
pub(super) fn has_failed(response: &Response) -> bool {
    matches!(response.status(), StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT)
        && header(response, X_VAULT_INDEX).is_none()
}

pub(super) fn describe(response: &Response) -> String {
    format!("the gateway responded with {}", response.status())
}
