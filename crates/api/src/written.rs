//! The response to a create or rotation, which has the value only for a caller who could read it.

use serde::{Deserialize, Serialize};

use crate::material::CreateSecretBody;
use crate::secrets::{Format, Kind};

/// The fields of a `SecretValue` without the value.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenVersion {
    pub name: String,
    pub kind: Kind,
    pub format: Format,
    pub version: u64,
    /// When this version was created.
    pub created_at: String,
}

/// Stands for either form in the OpenAPI document.
#[cfg(feature = "openapi")]
pub struct WrittenSecret;

impl CreateSecretBody {
    /// Whether the request leaves the value to the server.
    #[must_use]
    pub fn is_generated(&self) -> bool {
        self.value.is_none() && self.value_base64.is_none() && self.data.is_none() && self.password.is_none()
    }
}
