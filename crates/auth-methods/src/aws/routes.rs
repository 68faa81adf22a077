//! The routes and forms of the AWS auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::{Declaration, Federation, Route, token_fields};
use hyperion_vault_core::auth::{AuthMethod, SettingKind};
use hyperion_vault_engine::FieldKind::{self, Text};
use hyperion_vault_engine::{Field, Inputs, join};

use super::arn::sso_username;
use super::config::{ClientFields, INERT_CLIENT, INERT_IDENTITY, has_credential};
use super::role::{RoleFields, UNSUPPORTED};

pub(crate) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::named("aws"),
    types: &[("aws", "AWS IAM")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", fields: RoleFields::FIELDS }),
    config_form: Some(Form { pattern: "config/client", fields: ClientFields::FIELDS }),
    federation: Some(Federation { description: "AWS single sign-on", username: sso_username }),
    has_credential,
    ..Declaration::EMPTY
};

const IDENTITY: &[Field] = &[
    Field::new(
        "iam_alias",
        Text,
        "What identifies an entity: `role_id` (default), `unique_id`, `canonical_arn` or `full_arn`.",
    )
    .api_only(),
    Field::new(
        "iam_metadata",
        FieldKind::List,
        "Any of `account_id` and `auth_type` (default), `canonical_arn` and `client_arn`.",
    )
    .api_only(),
    Field::new("ec2_metadata", FieldKind::List, "").api_only(),
];
const ACCOUNT: &[Field] = &[
    Field::new("sts_role", Text, "The IAM role to assume for lookups in the account NAME.").api_only(),
    Field::new("external_id", Text, "The external ID that this role requires.").api_only(),
];

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::new(Read, "config/client", SettingKind::MethodData),
    Route::new(Write, "config/client", SettingKind::MethodData)
        .upsert()
        .with_fields(ClientFields::FIELDS)
        .with_inert(INERT_CLIENT),
    Route::new(Delete, "config/client", SettingKind::MethodData),
    Route::new(Read, "config/identity", SettingKind::MethodData),
    Route::new(Write, "config/identity", SettingKind::MethodData)
        .with_fields(IDENTITY)
        .with_inert(INERT_IDENTITY),
    Route::new(List, "config/sts", SettingKind::MethodData),
    Route::new(Read, "config/sts/{}", SettingKind::MethodData),
    Route::new(Write, "config/sts/{}", SettingKind::MethodData).upsert().with_fields(ACCOUNT),
    Route::new(Delete, "config/sts/{}", SettingKind::MethodData),
    Route::new(List, "role", SettingKind::MethodRole),
    Route::new(List, "roles", SettingKind::MethodRole),
    Route::new(Read, "role/{}", SettingKind::MethodRole),
    Route::new(Write, "role/{}", SettingKind::MethodRole)
        .upsert()
        .with_fields(join!(RoleFields::FIELDS, token_fields::FIELDS))
        .with_inert(UNSUPPORTED),
    Route::new(Delete, "role/{}", SettingKind::MethodRole),
];
