//! The bodies and codes of error responses.

pub use hyperion_vault_core::error_code::ErrorCode;
use serde::{Deserialize, Serialize};

/// The response header that carries the [`ErrorCode`], in both APIs.
pub const ERROR_CODE_HEADER: &str = "x-vault-error-code";

/// A human-readable error message. Never contains submitted values.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorBody {
    pub error: String,
}

/// The error body of the Vault-compatible API.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct ErrorList {
    pub errors: Vec<String>,
}
