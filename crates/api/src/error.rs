//! Error response bodies.

use serde::{Deserialize, Serialize};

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
