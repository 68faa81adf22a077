//! The export of a period from the audit logs: the two routes that supply it, and the lines of its file.
//!
//! ```text
//! {"export":"start","format":1,"since":"…","until":"…","nodes":[1,2]}
//! {"export":"node","node":1,"first":70,"last":95}
//! records 70 to 95 of node 1, exactly as its log has them
//! {"export":"node","node":2,"first":1,"last":12}
//! records 1 to 12 of node 2
//! {"export":"end","sha256":"…"}
//! ```
//!
//! A node's records begin with one from before the period, or with the first of its log, and end with one from after
//! the period. Their hash chain therefore shows that none is missing in between.

use serde::{Deserialize, Serialize};

/// The version of the file format that this release writes.
pub const EXPORT_FORMAT: u32 = 1;
/// Begins every [`ExportLine`], and no record.
pub const EXPORT_LINE_START: &str = r#"{"export":"#;

/// A line of an export that is not a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "export", rename_all = "snake_case")]
pub enum ExportLine {
    /// The period includes `since` and excludes `until`.
    Start {
        format: u32,
        since: String,
        until: String,
        nodes: Vec<u64>,
    },
    /// Says why the export is incomplete.
    Missing {
        reason: String,
    },
    Node {
        node: u64,
        first: u64,
        last: u64,
    },
    /// The SHA-256 hash of all earlier lines, each with one line feed.
    End {
        sha256: String,
    },
}

/// `GET /v1/admin/audit/range`: the records of one node that enclose a period.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AuditRange {
    /// The last record before the period, or the oldest one that the node keeps.
    pub first: u64,
    /// The first record after the period.
    pub last: u64,
    /// The requested end of the period, or the node's present time if that is earlier.
    pub until: String,
}

impl AuditRange {
    #[must_use]
    pub fn new(first: u64, last: u64, until: String) -> AuditRange {
        AuditRange { first, last, until }
    }
}

/// One page of `GET /v1/admin/audit/lines`, oldest first.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AuditLines {
    /// Lines of the log with their hashes. Those that are malformed or were modified are left out.
    pub lines: Vec<String>,
    /// Pass as `?first=` to continue. `null` on the last page.
    pub next: Option<u64>,
}
