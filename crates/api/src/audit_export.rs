//! The responses from which a client writes the export of a period.

use serde::{Deserialize, Serialize};

/// `GET /v1/admin/audit/range`: the records of one node that enclose a period.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRange {
    /// The last record before the period, or the oldest one that the node keeps.
    pub first: u64,
    /// The first record after the period.
    pub last: u64,
    /// The requested end of the period, or the node's present time if that is earlier.
    pub until: String,
}

/// One page of `GET /v1/admin/audit/lines`, oldest first.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditLines {
    /// Lines of the log with their hashes. Those that are malformed or were modified are left out.
    pub lines: Vec<String>,
    /// Pass as `?first=` to continue. `null` on the last page.
    pub next: Option<u64>,
}
