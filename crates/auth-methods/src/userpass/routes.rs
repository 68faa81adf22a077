//! The routes and forms of the username and password auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::transition::AT_SOURCE;
use hyperion_vault_auth::{Declaration, END_LOGINS, Route, token_fields};
use hyperion_vault_core::auth::{AuthMethod, SettingKind};
use hyperion_vault_engine::{Field, FieldKind, Inputs, join};

use super::api::UserFields;

pub(crate) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::UserPass,
    types: &[("userpass", "Username and password")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "users/{}", fields: UserFields::FIELDS }),
    ..Declaration::EMPTY
};

const POLICIES: &[Field] = &[
    Field::new("token_policies", FieldKind::List, "The user's policies.").cleared_by_null().api_only(),
    Field::new("policies", FieldKind::List, "").cleared_by_null().api_only(),
];

const ROUTES: &[Route] = &[
    Route::PASSWORD_LOGIN,
    Route::transition(Read, "transition"),
    Route::transition(Write, "transition"),
    Route::transition(Delete, "transition"),
    Route::new(List, "users", SettingKind::User),
    Route::new(Read, "users/{}", SettingKind::User),
    Route::new(Write, "users/{}", SettingKind::User).upsert().with_fields(join!(
        UserFields::FIELDS,
        token_fields::FIELDS,
        [AT_SOURCE].as_slice()
    )),
    Route::new(Delete, "users/{}", SettingKind::User),
    Route::new(Write, "users/{}/password", SettingKind::User)
        .ignoring(&USER_FIELDS)
        .with_fields(join!(UserFields::FIELDS, [END_LOGINS].as_slice())),
    Route::new(Write, "users/{}/policies", SettingKind::User).ignoring(&USER_FIELDS).with_fields(POLICIES),
];

/// The fields of a user that would otherwise be refused as unsupported limits.
const USER_FIELDS: [&str; 11] = [
    "bound_cidrs",
    "token_bound_cidrs",
    "token_explicit_max_ttl",
    "token_max_ttl",
    "token_no_default_policy",
    "token_num_uses",
    "token_period",
    "token_policies",
    "token_roles",
    "token_ttl",
    "token_type",
];
