//! The routes and forms of the `AppRole` auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::{Form, Input, InputKind};
use hyperion_vault_auth::{Declaration, Route};
use hyperion_vault_core::auth::{AuthKind, AuthMethod};

pub(super) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::AppRole,
    types: &[("approle", "AppRole")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", inputs: ROLE_INPUTS }),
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
];

const ROLE_INPUTS: &[Input] = &[
    Input::new("secret_id_ttl", "Secret ID lifetime", InputKind::Duration("unlimited")),
    Input::new("secret_id_num_uses", "Logins per secret ID", InputKind::Count)
        .key("secret_id_uses")
        .hint("Leave empty for no limit."),
];
