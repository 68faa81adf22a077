//! The routes and forms of the TLS certificate auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::{Form, Input, InputKind};
use hyperion_vault_auth::{Declaration, Route};
use hyperion_vault_core::auth::{AuthKind, AuthMethod};

pub(super) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::Certificate,
    types: &[("cert", "Client certificate")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "certs/{}", inputs: ROLE_INPUTS }),
    ..Declaration::EMPTY
};

const ROUTES: &[Route] = &[
    Route::LOGIN,
    Route::new(Read, "config", AuthKind::CertificateConfig),
    Route::new(Write, "config", AuthKind::CertificateConfig),
    Route::new(List, "certs", AuthKind::CertificateRole),
    Route::new(Read, "certs/{}", AuthKind::CertificateRole),
    Route::new(Write, "certs/{}", AuthKind::CertificateRole),
    Route::new(Delete, "certs/{}", AuthKind::CertificateRole),
    Route::new(List, "crls", AuthKind::Crl),
    Route::new(Read, "crls/{}", AuthKind::Crl),
    Route::new(Write, "crls/{}", AuthKind::Crl),
    Route::new(Delete, "crls/{}", AuthKind::Crl),
];

const ROLE_INPUTS: &[Input] = &[
    Input::new("certificate", "Trusted certificate", InputKind::Document)
        .hint("A CA certificate or the client's own, in PEM."),
    Input::new("allowed_common_names", "Allowed common names", InputKind::List).key("common_names"),
    Input::new("allowed_dns_sans", "Allowed DNS names", InputKind::List).key("dns_names"),
    Input::new("allowed_uri_sans", "Allowed URIs", InputKind::List).key("uris"),
];
