//! Tracing spans for requests.

use axum::extract::Request;
use axum::http::StatusCode;
use hyperion_vault_telemetry::traces::set_parent_from_headers;
use tracing::Span;
use tracing::field::Empty;

use crate::route::Route;

/// Creates a request span with OpenTelemetry's conventional attributes. It records only the path template, because
/// paths contain secret names. Health probes are not traced.
pub(crate) fn span<E>(request: &Request, route: Option<&Route<E>>, request_id: &str) -> Span {
    if route.is_some_and(Route::is_probe) {
        return Span::none();
    }
    let span = tracing::debug_span!(
        "request",
        otel.name = route.map_or("none", |route| route.name),
        otel.kind = "server",
        otel.status_code = Empty,
        http.request.method = route.map(|route| route.method),
        http.route = route.map(|route| route.path),
        http.response.status_code = Empty,
        request_id,
    );
    set_parent_from_headers(&span, request.headers());
    span
}

pub(crate) fn record_status(span: &Span, status: StatusCode) {
    span.record("http.response.status_code", status.as_u16());
    if status.is_server_error() {
        span.record("otel.status_code", "ERROR");
    }
}
