//! Maps errors to the statuses that Vault clients expect. A rejected token is always 403, and a conflict is 400.

use hyperion_vault_app::error::{AppError, TokenProblem};
use hyperion_vault_core::policy::Denied;
use hyperion_vault_pipeline::RequestError;

use crate::reply::Reply;

/// GitLab matches this exact message.
pub(crate) const CAS_MISMATCH: &str = "check-and-set parameter did not match the current version";

const DENIED: &str = "permission denied";
/// Vault's agent and proxy log in again only if a 403 contains this message.
const INVALID_TOKEN: &str = "invalid token";

pub(crate) fn reply(error: &RequestError) -> Reply {
    let text = error.to_string();
    let status = error.status().as_u16();
    let RequestError::App(error) = error else { return Reply::errors(status, &[&text]) };
    match error {
        AppError::Unauthenticated { token: TokenProblem::Unknown | TokenProblem::Invalid, .. } => {
            Reply::errors(403, &[DENIED, INVALID_TOKEN])
        }
        AppError::Unauthenticated { .. } => Reply::errors(403, &[DENIED]),
        AppError::Denied { .. } | AppError::ReaderDenied if text.starts_with(DENIED) => {
            Reply::errors(403, &[&text])
        }
        AppError::Denied { .. } | AppError::ReaderDenied => {
            Reply::errors(403, &[&format!("{DENIED}: {text}")])
        }
        AppError::NotFound(_) => Reply::not_found(),
        AppError::OtherVersion { .. } | AppError::Replaced | AppError::NoVersionExpected => {
            Reply::errors(400, &[CAS_MISMATCH])
        }
        AppError::Conflict(_) | AppError::NotForced(_) => Reply::errors(400, &[&text]),
        AppError::External(_) => Reply::errors(500, &[&text]),
        _ => Reply::errors(status, &[&text]),
    }
}

/// Restates a missing permission in terms of the request. The exact one would show whether the path exists, and what is
/// mounted there.
pub(crate) fn as_requested(error: RequestError, permission: &'static str, path: &str) -> RequestError {
    let is_fixed_route = ["sys/", "identity/", "auth/token/"].iter().any(|root| path.starts_with(root));
    if is_fixed_route || !matches!(error, RequestError::App(AppError::Denied(Denied::Missing { .. }))) {
        return error;
    }
    Denied::missing(permission, path.trim_end_matches('/')).into()
}

/// Builds a 400 error with the given message.
pub(crate) fn invalid(error: impl ToString) -> RequestError {
    AppError::Invalid(error.to_string()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_errors_to_vault_statuses() {
        for (error, status) in [
            (AppError::Unauthenticated { detail: "x", token: TokenProblem::Unknown }, 403),
            (AppError::ReaderDenied, 403),
            (AppError::Conflict("taken".to_owned()), 400),
            (AppError::OtherVersion { current: 3 }, 400),
            (AppError::NotFound("no such secret"), 404),
            (AppError::Behind { applied: 3 }, 412),
            (AppError::unavailable("x", "y"), 503),
        ] {
            assert_eq!(reply(&error.clone().into()).status, status, "{error:?}");
        }
    }
}
