//! The routes and forms of the AWS auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::{Form, Input, InputKind};
use hyperion_vault_auth::{Declaration, Route};
use hyperion_vault_core::auth::{AuthKind, AuthMethod};

pub(super) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::named("aws"),
    types: &[("aws", "AWS IAM")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", inputs: ROLE_INPUTS }),
    config_form: Some(Form { pattern: "config/client", inputs: CONFIG_INPUTS }),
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

const ROLE_INPUTS: &[Input] = &[
    Input::new("bound_iam_principal_arn", "IAM roles and users", InputKind::List)
        .hint("ARNs such as arn:aws:iam::123456789012:role/shop. Each may end with *."),
    Input::new("resolve_aws_unique_ids", "Bind to unique IDs", InputKind::Flag)
        .with_default("true")
        .hint("Refuses a principal that is recreated under the same name. The vault needs iam:GetRole or iam:GetUser."),
];

const CONFIG_INPUTS: &[Input] = &[
    Input::new("iam_server_id_header_value", "Server ID", InputKind::Text)
        .hint("Clients must sign this value, such as the vault's host name, so that other servers cannot replay their logins here."),
    Input::new("access_key", "Access key ID", InputKind::Text)
        .hint("For looking up roles and users in IAM. By default, the server's own AWS credentials are used."),
    Input::new("secret_key", "Secret access key", InputKind::Secret),
    Input::new("sts_endpoint", "STS endpoint", InputKind::Text).hint("By default, that of the region for which a login is signed."),
    Input::new("iam_endpoint", "IAM endpoint", InputKind::Text),
];
