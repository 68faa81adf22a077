//! The routes and forms of the AWS auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::{Declaration, Federation, Route};
use hyperion_vault_core::auth::{AuthKind, AuthMethod};
use hyperion_vault_engine::Inputs;

use super::arn::sso_username;
use super::config::ClientFields;
use super::role::RoleFields;

pub(crate) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::named("aws"),
    types: &[("aws", "AWS IAM")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", fields: RoleFields::FIELDS }),
    config_form: Some(Form { pattern: "config/client", fields: ClientFields::FIELDS }),
    federation: Some(Federation { description: "AWS single sign-on", username: sso_username }),
    ..Declaration::EMPTY
};

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::new(Read, "config/client", AuthKind::MethodData),
    Route::new(Write, "config/client", AuthKind::MethodData).upsert(),
    Route::new(Delete, "config/client", AuthKind::MethodData),
    Route::new(Read, "config/identity", AuthKind::MethodData),
    Route::new(Write, "config/identity", AuthKind::MethodData),
    Route::new(List, "config/sts", AuthKind::MethodData),
    Route::new(Read, "config/sts/{}", AuthKind::MethodData),
    Route::new(Write, "config/sts/{}", AuthKind::MethodData).upsert(),
    Route::new(Delete, "config/sts/{}", AuthKind::MethodData),
    Route::new(List, "role", AuthKind::MethodRole),
    Route::new(List, "roles", AuthKind::MethodRole),
    Route::new(Read, "role/{}", AuthKind::MethodRole),
    Route::new(Write, "role/{}", AuthKind::MethodRole).upsert(),
    Route::new(Delete, "role/{}", AuthKind::MethodRole),
];
