//! Resolves a method and path to an endpoint.

use hyperion_vault_pipeline::{MatchedRoute, RequestError, Route, router};

use crate::endpoints::{Endpoint, ROUTES};
use crate::mount;

pub(crate) fn resolve(method: &str, path: &str) -> Result<MatchedRoute<Endpoint>, RequestError> {
    // Bookmarks and health checks name the pages of Vault's UI.
    let path = if path.starts_with("/ui/vault/") { "/ui" } else { path };
    let in_mount = mount::split(path);
    let page = in_mount.as_ref().map_or(path, |(_, page)| page);
    let matched = router::resolve(&ROUTES, method, page, |_| true, Route::is_probe)?;
    if in_mount.is_none() || mount::has_page(matched.route.endpoint) {
        Ok(matched)
    } else {
        Err(RequestError::NoSuchPath)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::HashSet;

    use hyperion_vault_pipeline::router::PARAMETER;

    use super::*;

    fn endpoint(method: &str, path: &str) -> (Endpoint, String) {
        let matched = resolve(method, path).unwrap_or_else(|error| unreachable!("{path}: {error}"));
        (matched.route.endpoint, matched.parameter)
    }

    #[test]
    fn trailing_slash_selects_folder() {
        assert_eq!(endpoint("GET", "/ui/secrets/"), (Endpoint::PageSecrets, String::new()));
        assert_eq!(endpoint("GET", "/ui/secrets/a/b/"), (Endpoint::PageSecretsIn, "a/b".to_owned()));
        assert_eq!(endpoint("GET", "/ui/secrets/a/b%20c"), (Endpoint::PageSecret, "a/b c".to_owned()));
        assert_eq!(endpoint("POST", "/ui/secrets/a"), (Endpoint::PageSecretDo, "a".to_owned()));
    }

    #[test]
    fn routes_resolve_and_have_unique_names() {
        for route in &ROUTES {
            assert_eq!(endpoint(route.method, &route.path.replace(PARAMETER, "x")).0, route.endpoint);
        }
        let names: HashSet<_> = ROUTES.iter().map(|route| route.name).collect();
        assert_eq!(names.len(), ROUTES.len());
    }

    #[test]
    fn pages_of_vault_lead_home() {
        assert_eq!(endpoint("GET", "/ui/vault/auth").0, Endpoint::PageFolder);
    }

    #[test]
    fn rejects_unknown_path_and_method() {
        assert!(matches!(resolve("GET", "/ui/nothing"), Err(RequestError::NoSuchPath)));
        assert!(matches!(resolve("GET", "/ui/secrets/%ff"), Err(RequestError::NoSuchPath)));
        assert!(matches!(resolve("GET", "/ui/sign-out"), Err(RequestError::Method(_))));
    }
}
