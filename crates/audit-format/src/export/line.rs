//! The lines of an export's file.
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
pub(super) const EXPORT_LINE_START: &str = r#"{"export":"#;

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
