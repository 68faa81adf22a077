//! Wire types for `GET /v1/watch`.

use serde::{Deserialize, Serialize};

/// The default format of the stream: JSON Lines.
pub const JSON_LINES_MEDIA_TYPE: &str = "application/x-ndjson";
/// Requests server-sent events when sent in `Accept`.
pub const EVENT_STREAM_MEDIA_TYPE: &str = "text/event-stream";

/// A change to a secret. Never contains a value.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchEvent {
    /// Pass as `?after=` to any node to receive the changes after this one.
    pub cursor: String,
    pub time: String,
    pub name: String,
    /// The current version after the change, or before a deletion.
    pub version: u64,
    /// `created`, `updated`, `rotated`, `deleted`, `undeleted` or `metadata`. Later releases may add others.
    pub event: String,
}

impl WatchEvent {
    #[must_use]
    pub fn new(cursor: String, change: &hyperion_vault_core::watch::Change) -> WatchEvent {
        WatchEvent {
            cursor,
            time: crate::time::rfc3339(change.at),
            name: change.name.as_str().to_owned(),
            version: change.version.get(),
            event: change.kind.as_str().to_owned(),
        }
    }
}

/// The first line of a stream, and each keep-alive.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchProgress {
    pub cursor: String,
}
