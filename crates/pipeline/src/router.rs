//! Matches requests against a route table.

use hyperion_vault_core::mount::Mount;
use percent_encoding::percent_decode_str;

use crate::error::RequestError;
use crate::route::{MatchedRoute, Route};

/// The placeholder for a route's single path parameter.
pub const PARAMETER: &str = "{name}";

/// Returns the first route that matches `method` and the raw `path`. `takes_slash` selects the endpoints whose
/// parameter may contain an unescaped `/`. The `GET` routes that `is_public` selects also answer `HEAD`.
///
/// # Errors
/// [`RequestError::NoSuchPath`], or [`RequestError::Method`] if the path does not support the method.
pub fn resolve<E: Copy>(
    routes: &'static [Route<E>],
    method: &str,
    path: &str,
    takes_slash: fn(E) -> bool,
    is_public: fn(&Route<E>) -> bool,
) -> Result<MatchedRoute<E>, RequestError> {
    let mut other_methods = Vec::new();
    for route in routes {
        let Some(parameter) = match_path(route.path, path) else { continue };
        if parameter.contains('/') && !takes_slash(route.endpoint) {
            continue;
        }
        if route.method == method || (method == "HEAD" && route.method == "GET" && is_public(route)) {
            let decoded = percent_decode_str(parameter).decode_utf8();
            let parameter = decoded.map_err(|_| RequestError::NoSuchPath)?.into_owned();
            return Ok(MatchedRoute { route, parameter, mount: Mount::default() });
        }
        other_methods.push(route.method);
    }
    Err(if other_methods.is_empty() { RequestError::NoSuchPath } else { RequestError::Method(other_methods) })
}

/// If `path` matches `pattern`, returns the parameter, or an empty string if the pattern has none.
fn match_path<'a>(pattern: &str, path: &'a str) -> Option<&'a str> {
    let Some((before, after)) = pattern.split_once(PARAMETER) else { return (pattern == path).then_some("") };
    path.strip_prefix(before)?.strip_suffix(after).filter(|parameter| !parameter.is_empty())
}
