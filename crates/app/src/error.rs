//! Use case errors, grouped by how the caller can respond. `hyperion-vault-pipeline` maps them to HTTP statuses.

mod code;

use std::borrow::Cow;

pub use hyperion_vault_api::text::KEYS_UNAVAILABLE;
use hyperion_vault_audit::AuditError;
use hyperion_vault_core::error_code::ErrorCode;
use hyperion_vault_core::permissions::PermissionsError;
use hyperion_vault_core::policy::Denied;
use hyperion_vault_core::state::{EncodeError, Refusal, StateFault};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::token_limits::LimitError;
use hyperion_vault_core::usage::UsageError;
use hyperion_vault_kms::KmsError;

use crate::ports::{MembershipError, ProposeError};

/// The retry delay suggested to clients.
pub const RETRY_AFTER: Seconds = Seconds::new(1);
const CHANGE_UNCONFIRMED: &str = "the outcome is unknown: the cluster did not confirm the write, but may still apply \
    it; check the result before retrying, or retry with the same Idempotency-Key if you sent one";
const NO_LEADER: &str = "the write was not applied: no leader is reachable; retry later or at another node";
const DISK_FULL: &str = "the write was not applied: a required node's disk is nearly full; an admin finds the cause \
    and the fix with `hyperion-vault status`";
const AUDIT_DISK_FULL: &str = "request rejected: the audit log's disk is nearly full; an admin finds the cause and the \
    fix with `hyperion-vault status`";

/// Why a request's token was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenProblem {
    Missing,
    /// The token was never issued, so it may be a guess.
    Unknown,
    /// The token is malformed, revoked or expired.
    Invalid,
    /// The token is valid, but not from this address.
    Address(std::net::IpAddr),
}

/// Why a request can't be served now. Code tells refusals apart by this, never by their message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unavailability {
    /// A disk that the write needs is nearly full. A smaller write may fit.
    DiskFull,
    /// The request was refused to keep the reserve of the audit log's disk.
    AuditDiskFull,
    /// The node's memory budget for requests is used up.
    MemoryExhausted,
    /// The request's connection or watch is over a limit.
    ConnectionLimit,
    /// No leader or quorum is reachable.
    Quorum,
    /// Members that are down or run an old release keep the cluster's feature level below the floor.
    Members,
    /// The KMS is down or throttling.
    Kms,
    /// An outside service stopped answering after it may have used the caller's credential.
    Interrupted,
    /// A cause that needs no handling of its own.
    Other,
}

/// A failed operation. Messages are sent to the client and never contain secrets. `detail` is only logged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppError {
    #[error("{0}")]
    Invalid(String),
    /// Like `Invalid`, for a cause that clients act on.
    #[error("{1}")]
    Rejected(ErrorCode, String),
    #[error("authentication required: send a valid token")]
    Unauthenticated { detail: &'static str, token: TokenProblem },
    #[error("{0}")]
    Denied(Denied),
    #[error("reads are not allowed from this address; the server saw {0}")]
    ReaderDenied(std::net::IpAddr),
    #[error("too many failed requests from this address; try again in {} seconds", retry_after.get())]
    LockedOut { retry_after: Seconds },
    #[error("rate limit quota exceeded; try again in {} seconds", retry_after.get())]
    RateLimited { retry_after: Seconds },
    #[error("{0}")]
    NotFound(&'static str),
    /// Like `NotFound`, with the name that was probably meant.
    #[error("{0}")]
    Misspelled(String),
    #[error("{0}")]
    Conflict(String),
    /// The cursor of a watch is no longer valid.
    #[error("{0}")]
    Gone(String),
    /// The change is unsafe, but can be forced.
    #[error("{0}")]
    NotForced(String),
    #[error("version mismatch: the secret is at version {current}")]
    OtherVersion { current: u64 },
    #[error("the expected secret was deleted and its name has been reused")]
    Replaced,
    #[error("the precondition cannot match any version")]
    NoVersionExpected,
    #[error("this node has only applied the log up to index {applied}; retry or use another node")]
    Behind { applied: u64 },
    #[error("{message}")]
    Unavailable { cause: Unavailability, message: Cow<'static, str>, detail: String },
    /// The change was not confirmed, but may still be applied.
    #[error("{CHANGE_UNCONFIRMED}")]
    Unconfirmed { detail: String },
    /// The KMS rejects requests until an operator fixes its configuration.
    #[error("{KEYS_UNAVAILABLE}")]
    Misconfigured { detail: String },
    /// A system that a secrets engine manages, such as a database, is unreachable or returned an error.
    #[error("{0}")]
    External(String),
    #[error("internal error")]
    Internal { detail: String },
}

impl AppError {
    pub const NO_SUCH_MOUNT: AppError = AppError::NotFound("no such mount");
    pub const NO_SUCH_PROJECT: AppError = AppError::NotFound("no such project");
    pub const NO_SUCH_TOKEN: AppError = AppError::NotFound("no such token");

    /// For a missing record that Vault reports as an invalid request.
    pub fn missing(message: impl Into<String>) -> AppError {
        AppError::Rejected(ErrorCode::NotFound, message.into())
    }

    #[must_use]
    pub const fn denied(message: &'static str) -> AppError {
        AppError::Denied(Denied::Because(message))
    }

    /// Creates a transient error that the client may retry.
    #[must_use]
    pub fn unavailable(message: impl Into<Cow<'static, str>>, detail: impl ToString) -> AppError {
        AppError::unavailable_because(Unavailability::Other, message, detail)
    }

    /// Creates a transient error that callers can recognize with [`AppError::is_caused_by`].
    #[must_use]
    pub fn unavailable_because(
        cause: Unavailability,
        message: impl Into<Cow<'static, str>>,
        detail: impl ToString,
    ) -> AppError {
        AppError::Unavailable { cause, message: message.into(), detail: detail.to_string() }
    }

    /// Creates an internal error. The detail is hidden from the client.
    #[must_use]
    pub fn internal(detail: impl ToString) -> AppError {
        AppError::Internal { detail: detail.to_string() }
    }

    /// Returns whether this node or a dependency is unavailable, regardless of the request.
    #[must_use]
    pub fn is_unavailability(&self) -> bool {
        matches!(
            self,
            AppError::Unavailable { .. } | AppError::Unconfirmed { .. } | AppError::Misconfigured { .. }
        )
    }

    /// Returns whether the request may have had an effect, so that repeating it is not safe.
    #[must_use]
    pub fn is_unconfirmed(&self) -> bool {
        matches!(self, AppError::Unconfirmed { .. }) || self.is_caused_by(Unavailability::Interrupted)
    }

    #[must_use]
    pub fn is_caused_by(&self, expected: Unavailability) -> bool {
        matches!(self, AppError::Unavailable { cause, .. } if *cause == expected)
    }

    /// Returns whether the leader's disk had no room for the change. A smaller one may fit.
    pub fn is_disk_full(&self) -> bool {
        self.is_caused_by(Unavailability::DiskFull)
    }

    /// Returns whether this error counts towards a lockout. Only possible guesses do, because a lockout affects every
    /// client at the address.
    #[must_use]
    pub fn may_be_guess(&self) -> bool {
        matches!(
            self,
            AppError::Unauthenticated { token: TokenProblem::Unknown, .. } | AppError::ReaderDenied(_)
        )
    }

    /// Returns details for the log, which must not be sent to the client.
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

    /// Returns the [detail](AppError::detail), or the message of an error that has none.
    pub fn cause(&self) -> String {
        self.detail().map_or_else(|| self.to_string(), str::to_owned)
    }
}

impl From<Refusal> for AppError {
    fn from(refusal: Refusal) -> AppError {
        match refusal {
            Refusal::SecretNotFound => AppError::NotFound("no such secret"),
            Refusal::RoleNotFound => AppError::NotFound("no such role"),
            Refusal::TokenNotFound => AppError::NO_SUCH_TOKEN,
            // This node does not know the outcome of the original proposal.
            Refusal::AppliedBefore => AppError::Unconfirmed { detail: refusal.to_string() },
            Refusal::NotAutomatic => AppError::Invalid(refusal.to_string()),
            Refusal::TimeRewound => AppError::unavailable(refusal.to_string(), refusal),
            other => AppError::Conflict(other.to_string()),
        }
    }
}

impl From<Denied> for AppError {
    fn from(denied: Denied) -> AppError {
        AppError::Denied(denied)
    }
}

impl From<EncodeError> for AppError {
    fn from(error: EncodeError) -> AppError {
        AppError::internal(error)
    }
}

impl From<PermissionsError> for AppError {
    fn from(error: PermissionsError) -> AppError {
        AppError::Invalid(error.to_string())
    }
}

impl From<LimitError> for AppError {
    fn from(error: LimitError) -> AppError {
        AppError::Invalid(error.to_string())
    }
}

impl From<UsageError> for AppError {
    fn from(error: UsageError) -> AppError {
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
            ProposeError::NoLeader => AppError::unavailable_because(Unavailability::Quorum, NO_LEADER, error),
            ProposeError::DiskFull => {
                AppError::unavailable_because(Unavailability::DiskFull, DISK_FULL, error)
            }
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
            | MembershipError::TransferTimedOut(_) => AppError::unavailable(reason.clone(), reason),
            MembershipError::WouldLoseQuorum { unreachable } if !unreachable.is_empty() => {
                AppError::NotForced(reason)
            }
            MembershipError::AlreadyMember(_)
            | MembershipError::NotAVoter(_)
            | MembershipError::WouldLoseQuorum { .. }
            | MembershipError::Unreachable { .. }
            | MembershipError::OtherCluster(_)
            | MembershipError::FeatureLevelTooLow { .. }
            | MembershipError::ChangeInProgress
            | MembershipError::NoSuccessor => AppError::Conflict(reason),
        }
    }
}

impl From<AuditError> for AppError {
    fn from(unavailable: AuditError) -> AppError {
        match unavailable {
            AuditError::Leaving => {
                AppError::unavailable("this node is leaving the cluster; use another node", unavailable)
            }
            AuditError::Reserved => {
                AppError::unavailable_because(Unavailability::AuditDiskFull, AUDIT_DISK_FULL, unavailable)
            }
            AuditError::DirectoryGone => AppError::unavailable(
                "request rejected: the audit log cannot be written, because its directory is gone; restart the node",
                unavailable,
            ),
            _ => AppError::unavailable("request rejected: the audit log cannot be written", unavailable),
        }
    }
}

impl From<KmsError> for AppError {
    fn from(error: KmsError) -> AppError {
        match error {
            KmsError::Unavailable { .. } => {
                AppError::unavailable_because(Unavailability::Kms, KEYS_UNAVAILABLE, error)
            }
            KmsError::Misconfigured { .. } => AppError::Misconfigured { detail: error.to_string() },
            KmsError::Tampered { .. } => AppError::internal(error),
        }
    }
}
