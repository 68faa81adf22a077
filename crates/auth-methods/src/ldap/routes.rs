//! The routes and forms of the LDAP auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::groups::UserFields;
use hyperion_vault_auth::{Declaration, Route, token_fields};
use hyperion_vault_core::auth::{AuthMethod, SettingKind};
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
    Route::new(Read, "config", SettingKind::MethodRole),
    Route::new(Write, "config", SettingKind::MethodRole)
        .with_fields(join!(config::FIELDS, token_fields::FIELDS)),
    Route::new(Read, "check/{}", SettingKind::MethodData),
    Route::new(List, "groups", SettingKind::Group),
    Route::new(Read, "groups/{*}", SettingKind::Group),
    Route::new(Write, "groups/{*}", SettingKind::Group),
    Route::new(Delete, "groups/{*}", SettingKind::Group),
    Route::new(List, "users", SettingKind::UserMapping),
    Route::new(Read, "users/{}", SettingKind::UserMapping),
    Route::new(Write, "users/{}", SettingKind::UserMapping),
    Route::new(Delete, "users/{}", SettingKind::UserMapping),
];
