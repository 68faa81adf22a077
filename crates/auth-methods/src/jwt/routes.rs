//! The routes and forms of the JWT/OIDC auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::{Declaration, Route, token_fields};
use hyperion_vault_core::auth::{AuthMethod, ClusterSetting, JwtConfig, SettingKind};
use hyperion_vault_engine::FieldKind::Json;
use hyperion_vault_engine::{Field, Inputs, join};

use super::api::INERT_CONFIG;
use super::claims::may_admit;
use super::config::ConfigFields;
use super::config_form::KeyFields;
use super::role::{INERT, RoleFields};

pub(crate) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::Jwt,
    types: &[("oidc", "Single sign-on (OIDC)"), ("jwt", "JWT")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", fields: RoleFields::FIELDS }),
    config_form: Some(Form { pattern: "config", fields: CONFIG }),
    may_admit,
    risk: Some(super::openness::risk),
    has_credential: |row, _| !matches!(row, ClusterSetting::JwtConfig(JwtConfig { client_secret: None, .. })),
    ..Declaration::EMPTY
};

const CONFIG: &[Field] = join!(KeyFields::FIELDS, ConfigFields::FIELDS);
const PROVIDER: &[Field] = &[Field::new("provider_config", Json, "").api_only()];

/// Fields that scripts send to the configuration by mistake. Unlike `bound_claims`, none would have kept anyone out: each
/// role accepts only its own audiences and redirect URIs.
const STRAY: &[&str] = &[
    "allowed_redirect_uris",
    "bound_audiences",
    "default_roles",
    "oidc_response_modes",
    "oidc_response_type",
    "token_max_ttl",
    "token_policies",
    "token_ttl",
    "token_type",
];

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::BEGIN_SIGN_ON,
    Route::FINISH_SIGN_ON,
    Route::new(Read, "config", SettingKind::JwtConfig),
    Route::new(Write, "config", SettingKind::JwtConfig)
        .with_fields(join!(CONFIG, PROVIDER))
        .with_inert(INERT_CONFIG)
        .ignoring(STRAY),
    Route::new(List, "role", SettingKind::JwtRole),
    Route::new(Read, "role/{}", SettingKind::JwtRole),
    Route::new(Write, "role/{}", SettingKind::JwtRole)
        .upsert()
        .with_fields(join!(RoleFields::FIELDS, token_fields::FIELDS))
        .with_inert(INERT),
    Route::new(Delete, "role/{}", SettingKind::JwtRole),
    Route::new(List, "group", SettingKind::Group),
    Route::new(Read, "group/{*}", SettingKind::Group),
    Route::new(Write, "group/{*}", SettingKind::Group).upsert(),
    Route::new(Delete, "group/{*}", SettingKind::Group),
];
