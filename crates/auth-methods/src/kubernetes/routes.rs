//! The routes and forms of the Kubernetes auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::{Declaration, Route, token_fields};
use hyperion_vault_core::auth::{AuthMethod, ClusterSetting, KubernetesConfig, SettingKind};
use hyperion_vault_engine::{Inputs, join};

use super::api::{ConfigFields, INERT_CONFIG};
use super::role::{RoleFields, risk};

pub(crate) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::Kubernetes,
    types: &[("kubernetes", "Kubernetes")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", fields: RoleFields::FIELDS }),
    config_form: Some(Form { pattern: "config", fields: ConfigFields::FIELDS }),
    refuses_as_denied: true,
    risk: Some(|_, row| Ok(if let ClusterSetting::KubernetesRole(role) = row { risk(role) } else { None })),
    has_credential: |row, _| {
        !matches!(row, ClusterSetting::KubernetesConfig(KubernetesConfig { reviewer_jwt: None, .. }))
    },
    ..Declaration::EMPTY
};

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::new(Read, "config", SettingKind::KubernetesConfig),
    Route::new(Write, "config", SettingKind::KubernetesConfig)
        .with_fields(ConfigFields::FIELDS)
        .with_inert(INERT_CONFIG)
        .ignoring(&["token_reviewer_jwt_set"]),
    Route::new(List, "role", SettingKind::KubernetesRole),
    Route::new(Read, "role/{}", SettingKind::KubernetesRole),
    Route::new(Write, "role/{}", SettingKind::KubernetesRole)
        .upsert()
        .with_fields(join!(RoleFields::FIELDS, token_fields::FIELDS)),
    Route::new(Delete, "role/{}", SettingKind::KubernetesRole),
];
