//! Serves the OpenAPI document and the embedded Swagger UI.

use std::sync::{Arc, LazyLock};

use axum::body::Body;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use hyperion_vault_app::error::AppError;
use hyperion_vault_pipeline::{Call, respond};
use utoipa_swagger_ui::{Config, SwaggerFile, serve};

use crate::{HandlerResult, openapi};

const DESCRIPTION_PATH: &str = "/v1/openapi.json";
const PAGE: &str = "index.html";
/// Restricts the page to its own assets. Swagger UI needs inline styles.
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; frame-ancestors 'none'",
);

static DESCRIPTION: LazyLock<serde_json::Value> =
    LazyLock::new(|| serde_json::to_value(openapi::document(env!("CARGO_PKG_VERSION"))).unwrap_or_default());
static VIEWER: LazyLock<Arc<Config<'static>>> = LazyLock::new(|| Arc::new(Config::from(DESCRIPTION_PATH)));

pub(crate) async fn describe(call: &mut Call) -> HandlerResult {
    call.no_query()?;
    Ok(respond::json(StatusCode::OK, &*DESCRIPTION))
}

pub(crate) async fn view(call: &mut Call) -> HandlerResult {
    call.no_query()?;
    let page = file(PAGE)?;
    // The page uses relative URLs, but is served without a trailing slash.
    let page = String::from_utf8_lossy(&page.bytes).replacen("<head>", "<head><base href=\"/docs/\">", 1);
    Ok(with_policy(Body::from(page), HeaderValue::from_static("text/html; charset=utf-8")))
}

pub(crate) async fn view_file(call: &mut Call) -> HandlerResult {
    call.no_query()?;
    let found = file(&call.parameter)?;
    let media_type = HeaderValue::from_str(&found.content_type).map_err(AppError::internal)?;
    Ok(with_policy(Body::from(found.bytes.into_owned()), media_type))
}

fn file(name: &str) -> Result<SwaggerFile<'static>, AppError> {
    let found = serve(name, Arc::clone(&VIEWER)).map_err(AppError::internal)?;
    found.ok_or(AppError::NotFound("no such file"))
}

fn with_policy(body: Body, media_type: HeaderValue) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, media_type);
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, POLICY);
    response
}
