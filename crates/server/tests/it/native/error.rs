//! Error responses.

use hyperion_vault_app::error::AppError;
use hyperion_vault_native::error::response;
use hyperion_vault_pipeline::RequestError;

#[tokio::test]
async fn formats_errors_as_json() {
    for (error, status, message) in [
        (RequestError::NoSuchPath, 404, "no such path"),
        (RequestError::MediaType { expected: "text/x" }, 415, "Content-Type must be text/x"),
        (AppError::internal("a secret's name").into(), 500, "internal error"),
        (
            AppError::OtherVersion { current: 7 }.into(),
            412,
            "If-Match does not match the current version (7)",
        ),
    ] {
        let (head, body) = response(&error).into_parts();
        let body = axum::body::to_bytes(body, 1_024).await.unwrap();
        assert_eq!(
            (head.status.as_u16(), &*body),
            (status, format!("{{\"error\":\"{message}\"}}").as_bytes())
        );
    }
}
