//! Handler errors and their mapping to error pages.

use axum::http::StatusCode;
use axum::response::Response;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::policy::Denied;
use hyperion_vault_pipeline::RequestError;

use crate::html::RenderError;
use crate::view::TroubleKind;

pub(crate) type Answered = Result<Response, Failure>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The request failed the origin or CSRF token check.
    #[error("the form is from elsewhere")]
    Forged,
    #[error("secrets aren't read from this address")]
    AddressNotAllowed,
}

impl From<AppError> for Failure {
    fn from(error: AppError) -> Failure {
        Failure::Request(error.into())
    }
}

impl From<Denied> for Failure {
    fn from(denied: Denied) -> Failure {
        Failure::Request(denied.into())
    }
}

impl From<RenderError> for Failure {
    fn from(error: RenderError) -> Failure {
        AppError::internal(error).into()
    }
}

impl Failure {
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Failure::Request(error) => error.status(),
            Failure::Forged | Failure::AddressNotAllowed => StatusCode::FORBIDDEN,
        }
    }

    pub(crate) fn kind(&self) -> TroubleKind {
        match self {
            Failure::Request(error) => kind_of(error),
            Failure::Forged => TroubleKind::FormRefused,
            Failure::AddressNotAllowed => TroubleKind::AddressNotAllowed,
        }
    }

    /// Returns a message to display in the form if the user can correct the error, or `self` otherwise.
    pub(crate) fn correctable(self) -> Result<String, Failure> {
        match self {
            Failure::Request(RequestError::App(
                AppError::Invalid(reason) | AppError::Conflict(reason) | AppError::NotForced(reason),
            )) => Ok(sentence(&reason)),
            other => Err(other),
        }
    }
}

pub(crate) fn kind_of(error: &RequestError) -> TroubleKind {
    let reason = || sentence(&error.to_string());
    let RequestError::App(error) = error else {
        return match error {
            RequestError::NoSuchPath | RequestError::Method(_) => TroubleKind::NotFound,
            _ => TroubleKind::Invalid { reason: reason() },
        };
    };
    match error {
        AppError::NotFound(_) => TroubleKind::NotFound,
        AppError::Denied { .. } | AppError::Unauthenticated { .. } => TroubleKind::NotAllowed,
        AppError::ReaderDenied => TroubleKind::AddressNotAllowed,
        AppError::OtherVersion { .. } | AppError::Replaced | AppError::NoVersionExpected => {
            TroubleKind::Changed
        }
        AppError::Invalid(_) | AppError::Conflict(_) | AppError::NotForced(_) => {
            TroubleKind::Invalid { reason: reason() }
        }
        AppError::LockedOut { .. }
        | AppError::Behind { .. }
        | AppError::Unavailable { .. }
        | AppError::Unconfirmed { .. }
        | AppError::Misconfigured { .. } => TroubleKind::Unavailable { reason: reason() },
        AppError::Internal { .. } => TroubleKind::Internal,
    }
}

/// Formats an error message as a sentence. A leading identifier or path is not capitalized.
pub(crate) fn sentence(message: &str) -> String {
    let word =
        message.split(char::is_whitespace).next().unwrap_or_default().trim_end_matches([',', ':', ';', '.']);
    let is_word = word.chars().all(|letter| letter.is_alphabetic() || matches!(letter, '\'' | '’'));
    let mut letters = message.chars();
    let first: String = match letters.next() {
        Some(first) if is_word => first.to_uppercase().collect(),
        first => first.into_iter().collect(),
    };
    let end = if message.ends_with(['.', '!', '?']) { "" } else { "." };
    format!("{first}{}{end}", letters.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_becomes_a_sentence() {
        assert_eq!(sentence("no such role"), "No such role.");
        assert_eq!(sentence("Well."), "Well.");
        assert_eq!(sentence("isn't JSON"), "Isn't JSON.");
        assert_eq!(sentence("allowed_ips[0] is wrong"), "allowed_ips[0] is wrong.");
        assert_eq!(sentence("cl/db and x are one"), "cl/db and x are one.");
    }

    #[test]
    fn what_can_be_corrected_is_told_at_the_form() {
        let invalid = Failure::from(AppError::Invalid("name must not be empty".to_owned()));
        assert_eq!(invalid.correctable().ok().as_deref(), Some("Name must not be empty."));
        assert!(Failure::Forged.correctable().is_err());
    }
}
