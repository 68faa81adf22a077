//! The routes and forms of the JWT/OIDC auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::{Form, Input, InputKind};
use hyperion_vault_auth::{Declaration, Route};
use hyperion_vault_core::auth::{AuthKind, AuthMethod};

pub(super) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::Jwt,
    types: &[("oidc", "Single sign-on (OIDC)"), ("jwt", "JWT")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", inputs: ROLE_INPUTS }),
    config_form: Some(Form { pattern: "config", inputs: CONFIG_INPUTS }),
    ..Declaration::EMPTY
};

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::BEGIN_SIGN_ON,
    Route::FINISH_SIGN_ON,
    Route::new(Read, "config", AuthKind::JwtConfig),
    Route::new(Write, "config", AuthKind::JwtConfig),
    Route::new(List, "role", AuthKind::JwtRole),
    Route::new(Read, "role/{}", AuthKind::JwtRole),
    Route::new(Write, "role/{}", AuthKind::JwtRole).upsert(),
    Route::new(Delete, "role/{}", AuthKind::JwtRole),
    Route::new(List, "group", AuthKind::Group),
    Route::new(Read, "group/{*}", AuthKind::Group),
    Route::new(Write, "group/{*}", AuthKind::Group).upsert(),
    Route::new(Delete, "group/{*}", AuthKind::Group),
];

const ROLE_TYPES: [(&str, &str); 2] = [("jwt", "A JWT, as from a CI job"), ("oidc", "Single sign-on")];
const MATCHING: [(&str, &str); 2] = [("string", "Exactly"), ("glob", "With * as a wildcard")];
const KEY_SOURCES: [(&str, &str); 3] = [
    ("discovery", "The issuer's URL (discovery)"),
    ("jwks", "The URL of a key set"),
    ("pem", "Public keys in PEM"),
];

const ROLE_INPUTS: &[Input] = &[
    Input::new("role_type", "Logs in with", InputKind::Choice(&ROLE_TYPES)).key("type"),
    Input::new("user_claim", "User claim", InputKind::Text).with_default("sub"),
    Input::new("bound_audiences", "Allowed audiences", InputKind::List).key("audiences"),
    Input::new("bound_subject", "Required subject", InputKind::Text).key("subject"),
    Input::new("bound_claims", "Required claims", InputKind::Pairs).key("claims"),
    Input::new("bound_claims_type", "Claims match", InputKind::Choice(&MATCHING)).key("matching"),
    Input::new("groups_claim", "Groups claim", InputKind::Text),
    Input::new("allowed_redirect_uris", "Redirect URIs", InputKind::List)
        .key("redirects")
        .hint("One per line. Only for single sign-on, as are the scopes."),
    Input::new("oidc_scopes", "Scopes", InputKind::List).key("scopes"),
];

const CONFIG_INPUTS: &[Input] = &[
    Input::new("source", "Keys come from", InputKind::Choice(&KEY_SOURCES)),
    Input::new("keys", "URL or keys", InputKind::Document),
    Input::new("ca", "CA certificate", InputKind::Document).hint("In PEM, for a private CA."),
    Input::new("bound_issuer", "Required issuer", InputKind::Text).key("issuer"),
    Input::new("default_role", "Default login role", InputKind::Text)
        .hint("Single sign-on to the web UI uses this role."),
    Input::new("oidc_client_id", "Client ID", InputKind::Text)
        .key("client_id")
        .hint("Only for single sign-on."),
    Input::new("oidc_client_secret", "Client secret", InputKind::Secret).key("client_secret"),
];
