//! Rotation schedules, grace periods and the progress of multi-step rotations.

use minicbor::{Decode, Encode};
use xxhash_rust::xxh3::xxh3_64;

use crate::limits::PERIOD_MAX;
use crate::name::SecretName;
use crate::secret::VersionNumber;
use crate::time::{Seconds, Timestamp};

/// The first feature level at which a rotation can discard its pending password after any fault.
pub(crate) const DISCARDED_PASSWORDS_SINCE: u32 = 18;

/// An invalid rotation setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RotationError {
    #[error("rotation_interval_secs must be greater than 0; to turn rotation off, set kind to manual")]
    IntervalZero,
    #[error("rotation_interval_secs must be at most {max}", max = PERIOD_MAX.get())]
    IntervalTooLong,
    #[error("grace_period_secs must be at most {max}", max = PERIOD_MAX.get())]
    GraceTooLong,
    #[error("rotation_interval_secs is required for an automatic secret")]
    IntervalMissing,
    #[error("rotation_interval_secs is for automatic secrets only")]
    IntervalOnManual,
}

/// The rotation status of a secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct RotationProgress {
    /// Set while the next version is stored but not yet current. Its password may already be applied.
    #[n(0)]
    pub pending: Option<PendingVersion>,
    /// Cleared when a new password replaces the pending one.
    #[n(1)]
    pub last_attempt_at: Option<Timestamp>,
    /// Cause of the last failure. Cleared on success.
    #[n(2)]
    pub last_fault: Option<RotationFault>,
    /// Number of consecutive failed attempts.
    #[n(3)]
    pub failures: u32,
    /// Set while a first attempt or a retry is scheduled.
    #[n(4)]
    pub next_attempt_at: Option<Timestamp>,
    /// Versions that the target may still use, oldest first, at most `FALLBACK_VERSIONS_MAX`. Retained after a user
    /// supplies a password, until a login to the target verifies a newer version.
    #[n(5)]
    pub fallbacks: Option<Vec<VersionNumber>>,
}

impl RotationProgress {
    /// Returns a copy without the pending version and failures. If there are fallbacks, schedules verification for
    /// `now`.
    #[must_use]
    pub fn restarted(&self, now: Timestamp) -> RotationProgress {
        RotationProgress {
            last_attempt_at: self.last_attempt_at,
            next_attempt_at: self.fallbacks.as_ref().map(|_| now),
            fallbacks: self.fallbacks.clone(),
            ..RotationProgress::default()
        }
    }

    /// Returns when the last attempt began that may have sent the pending password, unless it is refused or discarded.
    #[must_use]
    pub fn sent_at(&self) -> Option<Timestamp> {
        self.pending.as_ref().filter(|pending| pending.attempts > 0 && !pending.is_refused())?;
        self.last_attempt_at
    }

    /// Whether the target may already use the pending password. A rejected login rules this out: it happens after the
    /// pending password has been tried and before any change is made.
    #[must_use]
    pub fn may_be_applied(&self) -> bool {
        let was_tried =
            self.pending.as_ref().is_some_and(|pending| pending.attempts > 0 && !pending.is_refused());
        was_tried && self.last_fault != Some(RotationFault::LoginRefused)
    }
}

/// A version that is stored but not yet current. Its number is the current version's plus one.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PendingVersion {
    #[n(0)]
    pub prepared_at: Timestamp,
    /// Number of attempts started. Once nonzero, the database may be using this password.
    #[n(1)]
    pub attempts: u32,
    /// Deadline of the running attempt. Until then, updates must not replace the version or change the target.
    #[n(2)]
    pub attempt_until: Option<Timestamp>,
    /// Set if the latest attempt ended with [`RotationFault::PasswordRefused`], or discarded the password.
    #[n(3)]
    pub refused_at: Option<Timestamp>,
}

impl PendingVersion {
    /// Whether the database does not have this password and will never get it, so that another may replace it.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        self.refused_at.is_some()
    }

    /// Whether an attempt may be running at `now`.
    #[must_use]
    pub fn is_being_applied(&self, now: Timestamp) -> bool {
        self.attempt_until.is_some_and(|until| now < until)
    }
}

/// Why a rotation failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum RotationFault {
    #[n(0)]
    Internal,
    #[n(1)]
    KeyManagement,
    #[n(2)]
    LoginSecret,
    #[n(3)]
    Username,
    #[n(4)]
    Unreachable,
    #[n(5)]
    NoPrimary,
    #[n(6)]
    SeveralPrimaries,
    #[n(7)]
    Tls,
    #[n(8)]
    LoginRefused,
    #[n(9)]
    NotPermitted,
    #[n(10)]
    NoSuchRole,
    #[n(11)]
    NoSuchFunction,
    #[n(12)]
    TimedOut,
    #[n(13)]
    NotProven,
    #[n(14)]
    Refused,
    #[n(15)]
    TooManyVersions,
    #[n(16)]
    Cluster,
    #[n(17)]
    Changed,
    /// Requires feature level 16.
    #[n(18)]
    PasswordRefused,
}

impl RotationFault {
    /// Every fault with its metric label and user-facing message.
    pub const ALL: [(RotationFault, &'static str, &'static str); 19] = [
        (RotationFault::Internal, "internal", "internal error; see the leader's log"),
        (RotationFault::KeyManagement, "key_management", "the KMS is unavailable"),
        (
            RotationFault::LoginSecret,
            "login_secret",
            "the login_secret does not exist or is not a userpass secret",
        ),
        (RotationFault::Username, "username", "the secret's username is not a valid database role name"),
        (RotationFault::Unreachable, "unreachable", "no host of the target can be reached"),
        (
            RotationFault::NoPrimary,
            "no_primary",
            "no primary found: all reachable target hosts are in recovery",
        ),
        (
            RotationFault::SeveralPrimaries,
            "several_primaries",
            "more than one target host is a primary; remove the incorrect host from the target",
        ),
        (RotationFault::Tls, "tls", "cannot establish a TLS connection that satisfies the target's sslmode"),
        (
            RotationFault::LoginRefused,
            "login_refused",
            "the database rejected the login; store the correct password with ?apply=false or update the login_secret",
        ),
        (
            RotationFault::NotPermitted,
            "not_permitted",
            "the database user lacks CONNECT on the database, or permission to change the role's password",
        ),
        (RotationFault::NoSuchRole, "no_such_role", "the database has no such role"),
        (
            RotationFault::NoSuchFunction,
            "no_such_function",
            "the database has no function replica.rotate_credential(text, text)",
        ),
        (RotationFault::TimedOut, "timed_out", "the database request timed out"),
        (
            RotationFault::NotProven,
            "not_proven",
            "the database accepted the new password, but logging in with it failed",
        ),
        (RotationFault::Refused, "refused", "the database rejected the change; see the leader's log"),
        (RotationFault::TooManyVersions, "too_many_versions", "too many versions are in their grace period"),
        (RotationFault::Cluster, "cluster", "the cluster cannot accept writes at the moment"),
        (RotationFault::Changed, "changed", "the secret was modified concurrently"),
        (
            RotationFault::PasswordRefused,
            "password_refused",
            "the database's policy refused the new password, so the next attempt generates another; if this continues, \
             change the generator, or use the type postgres_plaintext for a PostgreSQL that refuses hashes",
        ),
    ];

    /// Returns the metric label value.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        self.entry().1
    }

    /// Returns a user-facing message that contains no secrets.
    #[must_use]
    pub fn message(self) -> &'static str {
        self.entry().2
    }

    /// Whether a dependency was unavailable, as opposed to rejecting the request.
    #[must_use]
    pub fn is_unavailability(self) -> bool {
        matches!(
            self,
            RotationFault::KeyManagement
                | RotationFault::Unreachable
                | RotationFault::NoPrimary
                | RotationFault::TimedOut
                | RotationFault::Cluster
        )
    }

    fn entry(self) -> (RotationFault, &'static str, &'static str) {
        let found = RotationFault::ALL.into_iter().find(|(fault, _, _)| *fault == self);
        found.unwrap_or((self, "", ""))
    }
}

/// Rotation jitter is limited to the interval divided by this value.
const JITTER_DIVISOR: u64 = 20;
/// Upper bound on rotation jitter.
const JITTER_MS_MAX: u64 = 60_000;

/// Returns the jitter for a scheduled rotation, so that secrets due at the same time don't overload a database. The
/// delay is less than both 5% of the interval and one minute, and is the same on every node.
#[must_use]
pub fn jitter_ms(name: &SecretName, due_at: Timestamp, interval: Seconds) -> u64 {
    let max = (interval.get().saturating_mul(1_000) / JITTER_DIVISOR).min(JITTER_MS_MAX);
    let hash = xxh3_64(name.as_str().as_bytes()) ^ xxh3_64(&due_at.as_unix_ms().to_be_bytes());
    if max == 0 { 0 } else { hash % max }
}

/// Initial retry delay, which doubles with each failure.
const RETRY_MS_INITIAL: u64 = 1_000;
/// Maximum retry delay before jitter.
const RETRY_MS_MAX: u64 = 300_000;

/// Returns the retry delay given the number of earlier `failures`. Uses exponential backoff capped at five minutes,
/// with ±25% jitter from `random` to avoid synchronized retries.
#[must_use]
pub fn retry_after_ms(failures: u32, random: u64) -> u64 {
    let delay = RETRY_MS_INITIAL.saturating_mul(1 << failures.min(16)).min(RETRY_MS_MAX);
    delay - delay / 4 + random % (delay / 2 + 1)
}

/// Checks that a rotation interval is nonzero and at most [`PERIOD_MAX`].
pub fn check_interval(interval: Seconds) -> Result<Seconds, RotationError> {
    match interval {
        Seconds::ZERO => Err(RotationError::IntervalZero),
        long if long > PERIOD_MAX => Err(RotationError::IntervalTooLong),
        valid => Ok(valid),
    }
}

/// Checks that a grace period is at most [`PERIOD_MAX`].
pub fn check_grace(grace: Seconds) -> Result<Seconds, RotationError> {
    if grace > PERIOD_MAX { Err(RotationError::GraceTooLong) } else { Ok(grace) }
}

/// Returns the next rotation time, where `from` is the last change to the value or schedule.
#[must_use]
pub fn next_rotation(interval: Option<Seconds>, from: Timestamp) -> Option<Timestamp> {
    interval.map(|interval| from.plus(interval))
}

/// Whether `expires_at` is at or before `now`. `None` never expires.
#[must_use]
pub fn expired(expires_at: Option<Timestamp>, now: Timestamp) -> bool {
    expires_at.is_some_and(|at| at <= now)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn limits_interval_and_grace_period() {
        let over = Seconds::new(PERIOD_MAX.get() + 1);
        assert_eq!(check_interval(PERIOD_MAX), Ok(PERIOD_MAX));
        assert_eq!(check_interval(over), Err(RotationError::IntervalTooLong));
        assert_eq!(check_interval(Seconds::ZERO), Err(RotationError::IntervalZero));
        assert_eq!(check_grace(Seconds::ZERO), Ok(Seconds::ZERO));
        assert_eq!(check_grace(over), Err(RotationError::GraceTooLong));
    }

    #[test]
    fn jitter_is_bounded_and_evenly_spread() {
        for (interval_secs, max_ms) in [(1, 50), (60, 3_000), (3_600, 60_000), (31_557_600, 60_000)] {
            let delays: Vec<u64> = (0..1_000)
                .map(|number| SecretName::parse(&format!("s/{number}")).unwrap())
                .map(|name| jitter_ms(&name, Timestamp::from_unix_ms(5), Seconds::new(interval_secs)))
                .collect();
            assert!(delays.iter().all(|delay| *delay < max_ms));
            let early = delays.iter().filter(|delay| **delay < max_ms / 2).count();
            assert!((400..600).contains(&early), "{early} of 1,000 in the first half");
        }
    }

    #[test]
    fn retry_delay_doubles_up_to_limit() {
        for (failures, delay) in
            [(0, 1_000), (1, 2_000), (5, 32_000), (8, 256_000), (9, 300_000), (99, 300_000)]
        {
            assert_eq!(retry_after_ms(failures, 0), delay * 3 / 4);
            assert_eq!(retry_after_ms(failures, delay / 2), delay * 5 / 4);
            assert!(retry_after_ms(failures, u64::MAX) <= delay * 5 / 4);
        }
    }

    #[test]
    fn faults_have_unique_labels_and_nonempty_messages() {
        for (fault, label, message) in RotationFault::ALL {
            assert_eq!((fault.as_str(), fault.message()), (label, message));
            assert!(!label.is_empty() && !message.is_empty());
        }
        let labels: std::collections::BTreeSet<_> = RotationFault::ALL.map(|(_, label, _)| label).into();
        assert_eq!(labels.len(), RotationFault::ALL.len());
    }

    #[test]
    fn expiry_boundary_is_inclusive() {
        let at = Timestamp::from_unix_ms(1_000);
        assert!(!expired(Some(at), Timestamp::from_unix_ms(999)));
        assert!(expired(Some(at), at));
        assert!(!expired(None, Timestamp::from_unix_ms(u64::MAX)));
    }
}
