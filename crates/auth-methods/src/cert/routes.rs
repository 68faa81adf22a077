//! The routes and forms of the TLS certificate auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::{Declaration, Route, token_fields};
use hyperion_vault_core::auth::{AuthMethod, SettingKind};
use hyperion_vault_engine::FieldKind::{Flag, Lines, Text};
use hyperion_vault_engine::{Field, Inputs, join};

use super::api::INERT_CONFIG;
use super::role::{INERT, RoleFields};

pub(crate) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::Certificate,
    types: &[("cert", "Client certificate")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "certs/{}", fields: RoleFields::FIELDS }),
    ..Declaration::EMPTY
};

const CONFIG: &[Field] = &[
    Field::new("disable_binding", Flag, "Allows a renewal without the certificate of the login.")
        .cleared_by_null()
        .api_only(),
    Field::new("enable_identity_alias_metadata", Flag, "Copies the token's metadata to the entity's alias.")
        .api_only(),
];
const CRL: &[Field] = &[
    Field::new(
        "crl",
        Lines,
        "Revocation lists of outside CAs, in PEM. Each replaces only the earlier list of its own CA.",
    )
    .api_only(),
    Field::new("url", Text, "").api_only(),
];

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::new(Read, "config", SettingKind::CertificateConfig),
    Route::new(Write, "config", SettingKind::CertificateConfig).with_fields(CONFIG).with_inert(INERT_CONFIG),
    Route::new(List, "certs", SettingKind::CertificateRole),
    Route::new(Read, "certs/{}", SettingKind::CertificateRole),
    Route::new(Write, "certs/{}", SettingKind::CertificateRole)
        .with_fields(join!(RoleFields::FIELDS, token_fields::FIELDS))
        .with_inert(INERT),
    Route::new(Delete, "certs/{}", SettingKind::CertificateRole),
    Route::new(List, "crls", SettingKind::Crl),
    Route::new(Read, "crls/{}", SettingKind::Crl),
    Route::new(Write, "crls/{}", SettingKind::Crl).with_fields(CRL),
    Route::new(Delete, "crls/{}", SettingKind::Crl),
];
