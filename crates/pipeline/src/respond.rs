//! Constructors for HTTP responses.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use hyperion_vault_core::secret_buffer::SecretBuffer;
use serde::Serialize;
use zeroize::Zeroizing;

/// Includes the headers that the pipeline and the server add later.
const USUAL_HEADERS: usize = 8;
const JSON: HeaderValue = HeaderValue::from_static("application/json");
const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
/// Distinguishes OpenMetrics from the older text format (OpenMetrics 1.0, "Protocol Negotiation").
const METRICS: HeaderValue =
    HeaderValue::from_static("application/openmetrics-text; version=1.0.0; charset=utf-8");

/// The response body if serialization fails.
const INTERNAL: &str = r#"{"error":"internal error"}"#;

#[must_use]
pub fn json<T: Serialize + ?Sized>(status: StatusCode, value: &T) -> Response {
    match serde_json::to_vec(value) {
        Ok(bytes) => build_response(status, JSON, Body::from(bytes)),
        Err(_) => internal(),
    }
}

/// Builds a JSON response that contains secrets. The body is zeroized after it is sent.
#[must_use]
pub fn secret_json(status: StatusCode, bytes: Zeroizing<Vec<u8>>) -> Response {
    secret_bytes(status, JSON, bytes)
}

/// Like [`secret_json`], for any content type.
#[must_use]
pub fn secret_bytes(status: StatusCode, content_type: HeaderValue, bytes: Zeroizing<Vec<u8>>) -> Response {
    build_response(status, content_type, Body::from(Bytes::from_owner(SecretBuffer::from(bytes))))
}

#[must_use]
pub fn text(status: StatusCode, text: impl Into<Body>) -> Response {
    build_response(status, TEXT, text.into())
}

#[must_use]
pub fn metrics(text: String) -> Response {
    build_response(StatusCode::OK, METRICS, Body::from(text))
}

#[must_use]
pub fn no_content() -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

fn internal() -> Response {
    build_response(StatusCode::INTERNAL_SERVER_ERROR, JSON, Body::from(INTERNAL))
}

fn build_response(status: StatusCode, content_type: HeaderValue, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().reserve(USUAL_HEADERS);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
