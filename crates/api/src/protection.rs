//! Wire types for asking how a change would affect reads without a token.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// `POST /v1/admin/access/tokenless`: the change to plan. Nothing is changed.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ProtectionRequest {
    /// Writes a policy, or deletes it if there is no `text`.
    Policy { name: String, text: Option<String> },
    /// Copies secrets. Maps the full path of each source to that of its destination.
    Copy(BTreeMap<String, String>),
    /// Moves secrets, with the same map.
    Move(BTreeMap<String, String>),
}

/// The addresses that would lose access, and the secrets that would stop needing a token.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionPlan {
    pub warnings: Vec<String>,
}
