//! The errors of administrative operations.

use hyperion_vault_api::client::{ClientError, PathVerb};
use hyperion_vault_api::error::ErrorCode;

use crate::Result;

pub(crate) const FORBIDDEN: u16 = 403;

/// A failed operation. Never contains secret values. An `item` names a record, as in `user ada`.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    #[error("failed to {} {path}: {error}", verb.as_str())]
    Request { verb: PathVerb, path: String, error: ClientError },
    /// The token is missing, unknown or expired.
    #[error("{0}")]
    Unauthenticated(ClientError),
    #[error("no auth method is enabled for {path}")]
    NoAuthMethod { path: String },
    #[error("no {kind} engine is mounted at {mount}")]
    NoEngine { kind: &'static str, mount: String },
    #[error("{item} does not exist")]
    NotFound { item: String },
    /// Only a machine or an entity has the name.
    #[error("user {name} does not exist; {advice}")]
    NoSuchPerson { name: String, advice: String },
    #[error("{item} already exists")]
    Exists { item: String },
    #[error("cannot check whether {item} exists, so nothing was changed; the token needs read on {path}")]
    Unverifiable { item: String, path: String },
    #[error("{item} was changed by someone else in the meantime")]
    Changed { item: String },
    #[error("{item} has no {entry}, so nothing was changed")]
    NoSuchEntry { item: String, entry: String },
    #[error(
        "the server replaces the whole configuration and never returns {field}, so nothing was changed; supply \
         {field} again, or an empty value to have none"
    )]
    SecretRequired { field: &'static str },
    #[error("{error}; {item} was created without that step and could not be removed")]
    Incomplete { item: String, error: Box<AdminError> },
    #[error("{0}")]
    Invalid(String),
}

impl AdminError {
    /// The failed request, if there was one.
    #[must_use]
    pub fn client_error(&self) -> Option<&ClientError> {
        match self {
            AdminError::Request { error, .. } | AdminError::Unauthenticated(error) => Some(error),
            AdminError::Incomplete { error, .. } => error.client_error(),
            _ => None,
        }
    }

    /// Whether a valid token lacks a capability.
    #[must_use]
    pub fn is_denied(&self) -> bool {
        match self {
            AdminError::Request { error, .. } => error.status() == Some(FORBIDDEN),
            AdminError::Unverifiable { .. } => true,
            _ => false,
        }
    }

    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(
            self,
            AdminError::NotFound { .. }
                | AdminError::NoSuchPerson { .. }
                | AdminError::NoAuthMethod { .. }
                | AdminError::NoEngine { .. }
        )
    }

    pub(crate) fn has_code(&self, code: ErrorCode) -> bool {
        self.client_error().is_some_and(|error| error.has_code(code))
    }

    /// Whether the mount exists but has no such route.
    pub(crate) fn is_unsupported(&self) -> bool {
        self.has_code(ErrorCode::UnsupportedPath)
    }

    /// Recognizes the 400 with which some routes report a missing record.
    pub(crate) fn missing_if(self, code: ErrorCode, item: impl ToString) -> AdminError {
        if self.has_code(code) { not_found(item) } else { self }
    }
}

pub(crate) fn not_found(item: impl ToString) -> AdminError {
    AdminError::NotFound { item: item.to_string() }
}

pub(crate) fn invalid(message: impl ToString) -> AdminError {
    AdminError::Invalid(message.to_string())
}

/// For optional steps: returns `None` if the token lacks the capability.
pub(crate) fn unless_denied<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_denied() => Ok(None),
        result => result.map(Some),
    }
}
