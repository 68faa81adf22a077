//! Recognizes refusals that carry no code: those of Vault, OpenBao, gateways and the client itself.
//!
//! No other client code may decide what to do from a refusal's message.

use super::{ClientError, NO_REASON};
use crate::error::ErrorCode;

/// Starts the refusal that the client itself reports, with the status of a failed login.
pub(super) const NO_CREDENTIALS: &str = "failed to read login credentials:";
/// Vault puts this before some messages.
const LIST_OF_ONE: &str = "1 error occurred:\n\t* ";

/// Parts of messages that Vault sends with status 400, 404 or 500, depending on the route and its version. The first
/// match applies.
const PHRASES: &[(&str, ErrorCode)] = &[
    ("no handler for route", ErrorCode::MountNotFound),
    ("No secret engine mount", ErrorCode::MountNotFound),
    ("No auth engine", ErrorCode::MountNotFound),
    ("no matching mount", ErrorCode::MountNotFound),
    ("unsupported path", ErrorCode::UnsupportedPath),
    ("unknown role", ErrorCode::NotFound),
    ("Unknown role", ErrorCode::NotFound),
    ("unknown key:", ErrorCode::NotFound),
    ("key not found", ErrorCode::NotFound),
    ("key; not found", ErrorCode::NotFound),
    ("no existing key", ErrorCode::NotFound),
    ("invalid lease", ErrorCode::NotFound),
    ("lease not found", ErrorCode::NotFound),
    ("username does not exist", ErrorCode::NotFound),
    ("failed to find accessor", ErrorCode::NotFound),
    ("check-and-set parameter required", ErrorCode::VersionRequired),
    ("check-and-set parameter did not match", ErrorCode::VersionMismatch),
    ("ttl is larger than maximum", ErrorCode::TtlTooLong),
    ("keys are already configured", ErrorCode::CaExists),
];

pub(super) fn infer_code(status: u16, message: &str) -> Option<ErrorCode> {
    let message = message.trim_start_matches(LIST_OF_ONE).trim_end();
    let by_phrase = || PHRASES.iter().find(|(phrase, _)| message.contains(phrase)).map(|(_, code)| *code);
    match status {
        401 => Some(ErrorCode::InvalidToken),
        403 if message.ends_with("invalid token") => Some(ErrorCode::InvalidToken),
        403 => Some(ErrorCode::Denied),
        404 => by_phrase().or(Some(ErrorCode::NotFound)),
        // The whole message must match, because a database's error can contain the same words.
        400 | 500 if message.starts_with("role \"") && message.ends_with("\" does not exist") => {
            Some(ErrorCode::NotFound)
        }
        400 | 500 => by_phrase(),
        409 => Some(ErrorCode::Conflict),
        _ => None,
    }
}

impl ClientError {
    /// Whether this is a 404 without a message, with which the Vault API reports a missing record or an empty list.
    #[must_use]
    pub fn is_empty_not_found(&self) -> bool {
        matches!(self, ClientError::Refused { status: 404, message, .. } if message == NO_REASON)
    }

    /// Whether this is the 404 of a gateway, such as Traefik, that has no route while the vault is stopped.
    #[must_use]
    pub fn is_gateway_not_found(&self) -> bool {
        let ClientError::Refused { status: 404, message, request_id: None, .. } = self else { return false };
        message == NO_REASON || message.starts_with("404 ")
    }

    /// Whether an automatic login was not attempted, because its credentials could not be read.
    #[must_use]
    pub fn lacks_login_credentials(&self) -> bool {
        matches!(self, ClientError::Refused { message, .. } if message.starts_with(NO_CREDENTIALS))
    }

    /// Removes the frame that Vault puts around some messages.
    #[must_use]
    pub fn without_list_format(mut self) -> ClientError {
        if let ClientError::Refused { message, .. } = &mut self {
            *message = message.trim_start_matches(LIST_OF_ONE).trim_end().to_owned();
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_framed_messages_and_ignores_lookalikes() {
        for (status, message, code) in [
            (
                403,
                "2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n",
                Some(ErrorCode::InvalidToken),
            ),
            (500, "1 error occurred:\n\t* role \"web\" does not exist\n\n", Some(ErrorCode::NotFound)),
            (500, "statement 2 failed: role \"readers\" does not exist", None),
            (404, "no handler for route \"unsupported path\".", Some(ErrorCode::MountNotFound)),
            (400, "duplicate query parameter", None),
            (503, "key not found", None),
        ] {
            assert_eq!(infer_code(status, message), code, "{message}");
        }
    }
}
