//! Handler errors and their mapping to error pages.

use std::net::IpAddr;

use axum::http::StatusCode;
use axum::response::Response;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::policy::Denied;
use hyperion_vault_core::redact::mask_credentials;
use hyperion_vault_pipeline::RequestError;

use crate::html::RenderError;
use crate::view::ErrorKind;

pub(crate) type HandlerResult = Result<Response, HandlerError>;

const UNCONFIRMED: &str = "The cluster did not confirm the change, but may still apply it. Check the result in \
    another tab before you try again.";

#[derive(Debug, thiserror::Error)]
pub(crate) enum HandlerError {
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The request failed the origin or CSRF token check.
    #[error("form failed the CSRF check")]
    Csrf,
    #[error("this IP address is not allowed to read secrets; the server saw {0}")]
    AddressNotAllowed(IpAddr),
    #[error("the host name is not in VAULT_ALLOWED_HOSTS")]
    HostNotAllowed,
    #[error("the form was already submitted")]
    Repeated,
}

/// An error to display in the page that caused it, so that the user keeps their input.
pub(crate) struct Problem {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
}

impl Problem {
    pub(crate) fn invalid(message: impl Into<String>) -> Problem {
        Problem { status: StatusCode::BAD_REQUEST, message: message.into() }
    }
}

impl From<AppError> for HandlerError {
    fn from(error: AppError) -> HandlerError {
        HandlerError::Request(error.into())
    }
}

impl From<Denied> for HandlerError {
    fn from(denied: Denied) -> HandlerError {
        HandlerError::Request(denied.into())
    }
}

impl From<RenderError> for HandlerError {
    fn from(error: RenderError) -> HandlerError {
        AppError::internal(error).into()
    }
}

impl HandlerError {
    pub(crate) fn status(&self) -> StatusCode {
        match self {
            HandlerError::Request(error) => error.status(),
            HandlerError::Csrf | HandlerError::AddressNotAllowed(_) | HandlerError::HostNotAllowed => {
                StatusCode::FORBIDDEN
            }
            HandlerError::Repeated => StatusCode::CONFLICT,
        }
    }

    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, HandlerError::Request(RequestError::App(AppError::NotFound(_))))
    }

    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            HandlerError::Request(error) => error_kind(error),
            HandlerError::Csrf => ErrorKind::CsrfRejected,
            HandlerError::AddressNotAllowed(client) => ErrorKind::AddressNotAllowed(*client),
            HandlerError::HostNotAllowed => ErrorKind::HostNotAllowed,
            HandlerError::Repeated => ErrorKind::Repeated,
        }
    }

    /// Like [`HandlerError::into_form_message`], but also accepts denials, version conflicts and outages.
    pub(crate) fn into_problem(self) -> Result<Problem, HandlerError> {
        let HandlerError::Request(request @ RequestError::App(error)) = &self else { return Err(self) };
        let message = match error {
            AppError::Unconfirmed { .. } => UNCONFIRMED.to_owned(),
            AppError::OtherVersion { current, .. } => format!(
                "Nothing was changed, because the secret has changed since you opened the page. It is now at version \
                 {current}. Review that version and try again."
            ),
            AppError::Denied { .. } | AppError::Replaced | AppError::External(_) => {
                sentence(&error.to_string())
            }
            error if error.is_unavailability() => sentence(&error.to_string()),
            _ => return self.into_form_message().map(Problem::invalid),
        };
        request.log();
        Ok(Problem { status: request.status(), message })
    }

    /// Whether a change was refused because a value would stop needing a token.
    pub(crate) fn is_loss_of_protection(&self) -> bool {
        matches!(
            self,
            HandlerError::Request(RequestError::App(AppError::Rejected(ErrorCode::ProtectionLost, _)))
        )
    }

    /// Returns a message to display in the form if the user can correct the error, or `self` otherwise.
    pub(crate) fn into_form_message(self) -> Result<String, HandlerError> {
        match self {
            HandlerError::Request(RequestError::App(AppError::Rejected(
                ErrorCode::ForceRequired,
                reason,
            ))) => Ok(sentence(without_option(&reason))),
            HandlerError::Request(RequestError::App(
                AppError::Invalid(reason)
                | AppError::Rejected(_, reason)
                | AppError::Conflict(reason)
                | AppError::NotForced(reason),
            )) => Ok(sentence(&reason)),
            other => Err(other),
        }
    }
}

/// Leaves out a refusal's closing advice to pass an option of the CLI. A page that can insist has a button for that.
fn without_option(refusal: &str) -> &str {
    refusal
        .rsplit_once("; ")
        .filter(|(_, advice)| advice.contains("--allow-broken"))
        .map_or(refusal, |(reason, _)| reason)
}

pub(crate) fn denial(denied: &Denied, advice: Option<&str>) -> String {
    let reason = match denied {
        Denied::Missing { permission, path, .. } => sentence(&format!("you need {permission} on {path}")),
        Denied::NotAdmin => "You need an admin role.".to_owned(),
        Denied::NotReviewer => "You need an admin role, or read on /sys/review.".to_owned(),
        other => sentence(&other.to_string()),
    };
    match advice {
        Some(advice) => format!("{reason} {}", sentence(advice)),
        None => format!("{reason} Contact your administrator for access."),
    }
}

pub(crate) fn error_kind(error: &RequestError) -> ErrorKind {
    let reason = || sentence(&error.to_string());
    let RequestError::App(error) = error else {
        return match error {
            RequestError::NoSuchPath | RequestError::Method(_) | RequestError::ReadOnly { .. } => {
                ErrorKind::NotFound
            }
            _ => ErrorKind::Invalid { reason: reason() },
        };
    };
    match error {
        AppError::NotFound(_) => ErrorKind::NotFound,
        AppError::Denied(denied) => ErrorKind::NotAllowed { reason: denial(denied, None) },
        AppError::Unauthenticated { .. } => {
            ErrorKind::NotAllowed { reason: "Sign in again to continue.".to_owned() }
        }
        AppError::ReaderDenied(client) => ErrorKind::AddressNotAllowed(*client),
        AppError::OtherVersion { .. } | AppError::Replaced | AppError::NoVersionExpected => {
            ErrorKind::Changed
        }
        AppError::Invalid(_)
        | AppError::Rejected(..)
        | AppError::Conflict(_)
        | AppError::NotForced(_)
        | AppError::Misspelled(_)
        | AppError::Gone(_) => ErrorKind::Invalid { reason: reason() },
        AppError::Unconfirmed { .. } => ErrorKind::Unavailable { reason: UNCONFIRMED.to_owned() },
        AppError::LockedOut { .. }
        | AppError::Behind { .. }
        | AppError::RateLimited { .. }
        | AppError::Unavailable { .. }
        | AppError::External(_)
        | AppError::Misconfigured { .. } => ErrorKind::Unavailable { reason: reason() },
        AppError::Internal { .. } => ErrorKind::Internal,
    }
}

/// Formats an error message as a sentence. A leading identifier or path is not capitalized.
pub(crate) fn sentence(message: &str) -> String {
    let message = mask_credentials(message);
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
    fn formats_message_as_sentence() {
        assert_eq!(sentence("no such role"), "No such role.");
        assert_eq!(sentence("Well."), "Well.");
        assert_eq!(sentence("isn't JSON"), "Isn't JSON.");
        assert_eq!(sentence("allowed_ips[0] is wrong"), "allowed_ips[0] is wrong.");
        assert_eq!(sentence("cl/db and x are one"), "cl/db and x are one.");
    }

    #[test]
    fn validation_error_becomes_form_message() {
        let invalid = HandlerError::from(AppError::Invalid("name must not be empty".to_owned()));
        assert_eq!(invalid.into_form_message().ok().as_deref(), Some("Name must not be empty."));
        assert!(HandlerError::Csrf.into_form_message().is_err());
    }
}
