//! Error responses of the native API.

use axum::http::HeaderValue;
use axum::http::header::WWW_AUTHENTICATE;
use axum::response::Response;
use hyperion_vault_api::error::ErrorBody;
use hyperion_vault_app::error::{AppError, TokenProblem};
use hyperion_vault_core::redact::mask_in_place;
use hyperion_vault_pipeline::{RequestError, respond};

const UNAUTHENTICATED: &str =
    "authentication required: send a valid token as `Authorization: Bearer <token>`";

/// Renders `error` as a JSON response with its status code.
pub fn response(error: &RequestError) -> Response {
    let mut text = message(error);
    mask_in_place(&mut text);
    let mut response = respond::json(error.status(), &ErrorBody { error: text });
    if matches!(error, RequestError::App(AppError::Unauthenticated { .. })) {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

fn message(error: &RequestError) -> String {
    let RequestError::App(error) = error else { return error.to_string() };
    match error {
        AppError::Unauthenticated { token: TokenProblem::Address(client), detail } => {
            format!("{UNAUTHENTICATED}; {detail}; the server saw {client}")
        }
        AppError::Unauthenticated { .. } => UNAUTHENTICATED.to_owned(),
        AppError::OtherVersion { current } => {
            format!("If-Match does not match the current version ({current})")
        }
        AppError::Replaced => {
            "the secret in If-Match was deleted, and a new secret now has its name".to_owned()
        }
        AppError::NoVersionExpected => {
            "weak tags (W/) in If-Match don't match: send the ETag without W/".to_owned()
        }
        AppError::NotForced(reason) => format!("{reason}; use ?force=true to proceed anyway"),
        other => other.to_string(),
    }
}
