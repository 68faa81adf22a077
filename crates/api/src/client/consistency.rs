//! Options for safe read-modify-write sequences.

use reqwest::{Response, StatusCode};

use super::{Client, X_VAULT_INDEX, header};
use crate::history::SecretMaterial;

impl Client {
    /// Returns a client whose reads of secrets, roles and tokens reflect every acknowledged write. They need a quorum.
    #[must_use]
    pub fn linearizable(&self) -> Client {
        Client { is_linearizable: true, ..self.clone() }
    }

    /// Returns a client whose writes fail with status 412 unless the secret is at `version`.
    ///
    /// Applies to update, patch, rollback, rotate, delete, and the source of a move or copy. It has no effect on create,
    /// undelete or [`Client::delete_version`].
    #[must_use]
    pub fn if_version(&self, version: u64) -> Client {
        Client { if_match: Some(format!("\"{version}\"")), ..self.clone() }
    }

    /// Like [`Client::if_version`], but also detects that `secret` was deleted and recreated after it was read.
    #[must_use]
    pub fn if_unchanged(&self, secret: &SecretMaterial) -> Client {
        // A compressing proxy may weaken the tag, and weak tags never match.
        match secret.etag.as_ref().filter(|tag| !tag.starts_with("W/")) {
            Some(tag) => Client { if_match: Some(tag.clone()), ..self.clone() },
            None => self.if_version(secret.version),
        }
    }
}

/// Whether the node rejected the request because it has not applied `index`. A failed `If-Match` has the same status.
pub(super) fn is_behind(response: &Response, index: u64, has_if_match: bool) -> bool {
    let applied = header(response, X_VAULT_INDEX).and_then(|applied| applied.parse().ok());
    response.status() == StatusCode::PRECONDITION_FAILED && (!has_if_match || applied < Some(index))
}
