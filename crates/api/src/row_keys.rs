//! Wire types for the integrity key, the keys of engine mounts and the branch key.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// `POST /v1/admin/kms/keys/replace`. Exactly one field must be given.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplaceKeyRequest {
    /// Selects the cluster's integrity key.
    #[serde(default)]
    pub integrity_key: bool,
    /// Selects the key of the secrets engine at this path.
    pub mount: Option<String>,
    /// Selects the branch key, and retires all earlier ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub branch_key: bool,
}

/// `GET /v1/admin/kms/keys`, as seen by the responding node.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowKeys {
    /// Whether the rows of earlier versions have been encrypted. Unencrypted ones are refused from then on.
    pub converted: bool,
    /// Whether the node's files may still have old copies of rows.
    pub compacting: bool,
    pub integrity_key: IntegrityKeyInfo,
    /// The keys of the enabled secrets engines, by path.
    pub mounts: BTreeMap<String, MountKeyInfo>,
    /// `null` while branch keys are off.
    pub branch_key: Option<BranchKeyInfo>,
}

/// The key that wraps new data keys in place of the master key.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BranchKeyInfo {
    pub id: String,
    /// Whether a retired branch key is still stored, or a version has yet to be converted.
    pub replacing: bool,
}

/// The key that signs and encrypts access control records and rotation targets.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntegrityKeyInfo {
    /// How often the key has been replaced.
    pub generation: u32,
    /// Whether a replacement is running, so that the old key is still valid.
    pub replacing: bool,
}

/// The key that encrypts the records of one secrets engine.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountKeyInfo {
    /// When the key was created or replaced, in RFC 3339.
    pub changed_at: String,
    /// Whether a replacement is running, so that the old key is still valid.
    pub replacing: bool,
}
