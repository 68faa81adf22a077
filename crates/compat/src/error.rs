//! Maps errors to the statuses that Vault clients expect. A rejected token is always 403, and a conflict is 400.

use hyperion_vault_app::error::{AppError, TokenProblem};
use hyperion_vault_core::error_code::ErrorCode;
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
    let code = error.code();
    let status = error.status().as_u16();
    let RequestError::App(error) = error else { return Reply::errors(status, code, &[&text]) };
    match error {
        AppError::Unauthenticated { token: TokenProblem::Unknown | TokenProblem::Invalid, .. } => {
            Reply::errors(403, code, &[DENIED, INVALID_TOKEN])
        }
        // A new token would be bound to the same addresses.
        AppError::Unauthenticated { token: TokenProblem::Address(client), detail } => {
            Reply::errors(403, ErrorCode::Denied, &[&format!("{DENIED}: {detail}; the server saw {client}")])
        }
        AppError::Unauthenticated { .. } => Reply::errors(403, code, &[DENIED]),
        AppError::Denied { .. } | AppError::ReaderDenied(_) if text.starts_with(DENIED) => {
            Reply::errors(403, code, &[&text])
        }
        AppError::Denied { .. } | AppError::ReaderDenied(_) => {
            Reply::errors(403, code, &[&format!("{DENIED}: {text}")])
        }
        AppError::NotFound(_) => Reply::not_found(),
        AppError::OtherVersion { .. } | AppError::Replaced | AppError::NoVersionExpected => {
            Reply::errors(400, code, &[CAS_MISMATCH])
        }
        AppError::Rejected(ErrorCode::ForceRequired, _) => Reply::errors(
            400,
            code,
            &[&format!("{text}; to do it anyway, send the header `X-Allow-Broken: true`")],
        ),
        AppError::Rejected(ErrorCode::ProtectionLost, _) => Reply::errors(
            400,
            code,
            &[&format!("{text}; to do it anyway, send the header `X-Allow-Tokenless-Reads: true`")],
        ),
        AppError::Conflict(_) | AppError::NotForced(_) => Reply::errors(400, code, &[&text]),
        AppError::External(_) => Reply::errors(500, code, &[&text]),
        _ => Reply::errors(status, code, &[&text]),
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

/// Like [`invalid`], for a cause that clients act on.
pub(crate) fn rejected(code: ErrorCode, message: impl Into<String>) -> RequestError {
    AppError::Rejected(code, message.into()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_errors_to_vault_statuses() {
        for (error, status) in [
            (AppError::Unauthenticated { detail: "x", token: TokenProblem::Unknown }, 403),
            (AppError::ReaderDenied([192, 0, 2, 1].into()), 403),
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
