//! Wire types for asking how a change would affect reads without a token.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// With the value `true`, a change is made even if a value that needed a token then needs none.
pub const ALLOW_TOKENLESS_READS_HEADER: &str = "x-allow-tokenless-reads";

/// `POST /v1/admin/access/tokenless`: the change to plan, in exactly one of the fields. Nothing is changed.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProtectionRequest {
    pub policy: Option<PlannedPolicy>,
    /// Copies secrets. Maps the full path of each source to that of its destination.
    pub copy: Option<BTreeMap<String, String>>,
    /// Moves secrets, with the same map.
    #[serde(rename = "move")]
    pub moved: Option<BTreeMap<String, String>>,
}

/// A policy to write, or to delete if there is no `text`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedPolicy {
    pub name: String,
    pub text: Option<String>,
}

/// The addresses that would lose access, and the secrets that would stop needing a token.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionPlan {
    pub warnings: Vec<String>,
}
