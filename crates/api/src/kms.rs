//! Wire types for KMS administration.

use serde::{Deserialize, Serialize};

/// `POST /v1/admin/kms/rewrap`: the result of the pass. Counts are versions; `failed` also includes the cluster's
/// integrity key.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RewrapAnswer {
    pub scanned: u64,
    pub rewrapped: u64,
    pub failed: u64,
    /// The master key rotation that the pass targeted. `null` if the key was never rotated.
    pub target_rotation_at: Option<String>,
}

/// `GET /v1/admin/kms/rewrap/status`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RewrapStatus {
    /// Whether the server checks for master key rotations automatically.
    pub enabled: bool,
    /// Whether a pass is running.
    pub busy: bool,
    /// All versions are wrapped with a key at least as recent as this rotation.
    pub last_completed_rotation_at: Option<String>,
    /// The latest rotation reported by the KMS, or the last known one if the KMS is unavailable.
    pub latest_rotation_at: Option<String>,
    pub total_versions: u64,
    /// Versions that a pass would rewrap.
    pub pending_versions: u64,
    /// The target master key for rewrapping. `null` until a pass is needed.
    pub target_key_id: Option<String>,
    /// The running pass.
    pub pass: Option<RewrapPass>,
    /// The most recently finished pass.
    pub last_pass: Option<EndedRewrapPass>,
}

/// The progress of a rewrap pass.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RewrapPass {
    pub number: u64,
    pub scanned: u64,
    pub rewrapped: u64,
    pub failed: u64,
}

/// A finished rewrap pass.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedRewrapPass {
    pub number: u64,
    pub scanned: u64,
    pub rewrapped: u64,
    pub failed: u64,
    pub target_rotation_at: Option<String>,
    pub ended_at: String,
    /// Whether nothing was left to rewrap.
    pub complete: bool,
}
