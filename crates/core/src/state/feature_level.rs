//! What every member of a cluster can decode and apply, as a number that the cluster agrees on.
//!
//! Members of different builds serve side by side during an upgrade. What a build adds to the commands is used only
//! once the leader has raised the cluster's level, and it does so only when every member knows that level; so a log
//! entry comes to the same on all of them.

/// The level at which every cluster begins, whatever build forms it.
pub const FIRST_FEATURE_LEVEL: u32 = 1;

/// The highest level that this build can decode and apply.
pub const FEATURE_LEVEL: u32 = 10;

/// The first level with conditional commands: the settings revision and idempotency keys.
pub const CONDITIONS_SINCE: u32 = 10;

/// The first level at which undeleting a version restarts its automatic deletion.
pub(super) const UNDELETE_RESTARTS_SINCE: u32 = 10;

/// The level from which on a proposal with an origin is applied once only; below it, origins say nothing.
pub const ORIGINS_SINCE: u32 = 2;

/// The level from which on data keys are re-wrapped.
pub const REWRAP_SINCE: u32 = 3;

/// The level from which on secrets have targets and generators, and the state tells how rotations go.
pub const TARGETS_SINCE: u32 = 4;

/// The level from which on the heads of audit trails are anchored.
pub const ANCHORS_SINCE: u32 = 5;

/// The level from which on the content can be replaced by that of a backup.
pub const RESTORE_SINCE: u32 = 6;

/// The level from which on a failed attempt that may still reach the database counts as running, new material ends what
/// failed before it, and a full chain of versions keeps no rotation without a grace period.
pub const SETTLED_ROTATION_SINCE: u32 = 7;

/// The level from which on revocations are remembered apart from the tokens.
pub const REVOCATIONS_SINCE: u32 = 7;

/// The level from which on material that somebody gives for a target's is seen to log in there before what it takes the
/// place of goes.
pub const PROOFS_SINCE: u32 = 8;

/// The level from which on no token that was known before becomes an admin's, one that takes a name over from another
/// keeps its own place, and those that count no longer are removed.
pub const KNOWN_TOKENS_SINCE: u32 = 8;

/// The level from which on generators have rules that each value keeps.
pub const RULES_SINCE: u32 = 8;

/// The level from which on secrets have histories: past versions, deletion that can be taken back, authors, maps, and names and
/// values that were too long or too strange before.
pub const HISTORY_SINCE: u32 = 9;
/// The level from which on there are policies, service tokens, logins and one-time answers.
pub const SERVICE_TOKENS_SINCE: u32 = 9;

/// The cluster has reached a level that this build doesn't know. The node must halt: what newer builds make of the
/// same log, it can't.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster is at feature level {level} and this version knows {FEATURE_LEVEL} at most; run a newer version"
)]
pub struct UnsupportedLevel {
    pub level: u32,
}

/// `level`, if this build knows it.
pub(super) const fn supported(level: u32) -> Result<u32, UnsupportedLevel> {
    if level > FEATURE_LEVEL { Err(UnsupportedLevel { level }) } else { Ok(level) }
}
