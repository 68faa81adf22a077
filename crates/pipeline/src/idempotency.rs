//! The `Idempotency-Key` request header.

use axum::http::header::IF_MATCH;
use axum::http::{HeaderName, HeaderValue};
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::state::table::receipts::IdempotencyKey;

use crate::call::Call;
use crate::error::RequestError;
use crate::query::single;

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
const KEY_BYTES_MAX: usize = 255;

impl Call {
    /// Whether the request has an `Idempotency-Key` header.
    #[must_use]
    pub fn has_idempotency_key(&self) -> bool {
        self.headers.contains_key(IDEMPOTENCY_KEY)
    }

    /// Authenticates the caller and binds its key to this request. The body can still be read afterwards.
    ///
    /// # Errors
    /// [`RequestError`] for an invalid token, key or body.
    pub async fn idempotency_key(&mut self) -> Result<IdempotencyKey, RequestError> {
        self.principal()?;
        self.buffers_body = true;
        let body = self.bytes().await?;
        let caller = self.principal()?;
        let key = single(&self.headers, &IDEMPOTENCY_KEY)
            .filter(|key| (1..=KEY_BYTES_MAX).contains(&key.len()))
            .ok_or_else(|| {
                AppError::Invalid(format!("Idempotency-Key must be one value of 1 to {KEY_BYTES_MAX} bytes"))
            })?;
        let mut request = vec![self.method.as_str().as_bytes(), self.target().as_bytes(), body.as_slice()];
        request.extend(self.headers.get_all(IF_MATCH).iter().map(HeaderValue::as_bytes));
        Ok(self.guard.access.idempotency_key(&caller, key, &request)?)
    }
}
