//! Resolves a method and path to an endpoint.

use hyperion_vault_pipeline::{Matched, RequestError, router};

use crate::endpoints::{Endpoint, ROUTES};

pub(crate) fn resolve(method: &str, path: &str) -> Result<Matched<Endpoint>, RequestError> {
    router::resolve(&ROUTES, method, path, |_| true)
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
    fn a_folder_ends_in_a_slash_and_a_secret_does_not() {
        assert_eq!(endpoint("GET", "/ui/secrets/"), (Endpoint::PageSecrets, String::new()));
        assert_eq!(endpoint("GET", "/ui/secrets/a/b/"), (Endpoint::PageSecretsIn, "a/b".to_owned()));
        assert_eq!(endpoint("GET", "/ui/secrets/a/b%20c"), (Endpoint::PageSecret, "a/b c".to_owned()));
        assert_eq!(endpoint("POST", "/ui/secrets/a"), (Endpoint::PageSecretDo, "a".to_owned()));
    }

    #[test]
    fn every_route_is_found_by_its_own_path_and_has_a_name_of_its_own() {
        for route in &ROUTES {
            assert_eq!(endpoint(route.method, &route.path.replace(PARAMETER, "x")).0, route.endpoint);
        }
        let names: HashSet<_> = ROUTES.iter().map(|route| route.name).collect();
        assert_eq!(names.len(), ROUTES.len());
    }

    #[test]
    fn what_is_not_there_says_so() {
        assert!(matches!(resolve("GET", "/ui/nothing"), Err(RequestError::NoSuchPath)));
        assert!(matches!(resolve("GET", "/ui/secrets/%ff"), Err(RequestError::NoSuchPath)));
        assert!(matches!(resolve("GET", "/ui/sign-out"), Err(RequestError::Method(_))));
    }
}
