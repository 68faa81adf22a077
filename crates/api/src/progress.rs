//! The early response to a long request: one [`Event`] per line, and after the last one the body of the real response.

use serde::{Deserialize, Serialize};

/// Set to `true`, this request header allows an early response.
pub const PROGRESS_HEADER: &str = "x-vault-progress";
/// The media type of an early response, whose status is 202.
pub const PROGRESS_MEDIA_TYPE: &str = "application/vnd.hyperion-vault.progress";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// `None` while the operation has reported nothing.
    Progress(Option<Progress>),
    /// The head of the real response.
    Response { status: u16, headers: Vec<(String, String)> },
}

/// How far an operation has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// What the server is doing, for people to read, such as `rewrapping keys`.
    pub step: String,
    pub done: u64,
    pub total: Option<u64>,
}
