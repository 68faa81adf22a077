//! Matching requests to endpoints.

use std::collections::HashSet;

use hyperion_vault_native::endpoints::{Endpoint, ROUTES};
use hyperion_vault_native::router::resolve;
use hyperion_vault_pipeline::router::PARAMETER;
use hyperion_vault_pipeline::{MatchedRoute, RequestError};
use percent_encoding::percent_decode_str;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

fn endpoint(method: &str, path: &str) -> (Endpoint, String) {
    match resolve(method, path) {
        Ok(MatchedRoute { route, parameter, .. }) => (route.endpoint, parameter),
        Err(error) => panic!("{method} {path}: {error:?}"),
    }
}

fn is_not_found(method: &str, path: &str) -> bool {
    matches!(resolve(method, path), Err(RequestError::NoSuchPath))
}

fn other_methods(method: &str, path: &str) -> Vec<&'static str> {
    match resolve(method, path) {
        Err(RequestError::Method(methods)) => methods,
        _ => panic!("{method} {path}"),
    }
}

#[test]
fn routes_are_unique() {
    let names: HashSet<_> = ROUTES.iter().map(|route| route.name).collect();
    let requests: HashSet<_> = ROUTES.iter().map(|route| (route.method, route.path)).collect();
    assert_eq!((names.len(), requests.len()), (ROUTES.len(), ROUTES.len()));
}

#[test]
fn resolves_every_route() {
    for route in &ROUTES {
        let path = route.path.replace(PARAMETER, "x");
        assert_eq!(endpoint(route.method, &path).0, route.endpoint, "{path}");
    }
}

#[test]
fn accepts_raw_and_escaped_slashes() {
    for path in ["/v1/secrets/a/b/c", "/v1/secrets/a%2Fb%2fc", "/v1/secrets/a/b%2Fc"] {
        assert_eq!(endpoint("GET", path), (Endpoint::ReadSecret, "a/b/c".to_owned()));
    }
    assert_eq!(endpoint("GET", "/v1/versions/a/b"), (Endpoint::ListVersions, "a/b".to_owned()));
}

#[test]
fn last_unescaped_segment_selects_operation() {
    let name = |text: &str| text.to_owned();
    assert_eq!(endpoint("POST", "/v1/secrets/a/rotate"), (Endpoint::RotateSecret, name("a")));
    assert_eq!(endpoint("GET", "/v1/secrets/a/rotate"), (Endpoint::ReadSecret, name("a/rotate")));
    assert_eq!(endpoint("POST", "/v1/secrets/a/verify/rotate"), (Endpoint::RotateSecret, name("a/verify")));
    assert_eq!(endpoint("POST", "/v1/secrets/a%2Frotate/verify"), (Endpoint::VerifySecret, name("a/rotate")));
    assert!(!other_methods("POST", "/v1/secrets/a%2Frotate").is_empty());
}

/// Fragments for generating adversarial paths.
const PIECES: [&str; 16] = [
    "/v1/secrets",
    "/v1/versions",
    "/v1/roles",
    "/v1/admin/lockouts",
    "/rotate",
    "/verify",
    "/permissions",
    "/",
    "%2F",
    "%00",
    "%ff",
    "%",
    "%2",
    "..",
    "\u{202e}",
    "a",
];

proptest! {
    #[test]
    fn no_path_panics(method in "[A-Z]{1,7}", path: String) {
        let _ = resolve(&method, &path);
        let _ = resolve(&method, &format!("/v1/secrets/{path}"));
    }

    #[test]
    fn matched_route_reconstructs_path(pieces in vec(select(&PIECES[..]), 0..8)) {
        let path = pieces.concat();
        let decoded = percent_decode_str(&path).decode_utf8_lossy();
        for method in ["GET", "PUT", "POST", "DELETE"] {
            let Ok(MatchedRoute { route, parameter, .. }) = resolve(method, &path) else { continue };
            prop_assert_eq!(route.path.replace(PARAMETER, &parameter), decoded.as_ref());
            prop_assert_eq!(route.method, method);
        }
    }
}

#[test]
fn rejects_slash_in_role_name() {
    assert!(is_not_found("GET", "/v1/roles/a/b"));
    assert_eq!(endpoint("PUT", "/v1/roles/a/permissions").0, Endpoint::SetPermissions);
}

#[test]
fn rejects_unknown_paths_and_methods() {
    for path in ["/", "/v1", "/v1/secrets/", "/v2/secrets", "/v1/secrets/%ff", "/V1/secrets"] {
        assert!(is_not_found("GET", path), "{path}");
    }
    assert_eq!(other_methods("PATCH", "/v1/secrets"), ["POST", "GET"]);
    assert_eq!(other_methods("POST", "/v1/secrets/a"), ["GET", "PUT", "PATCH", "DELETE"]);
    assert_eq!(other_methods("get", "/healthz"), ["GET"]);
}
