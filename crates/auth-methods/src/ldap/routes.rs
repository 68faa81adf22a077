//! The routes and forms of the LDAP auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::groups::UserFields;
use hyperion_vault_auth::{Declaration, Route, token_fields};
use hyperion_vault_core::auth::{AuthKind, AuthMethod};
use hyperion_vault_engine::{Inputs, join};

use super::config;

pub(crate) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::named("ldap"),
    types: &[("ldap", "LDAP or Active Directory")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "users/{}", fields: UserFields::FIELDS }),
    config_form: Some(Form { pattern: "config", fields: config::FIELDS }),
    has_credential: config::has_credential,
    ..Declaration::EMPTY
};

const ROUTES: &[Route] = &[
    Route::PASSWORD_LOGIN,
    Route::new(Read, "config", AuthKind::MethodRole),
    Route::new(Write, "config", AuthKind::MethodRole)
        .with_fields(join!(config::FIELDS, token_fields::FIELDS)),
    Route::new(Read, "check/{}", AuthKind::MethodData),
    Route::new(List, "groups", AuthKind::Group),
    Route::new(Read, "groups/{*}", AuthKind::Group),
    Route::new(Write, "groups/{*}", AuthKind::Group),
    Route::new(Delete, "groups/{*}", AuthKind::Group),
    Route::new(List, "users", AuthKind::UserMapping),
    Route::new(Read, "users/{}", AuthKind::UserMapping),
    Route::new(Write, "users/{}", AuthKind::UserMapping),
    Route::new(Delete, "users/{}", AuthKind::UserMapping),
];
