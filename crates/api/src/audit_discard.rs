//! `POST /v1/admin/audit/discard`: gives up audit segments that wait for an archive.

use serde::{Deserialize, Serialize};

/// Selects the segments to delete.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuditDiscardRequest {
    /// Defaults to the node that answers.
    pub node_id: Option<u64>,
    /// No later record is deleted. Without it, the node deletes as many of the oldest segments as its disk needs.
    pub through: Option<u64>,
}

/// What a node has deleted.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditDiscard {
    pub node_id: u64,
    /// `null` if no segment was selected.
    pub discarded: Option<DiscardedRecords>,
}

/// Records that left a node's disk before every archive had them.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiscardedRecords {
    pub first_seq: u64,
    pub last_seq: u64,
    /// The time of the first record, if it could be read.
    pub since: Option<String>,
    /// The time of the last record, if it could be read.
    pub until: Option<String>,
    pub bytes: u64,
}
