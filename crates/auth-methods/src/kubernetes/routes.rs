//! The routes and forms of the Kubernetes auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::{Form, Input, InputKind};
use hyperion_vault_auth::{Declaration, Route};
use hyperion_vault_core::auth::{AuthKind, AuthMethod};

pub(super) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::Kubernetes,
    types: &[("kubernetes", "Kubernetes")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "role/{}", inputs: ROLE_INPUTS }),
    config_form: Some(Form { pattern: "config", inputs: CONFIG_INPUTS }),
    refuses_as_denied: true,
};

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::new(Read, "config", AuthKind::KubernetesConfig),
    Route::new(Write, "config", AuthKind::KubernetesConfig),
    Route::new(List, "role", AuthKind::KubernetesRole),
    Route::new(Read, "role/{}", AuthKind::KubernetesRole),
    Route::new(Write, "role/{}", AuthKind::KubernetesRole).upsert(),
    Route::new(Delete, "role/{}", AuthKind::KubernetesRole),
];

const ROLE_INPUTS: &[Input] = &[
    Input::new("bound_service_account_names", "Service accounts", InputKind::List).key("accounts"),
    Input::new("bound_service_account_namespaces", "Namespaces", InputKind::List).key("namespaces"),
    Input::new(super::SELECTOR_FIELD, "Namespace selector", InputKind::Document)
        .hint("Also allows namespaces by label, as in matchLabels: {team: shop}."),
    Input::new("audience", "Audience", InputKind::Text),
];

const CONFIG_INPUTS: &[Input] = &[
    Input::new("kubernetes_host", "API server", InputKind::Text)
        .key("host")
        .hint("In the vault's own cluster, https://kubernetes.default.svc."),
    Input::new("kubernetes_ca_cert", "CA certificate", InputKind::Document)
        .key("ca")
        .hint("In PEM, for a private CA."),
    Input::new("token_reviewer_jwt", "Reviewer token", InputKind::Secret).key("reviewer_token"),
];
