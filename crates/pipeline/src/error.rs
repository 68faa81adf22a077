//! Request errors and their HTTP statuses and headers. Each frontend formats the body.

use std::sync::LazyLock;

use axum::http::header::{ALLOW, RETRY_AFTER};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use hyperion_vault_api::error::{ERROR_CODE_HEADER, ErrorCode};
use hyperion_vault_api::json::InvalidBody;
use hyperion_vault_app::access::logins::AuthError;
use hyperion_vault_app::error::{self as app_error, AppError, Unavailability};
use hyperion_vault_audit::AuditError;
use hyperion_vault_core::policy::Denied;
use hyperion_vault_engine::fields::InvalidFields;
use hyperion_vault_telemetry::throttle::LogThrottle;

use crate::body::BodyError;
use crate::frontend::Frontend;

/// `Retry-After` for a misconfigured KMS, which an operator has to fix.
const MISCONFIGURED_RETRY_AFTER_SECS: u64 = 60;
/// Marks a 503 response to a write that may still be applied.
const X_VAULT_UNCONFIRMED: HeaderName = HeaderName::from_static("x-vault-unconfirmed");

/// Global, like the log that it affects.
static KMS_OUTAGE_LOG: LazyLock<LogThrottle> = LazyLock::new(LogThrottle::default);

/// Marks a response that only reports an error, and so discloses nothing.
#[derive(Clone, Copy)]
pub(crate) struct ErrorOnly;

#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error(transparent)]
    App(#[from] AppError),
    #[error(transparent)]
    Body(#[from] BodyError),
    #[error(transparent)]
    InvalidBody(#[from] InvalidBody),
    #[error("Content-Type must be {expected}")]
    MediaType { expected: &'static str },
    #[error("no such path")]
    NoSuchPath,
    /// The path supports only the listed methods.
    #[error("method not allowed on this path")]
    Method(Vec<&'static str>),
    /// The path supports only `GET`, and shows what is changed at another.
    #[error("method not allowed on this path, which is read-only; use {instead}")]
    ReadOnly { instead: &'static str },
}

impl From<InvalidFields> for RequestError {
    fn from(error: InvalidFields) -> RequestError {
        AppError::Invalid(error.to_string()).into()
    }
}

impl From<AuthError> for RequestError {
    fn from(error: AuthError) -> RequestError {
        AppError::from(error).into()
    }
}

impl From<Denied> for RequestError {
    fn from(denied: Denied) -> RequestError {
        RequestError::App(denied.into())
    }
}

impl From<AuditError> for RequestError {
    fn from(error: AuditError) -> RequestError {
        RequestError::App(error.into())
    }
}

impl RequestError {
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            RequestError::App(error) => http_status(error),
            RequestError::Body(BodyError::TooLarge { .. }) => StatusCode::PAYLOAD_TOO_LARGE,
            RequestError::Body(BodyError::TooSlow) => StatusCode::REQUEST_TIMEOUT,
            RequestError::Body(BodyError::Broken) | RequestError::InvalidBody(_) => StatusCode::BAD_REQUEST,
            RequestError::MediaType { .. } => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            RequestError::NoSuchPath => StatusCode::NOT_FOUND,
            RequestError::Method(_) | RequestError::ReadOnly { .. } => StatusCode::METHOD_NOT_ALLOWED,
        }
    }

    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            RequestError::App(error) => error.code(),
            RequestError::NoSuchPath => ErrorCode::UnsupportedPath,
            RequestError::Body(_)
            | RequestError::InvalidBody(_)
            | RequestError::MediaType { .. }
            | RequestError::Method(_)
            | RequestError::ReadOnly { .. } => ErrorCode::InvalidRequest,
        }
    }

    /// Logs the error and adds its headers to `response`. A handler that renders an error itself must call this.
    #[must_use]
    pub fn complete(&self, mut response: Response) -> Response {
        self.log();
        response.extensions_mut().insert(ErrorOnly);
        self.add_headers(response.headers_mut());
        response
    }

    fn retry_after_secs(&self) -> Option<u64> {
        let RequestError::App(error) = self else { return None };
        match error {
            AppError::LockedOut { retry_after } | AppError::RateLimited { retry_after } => {
                Some(retry_after.get())
            }
            AppError::Unavailable { .. } | AppError::Unconfirmed { .. } => Some(app_error::RETRY_AFTER.get()),
            AppError::Misconfigured { .. } => Some(MISCONFIGURED_RETRY_AFTER_SECS),
            _ => None,
        }
    }

    fn add_headers(&self, headers: &mut HeaderMap) {
        // A frontend that words the error differently has already chosen the code.
        headers.entry(ERROR_CODE_HEADER).or_insert(HeaderValue::from_static(self.code().as_str()));
        if let Some(secs) = self.retry_after_secs() {
            headers.insert(RETRY_AFTER, HeaderValue::from(secs));
        }
        if matches!(self, RequestError::App(error) if error.is_unconfirmed()) {
            headers.insert(X_VAULT_UNCONFIRMED, HeaderValue::from_static("true"));
        }
        if let RequestError::ReadOnly { .. } = self {
            headers.insert(ALLOW, HeaderValue::from_static("GET"));
        }
        if let RequestError::Method(methods) = self
            && let Ok(methods) = HeaderValue::from_str(&methods.join(", "))
        {
            headers.insert(ALLOW, methods);
        }
    }

    /// Logs a server error. [`RequestError::complete`] includes this.
    pub fn log(&self) {
        let RequestError::App(error) = self else { return };
        let status = self.status();
        let status_code = status.as_u16();
        let reason = error.to_string();
        let reason = reason.as_str();
        let detail = error.detail().unwrap_or_default();
        match error {
            // KMS misconfiguration has its own rate-limited log message.
            AppError::Misconfigured { .. } => {
                tracing::debug!(status = status_code, error = reason, detail, "request failed");
            }
            // An outage fails many requests for the same cause. The audit log has each of them.
            AppError::Unavailable { cause: Unavailability::Kms, .. } if !KMS_OUTAGE_LOG.allows(detail) => {
                tracing::debug!(status = status_code, error = reason, detail, "request failed again");
            }
            // Clients can cause this at will. The audit log names them.
            AppError::Unavailable { cause: Unavailability::MemoryExhausted, .. } => {}
            // The limit logs its own rate-limited warning.
            AppError::Unavailable { cause: Unavailability::ConnectionLimit, .. } => {}
            // The server log often shares that disk. `/readyz` and the metrics report the condition.
            AppError::Unavailable { cause: Unavailability::AuditDiskFull, .. } => {}
            _ if status.is_server_error() => {
                tracing::error!(status = status_code, error = reason, detail, "request failed");
            }
            _ => {}
        }
    }
}

/// Builds an error response in the frontend's format.
pub(crate) fn error_response(frontend: &impl Frontend, error: &RequestError) -> Response {
    error.complete(frontend.error(error))
}

fn http_status(error: &AppError) -> StatusCode {
    match error {
        AppError::Invalid(_) | AppError::Rejected(..) => StatusCode::BAD_REQUEST,
        AppError::Unauthenticated { .. } => StatusCode::UNAUTHORIZED,
        AppError::Denied { .. } | AppError::ReaderDenied(_) => StatusCode::FORBIDDEN,
        AppError::LockedOut { .. } | AppError::RateLimited { .. } => StatusCode::TOO_MANY_REQUESTS,
        AppError::NotFound(_) | AppError::Misspelled(_) => StatusCode::NOT_FOUND,
        AppError::Gone(_) => StatusCode::GONE,
        AppError::Conflict(_) | AppError::NotForced(_) => StatusCode::CONFLICT,
        AppError::OtherVersion { .. }
        | AppError::Replaced
        | AppError::NoVersionExpected
        | AppError::Behind { .. } => StatusCode::PRECONDITION_FAILED,
        AppError::Unavailable { .. } | AppError::Unconfirmed { .. } | AppError::Misconfigured { .. } => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        AppError::External(_) => StatusCode::BAD_GATEWAY,
        AppError::Internal { .. } => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use axum::http::Uri;
    use futures::future::BoxFuture;
    use hyperion_vault_app::ports::ProposeError;
    use hyperion_vault_kms::{KmsError, Outage};

    use super::*;
    use crate::call::Call;
    use crate::route::MatchedRoute;

    /// A frontend without routes that renders errors as plain text.
    struct Plain;

    impl Frontend for Plain {
        type Endpoint = ();

        fn route(&self, _: &str, _: &Uri) -> Result<MatchedRoute<()>, RequestError> {
            Err(RequestError::NoSuchPath)
        }

        fn handle<'a>(&'a self, (): (), _: &'a mut Call) -> BoxFuture<'a, Result<Response, RequestError>> {
            Box::pin(async { Err(RequestError::NoSuchPath) })
        }

        fn error(&self, error: &RequestError) -> Response {
            crate::respond::text(error.status(), error.to_string())
        }
    }

    async fn response_parts(error: KmsError) -> (StatusCode, Option<HeaderValue>, String) {
        let (head, body) = error_response(&Plain, &AppError::from(error).into()).into_parts();
        let body = axum::body::to_bytes(body, 1_024).await.unwrap();
        (head.status, head.headers.get(RETRY_AFTER).cloned(), String::from_utf8(body.to_vec()).unwrap())
    }

    #[test]
    fn only_unconfirmed_writes_report_unknown_outcome() {
        for (cause, is_unknown) in [
            (ProposeError::NoQuorum, true),
            (ProposeError::Halted, true),
            (ProposeError::NoLeader, false),
            (ProposeError::DiskFull, false),
        ] {
            let error = RequestError::App(cause.into());
            let prefix = if is_unknown { "the outcome is unknown" } else { "the write was not applied" };
            assert!(error.to_string().starts_with(prefix), "{error}");
            assert_eq!(
                error_response(&Plain, &error).headers().contains_key(X_VAULT_UNCONFIRMED),
                is_unknown
            );
        }
    }

    #[test]
    fn outages_have_distinct_codes() {
        for (error, code) in [
            (AppError::from(ProposeError::NoQuorum), "unconfirmed"),
            (ProposeError::NoLeader.into(), "no_quorum"),
            (ProposeError::DiskFull.into(), "disk_full"),
            (
                KmsError::Unavailable { outage: Outage::Throttled, detail: String::new() }.into(),
                "kms_unavailable",
            ),
            (KmsError::Misconfigured { detail: String::new() }.into(), "kms_unavailable"),
        ] {
            assert_eq!(error_response(&Plain, &error.into()).headers().get(ERROR_CODE_HEADER).unwrap(), code);
        }
    }

    #[tokio::test]
    async fn maps_kms_errors_to_responses() {
        let detail = || "AccessDeniedException for arn:aws:kms:eu-central-1:111122223333:key/k".to_owned();
        let unavailable = "key management unavailable".to_owned();
        for outage in
            [Outage::Throttled, Outage::TimedOut, Outage::Unreachable, Outage::Faulty, Outage::CircuitOpen]
        {
            let (status, retry_after, body) =
                response_parts(KmsError::Unavailable { outage, detail: detail() }).await;
            assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE, "{outage}");
            assert_eq!(retry_after, Some(HeaderValue::from_static("1")), "{outage}");
            assert_eq!(body, unavailable);
        }
        let misconfigured = response_parts(KmsError::Misconfigured { detail: detail() }).await;
        let later = Some(HeaderValue::from_static("60"));
        assert_eq!(misconfigured, (StatusCode::SERVICE_UNAVAILABLE, later, unavailable));
        let tampered = response_parts(KmsError::Tampered { detail: detail() }).await;
        assert_eq!(tampered, (StatusCode::INTERNAL_SERVER_ERROR, None, "internal error".to_owned()));
    }
}
