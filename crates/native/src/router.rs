//! Routes requests to native endpoints.

use hyperion_vault_pipeline::{MatchedRoute, RequestError, router};

use crate::endpoints::{Endpoint, ROUTES};
use crate::spec::Access;

/// Matches the raw `path` to an endpoint. A secret name may contain `/` or `%2F`. A final segment such as `/rotate`
/// selects an operation only if its slash is unescaped.
///
/// # Errors
/// See [`router::resolve`].
pub fn resolve(method: &str, path: &str) -> Result<MatchedRoute<Endpoint>, RequestError> {
    router::resolve(
        &ROUTES,
        method,
        path,
        |endpoint| endpoint.spec().takes_slash,
        |route| route.endpoint.spec().access == Access::Public,
    )
}
