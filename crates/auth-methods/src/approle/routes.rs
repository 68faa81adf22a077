//! The routes and forms of the `AppRole` auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::transition::AT_SOURCE;
use hyperion_vault_auth::{Declaration, Route, token_fields};
use hyperion_vault_core::auth::{AuthMethod, ClusterSetting, SettingKind};
use hyperion_vault_engine::FieldKind::{self, Duration, Number, Text};
use hyperion_vault_engine::{Field, Inputs, join};

use super::role::RoleFields;

pub(crate) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::AppRole,
    types: &[("approle", "AppRole")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", fields: RoleFields::FIELDS }),
    // With secret IDs, a role ID is not a credential.
    has_credential: |row, _| !matches!(row, ClusterSetting::AppRole(role) if role.needs_secret_id),
    ..Declaration::EMPTY
};

const SECRET_ID: Field = Field::new("secret_id", Text, "The secret ID.").api_only().secret();
const ACCESSOR: &[Field] =
    &[Field::new("secret_id_accessor", Text, "The accessor of the secret ID.").api_only()];
const NEW_SECRET_ID: &[Field] = &[
    Field::new("ttl", Duration, "A lifetime within that of the role.").api_only(),
    Field::new("num_uses", Number, "A number of logins within that of the role.").api_only(),
    Field::new("cidr_list", FieldKind::List, "The addresses that may log in.").api_only(),
    Field::new("token_bound_cidrs", FieldKind::List, "The addresses that may use the token.").api_only(),
    Field::new("metadata", Text, "Strings for the metadata of its tokens.").api_only(),
];

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::transition(Read, "transition"),
    Route::transition(Write, "transition"),
    Route::transition(Delete, "transition"),
    Route::new(List, "role", SettingKind::AppRole),
    Route::new(Read, "role/{}", SettingKind::AppRole),
    Route::new(Write, "role/{}", SettingKind::AppRole).upsert().with_fields(join!(
        RoleFields::FIELDS,
        token_fields::FIELDS,
        [AT_SOURCE].as_slice()
    )),
    Route::new(Delete, "role/{}", SettingKind::AppRole),
    Route::new(Write, "role/{}/role-id", SettingKind::AppRole)
        .with_fields(&[Field::find(RoleFields::FIELDS, "role_id")]),
    Route::secret_ids(Read, "role/{}/role-id"),
    Route::secret_ids(List, "role/{}/secret-id"),
    Route::secret_ids(Write, "role/{}/secret-id").with_fields(NEW_SECRET_ID),
    Route::secret_ids(Write, "role/{}/custom-secret-id")
        .with_fields(join!([SECRET_ID.credential()].as_slice(), NEW_SECRET_ID)),
    Route::secret_ids(Write, "role/{}/secret-id/lookup").with_fields(&[SECRET_ID]),
    Route::secret_ids(Write, "role/{}/secret-id/destroy").with_fields(&[SECRET_ID]),
    Route::secret_ids(Write, "role/{}/secret-id-accessor/lookup").with_fields(ACCESSOR),
    Route::secret_ids(Write, "role/{}/secret-id-accessor/destroy").with_fields(ACCESSOR),
    Route::secret_ids(Write, "tidy/secret-id"),
    Route::field(Read, "role/{}/local-secret-ids", SettingKind::AppRole),
    Route::field(Read, "role/{}/bind-secret-id", SettingKind::AppRole),
    Route::field(Write, "role/{}/bind-secret-id", SettingKind::AppRole),
    Route::field(Delete, "role/{}/bind-secret-id", SettingKind::AppRole),
    Route::field(Read, "role/{}/bound-cidr-list", SettingKind::AppRole),
    Route::field(Write, "role/{}/bound-cidr-list", SettingKind::AppRole),
    Route::field(Delete, "role/{}/bound-cidr-list", SettingKind::AppRole),
    Route::field(Read, "role/{}/period", SettingKind::AppRole),
    Route::field(Write, "role/{}/period", SettingKind::AppRole),
    Route::field(Delete, "role/{}/period", SettingKind::AppRole),
    Route::field(Read, "role/{}/policies", SettingKind::AppRole),
    Route::field(Write, "role/{}/policies", SettingKind::AppRole),
    Route::field(Delete, "role/{}/policies", SettingKind::AppRole),
    Route::field(Read, "role/{}/secret-id-bound-cidrs", SettingKind::AppRole),
    Route::field(Write, "role/{}/secret-id-bound-cidrs", SettingKind::AppRole),
    Route::field(Delete, "role/{}/secret-id-bound-cidrs", SettingKind::AppRole),
    Route::field(Read, "role/{}/secret-id-num-uses", SettingKind::AppRole),
    Route::field(Write, "role/{}/secret-id-num-uses", SettingKind::AppRole),
    Route::field(Delete, "role/{}/secret-id-num-uses", SettingKind::AppRole),
    Route::field(Read, "role/{}/secret-id-ttl", SettingKind::AppRole),
    Route::field(Write, "role/{}/secret-id-ttl", SettingKind::AppRole),
    Route::field(Delete, "role/{}/secret-id-ttl", SettingKind::AppRole),
    Route::field(Read, "role/{}/token-bound-cidrs", SettingKind::AppRole),
    Route::field(Write, "role/{}/token-bound-cidrs", SettingKind::AppRole),
    Route::field(Delete, "role/{}/token-bound-cidrs", SettingKind::AppRole),
    Route::field(Read, "role/{}/token-max-ttl", SettingKind::AppRole),
    Route::field(Write, "role/{}/token-max-ttl", SettingKind::AppRole),
    Route::field(Delete, "role/{}/token-max-ttl", SettingKind::AppRole),
    Route::field(Read, "role/{}/token-num-uses", SettingKind::AppRole),
    Route::field(Write, "role/{}/token-num-uses", SettingKind::AppRole),
    Route::field(Delete, "role/{}/token-num-uses", SettingKind::AppRole),
    Route::field(Read, "role/{}/token-ttl", SettingKind::AppRole),
    Route::field(Write, "role/{}/token-ttl", SettingKind::AppRole),
    Route::field(Delete, "role/{}/token-ttl", SettingKind::AppRole),
];
