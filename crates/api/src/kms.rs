//! Wire types for KMS administration.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// `POST /v1/admin/kms/rewrap`: the result of the pass. Counts are versions and branch keys; `failed` also includes the cluster's
/// integrity key.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RewrapAnswer {
    pub scanned: u64,
    pub rewrapped: u64,
    pub failed: u64,
    /// The master key rotation that the pass targeted. `null` if the KMS reports no time of a rotation.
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
    /// Versions and branch keys that a pass would rewrap.
    pub pending_versions: u64,
    /// The target master key for rewrapping. `null` until a pass is needed.
    pub target_key_id: Option<String>,
    /// The running pass.
    pub pass: Option<RewrapPass>,
    /// The most recently finished pass.
    pub last_pass: Option<EndedRewrapPass>,
    /// Why the vault cannot tell whether the master key was rotated. While it is present, more than `pending_versions`
    /// may need rewrapping.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_unknown: Option<String>,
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

/// `GET /v1/admin/kms/status`, as seen by the responding node.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KmsStatus {
    /// The node's `VAULT_KMS_MODE`.
    pub provider: String,
    /// The configured master key. `null` while the KMS is unusable.
    pub key_id: Option<String>,
    /// The master key that wraps the integrity key.
    pub integrity_key_id: Option<String>,
    /// The number of stored versions under each master key, directly or through a branch key.
    pub versions_by_key: BTreeMap<String, u64>,
    /// The reason, by node ID, for each member that cannot use `key_id` yet. While there are any, new versions stay
    /// under `integrity_key_id`.
    pub waiting_for_nodes: BTreeMap<String, String>,
    /// If the last rewrap pass had failures, the first 100 keys that it left behind.
    pub not_rewrapped: Vec<String>,
    pub branch_keys: BranchKeyStatus,
    pub recovery: RecoveryCoverage,
}

/// Whether branch keys wrap the data keys, and what is left of a change.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BranchKeyStatus {
    /// The node's `VAULT_KMS_BRANCH_KEYS`. The cluster follows once no reachable member has another value.
    pub enabled: bool,
    /// The key that wraps new data keys. `null` while the cluster has branch keys off.
    pub active_key_id: Option<String>,
    /// Oldest first.
    pub keys: Vec<BranchKeyUse>,
    /// Versions under a retired branch key, and those directly under a master key while branch keys are on.
    pub versions_to_convert: u64,
}

/// A branch key and what depends on it.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BranchKeyUse {
    pub id: String,
    pub master_key_id: String,
    pub created_at: String,
    pub versions: u64,
    /// Whether its versions are being moved to another key, after which it is removed.
    pub retired: bool,
}

/// How much of the vault can be recovered with an offline recovery key.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryCoverage {
    /// The node's `VAULT_RECOVERY_RECIPIENTS`.
    pub recipients: Vec<String>,
    /// Whether any one recipient can recover a backup taken now.
    pub complete: bool,
    pub total_versions: u64,
    /// Versions with a recovery copy for exactly these recipients.
    pub covered_versions: u64,
    /// Versions with a recovery copy for other recipients, or from another cluster.
    pub outdated_versions: u64,
    pub integrity_key_covered: bool,
}

/// `POST` and `GET /v1/admin/kms/verify`: what the members have observed in the latest verification.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyVerification {
    /// `null` if no member has run a verification since it started.
    pub started_at: Option<String>,
    /// Whether a member is still working. Poll until this is false.
    pub running: bool,
    /// Whether every member has unwrapped every stored key.
    pub verified: bool,
    pub nodes: Vec<NodeVerification>,
    pub keys: Vec<MasterKeyUse>,
    /// While there are any, nothing is safe to retire.
    pub blockers: Vec<String>,
    /// What the verification cannot know, and what to do about unreadable keys.
    pub notes: Vec<String>,
}

/// One member's progress. The counts include the integrity key and the branch keys.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeVerification {
    pub node_id: u64,
    pub verified: bool,
    pub total_keys: u64,
    pub tested_keys: u64,
    pub unreadable_keys: u64,
    pub problems: Vec<String>,
}

/// What depends on a master key, or on one of its versions.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasterKeyUse {
    pub key_id: String,
    /// `null` stands for the whole key.
    pub version: Option<u64>,
    /// `current`, `in_use`, `unproven`, `needed_by_backups` or `safe_to_retire`. It covers all earlier versions too.
    pub status: String,
    pub stored_keys: u64,
    pub unreadable_keys: u64,
    /// The scheduled backups that need this version or an earlier one.
    pub backups: Vec<String>,
    /// With AWS KMS, the number of keys that each `KeyMaterialId` wraps. Data keys under a branch key are not counted.
    pub stored_keys_by_material: BTreeMap<String, u64>,
    /// The `KeyMaterialId` that wraps new keys.
    pub current_material_id: Option<String>,
}
