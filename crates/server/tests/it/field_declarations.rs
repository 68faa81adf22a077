//! Checks what the registered engines and auth methods declare about their fields.

use std::collections::BTreeSet;
use std::sync::Arc;

use hyperion_vault_core::state::{FEATURE_LEVEL, FIRST_FEATURE_LEVEL};
use hyperion_vault_engine::{Engine, Field, Route};
use hyperion_vault_server::{auth_methods, engines};

/// Each line has an operation and its fields.
const RELEASED: &str = include_str!("../vectors/released_fields.txt");

fn registered() -> Vec<Arc<dyn Engine>> {
    engines()
}

fn engine_routes() -> Vec<&'static Route> {
    registered().iter().flat_map(|engine| engine.routes()).collect()
}

/// Returns every field with its operation.
fn declared() -> Vec<(String, &'static Field)> {
    let mut all = Vec::new();
    for route in engine_routes() {
        all.extend(route.fields.iter().map(|field| (route.action.to_owned(), field)));
    }
    for method in auth_methods::registered().iter().map(|method| method.declaration()) {
        let (kind, _) = method.types.last().unwrap();
        for route in method.routes {
            all.extend(route.fields.iter().map(|field| (format!("{kind}/{}", route.pattern), field)));
        }
    }
    all
}

#[test]
fn a_new_field_has_the_newest_level_and_a_released_one_has_none() {
    let mut released = BTreeSet::new();
    for (operation, fields) in RELEASED.lines().map(|line| line.split_once(": ").unwrap()) {
        released.extend(fields.split(' ').map(|name| format!("{operation}: {name}")));
    }
    let mut removed = released.clone();
    let mut wrong = BTreeSet::new();
    for (operation, field) in declared() {
        let name = format!("{operation}: {}", field.name);
        removed.remove(&name);
        let is_new = !released.contains(&name);
        if field.since != if is_new { FEATURE_LEVEL } else { FIRST_FEATURE_LEVEL } {
            wrong.insert(format!("{name}@{}", field.since));
        }
    }
    assert!(
        wrong.is_empty(),
        "declare a new field with since({FEATURE_LEVEL}), and list only released ones in released_fields.txt: {wrong:#?}"
    );
    assert!(removed.is_empty(), "released fields must stay: {removed:#?}");
}

/// Offboarding finds what someone gave to an engine through the disclosure of the route.
#[test]
fn engine_routes_that_take_credentials_have_remedies() {
    for route in engine_routes() {
        let takes_credential = route.fields.iter().any(|field| field.is_credential);
        assert!(!takes_credential || route.remedy().is_some(), "{}", route.action);
        assert!(takes_credential || route.remedy().is_none() || route.discloses(), "{}", route.action);
    }
}

#[test]
fn a_secret_input_is_a_credential_unless_it_is_public_or_not_kept() {
    let others = declared().into_iter().filter(|(_, field)| field.is_secret && !field.is_credential);
    let others = others
        .map(|(operation, field)| format!("{} {}", operation.split(['.', '/']).next().unwrap(), field.name));
    let expected = [
        "approle secret_id",
        "database password",
        "database self_managed_password",
        "identity_tokens token",
        "ldap client_tls_cert",
        "pki private_key",
        "transit batch_input",
        "transit input",
        "transit plaintext",
    ];
    assert_eq!(Vec::from_iter(BTreeSet::from_iter(others)), expected);
}

/// Audit records name the first credential of a setting by its path alone, so a new one must come last.
#[test]
fn credentials_of_auth_methods_keep_their_order() {
    let found =
        declared().into_iter().filter(|(operation, field)| field.is_credential && operation.contains('/'));
    let expected = [
        "userpass/transition token",
        "userpass/transition client_pem",
        "userpass/users/{} password",
        "userpass/users/{}/password password",
        "ldap/config bindpass",
        "ldap/config client_tls_key",
        "jwt/config oidc_client_secret",
        "kubernetes/config token_reviewer_jwt",
        "aws/config/client secret_key",
        "approle/transition token",
        "approle/transition client_pem",
        "approle/role/{} role_id",
        "approle/role/{}/role-id role_id",
        "approle/role/{}/custom-secret-id secret_id",
    ];
    assert_eq!(
        Vec::from_iter(found.map(|(operation, field)| format!("{operation} {}", field.name))),
        expected
    );
}
