//! Why an operation didn't do what was asked, by what the caller can do about it. `hyperion-vault-pipeline` says what status
//! that is, and each frontend in which form it is told.

use std::borrow::Cow;

use hyperion_vault_audit::AuditError;
use hyperion_vault_core::policy::Denied;
use hyperion_vault_core::state::{EncodeError, Refusal, StateFault};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::token_limits::LimitError;
use hyperion_vault_kms::KmsError;

use crate::ports::{MembershipError, ProposeError};

/// A caller told to come back may do so after this long.
pub const RETRY_AFTER: Seconds = Seconds::new(1);
const CHANGE_UNCONFIRMED: &str = "the outcome is unknown: the cluster did not confirm the write, but may still apply \
    it; check the result before retrying, or retry with the same Idempotency-Key if you sent one";
const NO_LEADER: &str = "the write was not applied: no leader is reachable; retry later or at another node";
const DISK_FULL: &str = "the write was not applied: the leader's disk is nearly full; add disk space or permanently \
    delete secrets";

/// All that a caller learns of key management.
const KEYS_UNAVAILABLE: &str = "key management unavailable";

/// Why an operation didn't do what was asked. Messages are for the caller and never hold what was submitted;
/// what only the log may say stands in `detail`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppError {
    #[error("{0}")]
    Invalid(String),
    #[error("authentication required: send a valid token")]
    Unauthenticated { detail: &'static str, may_be_guess: bool },
    #[error("{message}")]
    Denied { message: &'static str },
    #[error("reads are not allowed from this address")]
    ReaderDenied,
    #[error("too many failed requests from this address; try again in {} seconds", retry_after.get())]
    LockedOut { retry_after: Seconds },
    #[error("{0}")]
    NotFound(&'static str),
    #[error("{0}")]
    Conflict(String),
    /// A change that is made all the same when it is forced.
    #[error("{0}")]
    NotForced(String),
    #[error("the secret is at version {current}, not at an expected one")]
    OtherVersion { current: u64 },
    #[error("the expected secret was deleted; this is another one of its name")]
    Replaced,
    #[error("no version could be what was expected")]
    NoVersionExpected,
    #[error("this node has applied the log up to {applied} only; ask again, or ask another node")]
    Behind { applied: u64 },
    #[error("{message}")]
    Unavailable { message: Cow<'static, str>, retry_after: Seconds, detail: String },
    /// A change that may still be made.
    #[error("{CHANGE_UNCONFIRMED}")]
    Unconfirmed { detail: String },
    /// Key management says no, and will until its operator mends that.
    #[error("{KEYS_UNAVAILABLE}")]
    Misconfigured { detail: String },
    #[error("internal error")]
    Internal { detail: String },
}

impl AppError {
    /// Something this node can't do now and the caller may try again.
    #[must_use]
    pub fn unavailable(message: impl Into<Cow<'static, str>>, detail: impl ToString) -> AppError {
        AppError::Unavailable {
            message: message.into(),
            retry_after: RETRY_AFTER,
            detail: detail.to_string(),
        }
    }

    /// Something that must not happen; the caller learns no more than that it did.
    #[must_use]
    pub fn internal(detail: impl ToString) -> AppError {
        AppError::Internal { detail: detail.to_string() }
    }

    /// Whether it is this node or what it relies on that can't do it now, and no word about what was asked.
    #[must_use]
    pub fn is_unavailability(&self) -> bool {
        matches!(
            self,
            AppError::Unavailable { .. } | AppError::Unconfirmed { .. } | AppError::Misconfigured { .. }
        )
    }

    /// Whether a wrong guess would get this error. A client that fails for another reason must not be locked out, and all
    /// others at its address with it.
    #[must_use]
    pub fn may_be_guess(&self) -> bool {
        matches!(self, AppError::Unauthenticated { may_be_guess: true, .. } | AppError::ReaderDenied)
    }

    /// What only the log may say.
    #[must_use]
    pub fn detail(&self) -> Option<&str> {
        match self {
            AppError::Unavailable { detail, .. }
            | AppError::Unconfirmed { detail }
            | AppError::Misconfigured { detail }
            | AppError::Internal { detail } => Some(detail),
            AppError::Unauthenticated { detail, .. } => Some(detail),
            _ => None,
        }
    }
}

impl From<Refusal> for AppError {
    fn from(refusal: Refusal) -> AppError {
        match refusal {
            Refusal::SecretNotFound => AppError::NotFound("no such secret"),
            Refusal::RoleNotFound => AppError::NotFound("no such role"),
            Refusal::TokenNotFound => AppError::NotFound("no such token"),
            // Its outcome was that of the first time, which this node doesn't know.
            Refusal::AppliedBefore => AppError::Unconfirmed { detail: refusal.to_string() },
            Refusal::NotAutomatic => AppError::Invalid(refusal.to_string()),
            other => AppError::Conflict(other.to_string()),
        }
    }
}

impl From<Denied> for AppError {
    fn from(_: Denied) -> AppError {
        AppError::Denied { message: "permission denied: the token's role or policies don't grant this" }
    }
}

impl From<EncodeError> for AppError {
    fn from(error: EncodeError) -> AppError {
        AppError::internal(error)
    }
}

impl From<LimitError> for AppError {
    fn from(error: LimitError) -> AppError {
        AppError::Invalid(error.to_string())
    }
}

impl From<StateFault> for AppError {
    fn from(fault: StateFault) -> AppError {
        AppError::internal(fault)
    }
}

impl From<ProposeError> for AppError {
    fn from(error: ProposeError) -> AppError {
        match error {
            ProposeError::TooLarge { .. } => {
                AppError::Invalid("the change is too large for one log entry".to_owned())
            }
            ProposeError::Unencodable => AppError::internal(error),
            ProposeError::NotYetSupported { .. } => AppError::Conflict(error.to_string()),
            ProposeError::NoQuorum | ProposeError::Halted => {
                AppError::Unconfirmed { detail: error.to_string() }
            }
            ProposeError::NoLeader => AppError::unavailable(NO_LEADER, error),
            ProposeError::DiskFull => AppError::unavailable(DISK_FULL, error),
        }
    }
}

impl From<MembershipError> for AppError {
    fn from(error: MembershipError) -> AppError {
        let reason = error.to_string();
        match error {
            MembershipError::NotAMember(_) => AppError::NotFound("no such node"),
            MembershipError::NoLeader
            | MembershipError::Unconfirmed
            | MembershipError::StillCatchingUp(_)
            | MembershipError::NotTakenOver(_) => AppError::unavailable(reason.clone(), reason),
            MembershipError::WouldLoseQuorum { unreachable } if !unreachable.is_empty() => {
                AppError::NotForced(reason)
            }
            MembershipError::AlreadyMember(_)
            | MembershipError::NotAVoter(_)
            | MembershipError::WouldLoseQuorum { .. }
            | MembershipError::Unreachable { .. }
            | MembershipError::OtherCluster(_)
            | MembershipError::FeatureLevelTooLow { .. }
            | MembershipError::AnotherChange
            | MembershipError::NoSuccessor => AppError::Conflict(reason),
        }
    }
}

impl From<AuditError> for AppError {
    fn from(unavailable: AuditError) -> AppError {
        AppError::unavailable("the audit log can't be written; nothing was done", unavailable)
    }
}

impl From<KmsError> for AppError {
    fn from(error: KmsError) -> AppError {
        match error {
            KmsError::Unavailable { .. } => AppError::unavailable(KEYS_UNAVAILABLE, error),
            KmsError::Misconfigured { .. } => AppError::Misconfigured { detail: error.to_string() },
            KmsError::Tampered { .. } => AppError::internal(error),
        }
    }
}
