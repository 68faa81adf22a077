//! The routes and forms of the `AppRole` auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::Form;
use hyperion_vault_auth::{Declaration, Route};
use hyperion_vault_core::auth::{AuthKind, AuthMethod};
use hyperion_vault_engine::Inputs;

use super::role::RoleFields;

pub(crate) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::AppRole,
    types: &[("approle", "AppRole")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", fields: RoleFields::FIELDS }),
    ..Declaration::EMPTY
};

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::transition(Read, "transition"),
    Route::transition(Write, "transition"),
    Route::transition(Delete, "transition"),
    Route::new(List, "role", AuthKind::AppRole),
    Route::new(Read, "role/{}", AuthKind::AppRole),
    Route::new(Write, "role/{}", AuthKind::AppRole).upsert(),
    Route::new(Delete, "role/{}", AuthKind::AppRole),
    Route::new(Write, "role/{}/role-id", AuthKind::AppRole),
    Route::secret_ids(Read, "role/{}/role-id"),
    Route::secret_ids(List, "role/{}/secret-id"),
    Route::secret_ids(Write, "role/{}/secret-id"),
    Route::secret_ids(Write, "role/{}/custom-secret-id"),
    Route::secret_ids(Write, "role/{}/secret-id/lookup"),
    Route::secret_ids(Write, "role/{}/secret-id/destroy"),
    Route::secret_ids(Write, "role/{}/secret-id-accessor/lookup"),
    Route::secret_ids(Write, "role/{}/secret-id-accessor/destroy"),
    Route::secret_ids(Write, "tidy/secret-id"),
    Route::field(Read, "role/{}/local-secret-ids", AuthKind::AppRole),
    Route::field(Read, "role/{}/bind-secret-id", AuthKind::AppRole),
    Route::field(Write, "role/{}/bind-secret-id", AuthKind::AppRole),
    Route::field(Delete, "role/{}/bind-secret-id", AuthKind::AppRole),
    Route::field(Read, "role/{}/bound-cidr-list", AuthKind::AppRole),
    Route::field(Write, "role/{}/bound-cidr-list", AuthKind::AppRole),
    Route::field(Delete, "role/{}/bound-cidr-list", AuthKind::AppRole),
    Route::field(Read, "role/{}/period", AuthKind::AppRole),
    Route::field(Write, "role/{}/period", AuthKind::AppRole),
    Route::field(Delete, "role/{}/period", AuthKind::AppRole),
    Route::field(Read, "role/{}/policies", AuthKind::AppRole),
    Route::field(Write, "role/{}/policies", AuthKind::AppRole),
    Route::field(Delete, "role/{}/policies", AuthKind::AppRole),
    Route::field(Read, "role/{}/secret-id-bound-cidrs", AuthKind::AppRole),
    Route::field(Write, "role/{}/secret-id-bound-cidrs", AuthKind::AppRole),
    Route::field(Delete, "role/{}/secret-id-bound-cidrs", AuthKind::AppRole),
    Route::field(Read, "role/{}/secret-id-num-uses", AuthKind::AppRole),
    Route::field(Write, "role/{}/secret-id-num-uses", AuthKind::AppRole),
    Route::field(Delete, "role/{}/secret-id-num-uses", AuthKind::AppRole),
    Route::field(Read, "role/{}/secret-id-ttl", AuthKind::AppRole),
    Route::field(Write, "role/{}/secret-id-ttl", AuthKind::AppRole),
    Route::field(Delete, "role/{}/secret-id-ttl", AuthKind::AppRole),
    Route::field(Read, "role/{}/token-bound-cidrs", AuthKind::AppRole),
    Route::field(Write, "role/{}/token-bound-cidrs", AuthKind::AppRole),
    Route::field(Delete, "role/{}/token-bound-cidrs", AuthKind::AppRole),
    Route::field(Read, "role/{}/token-max-ttl", AuthKind::AppRole),
    Route::field(Write, "role/{}/token-max-ttl", AuthKind::AppRole),
    Route::field(Delete, "role/{}/token-max-ttl", AuthKind::AppRole),
    Route::field(Read, "role/{}/token-num-uses", AuthKind::AppRole),
    Route::field(Write, "role/{}/token-num-uses", AuthKind::AppRole),
    Route::field(Delete, "role/{}/token-num-uses", AuthKind::AppRole),
    Route::field(Read, "role/{}/token-ttl", AuthKind::AppRole),
    Route::field(Write, "role/{}/token-ttl", AuthKind::AppRole),
    Route::field(Delete, "role/{}/token-ttl", AuthKind::AppRole),
];
