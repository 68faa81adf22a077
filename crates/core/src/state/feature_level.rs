//! Feature levels, which determine the commands that a cluster may use.
//!
//! Different builds run side by side during an upgrade. The leader raises the level only once every member supports it,
//! so a log entry has the same effect on all of them.

/// The initial level of every cluster, regardless of the build that creates it.
pub const FIRST_FEATURE_LEVEL: u32 = 1;

/// The highest level that this build can decode and apply.
pub const FEATURE_LEVEL: u32 = 20;

/// The previous release's level. Use cases assume it: below it, a node serves only what an admin needs to complete the
/// upgrade. Applying a log entry must not assume it, because old entries are replayed at their own level.
pub const FEATURE_FLOOR: u32 = 19;

/// The first level of release 0.10.0. From it on, every caller reads the same form of an environment.
pub const WHOLE_ENVIRONMENTS_SINCE: u32 = 20;

/// The first level of release 0.9.0.
pub const SAFE_DEFAULTS_SINCE: u32 = 19;

/// The first level at which aliases and user mappings are tied to directory accounts, aliases record all groups of a
/// login, and MFA enforcements can name group mappings.
pub const ACCOUNTS_SINCE: u32 = 15;

/// The first level at which stored certificates, leases and secret IDs count towards the quota of an owner.
pub(crate) const RECORD_OWNERS_SINCE: u32 = 15;

/// The first level at which clean-up waits after a jump of the clocks, and cluster time can be rewound.
pub(crate) const TIMELINE_SINCE: u32 = 15;

/// The first level at which writing a secret's current rotation interval again does not postpone its rotation.
pub(super) const STEADY_INTERVAL_SINCE: u32 = 16;

/// The first level at which rotation can be turned off and on, and keeps the values that users supplied.
pub(crate) const OPTIONAL_ROTATION_SINCE: u32 = 15;

/// The first level at which tokens, one-time values and cubbyholes count towards the quota of an owner.
pub(crate) const OWNERS_SINCE: u32 = 14;

/// The first level with full paths in roles, policies on named tokens, and roles on identities and token roles.
pub(super) const PERMISSIONS_SINCE: u32 = 14;

/// The first level with additional KV mounts, cubbyholes, nested auth paths, CRLs and `revoke-orphan`.
pub(crate) const MOUNTS_SINCE: u32 = 12;

/// The first level with entities and groups, and with templates and parameter constraints in policies.
pub(crate) const IDENTITY_SINCE: u32 = 12;

/// The first level that records changes to secrets for watchers.
pub(crate) const WATCH_SINCE: u32 = 12;

/// The first level with conditional commands: the settings revision and idempotency keys.
pub(crate) const CONDITIONS_SINCE: u32 = 10;

/// The first level at which undeleting a version restarts its automatic deletion.
pub(super) const UNDELETE_RESTARTS_SINCE: u32 = 10;

/// The first level at which proposals are deduplicated by origin.
pub const ORIGINS_SINCE: u32 = 2;

/// The first level with rotation targets, generators and rotation status.
pub(crate) const TARGETS_SINCE: u32 = 4;

/// The first level at which a failed attempt that may still reach the database counts as running, a new value clears
/// earlier failures, and the version limit does not block rotations without a grace period.
pub(crate) const SETTLED_ROTATION_SINCE: u32 = 7;

/// The first level that stores revocations separately from tokens.
pub(crate) const REVOCATIONS_SINCE: u32 = 7;

/// The first level that rejects known tokens as bootstrap tokens, preserves fingerprint entries when names are reused,
/// and removes stale tokens.
pub(crate) const KNOWN_TOKENS_SINCE: u32 = 8;

/// The first level with version history, soft deletion, authors, maps, and relaxed limits on names and values.
pub(crate) const HISTORY_SINCE: u32 = 9;
/// The first level with policies, service tokens, auth methods and one-time responses.
pub(crate) const SERVICE_TOKENS_SINCE: u32 = 9;

/// The cluster's feature level is too new for this build. The node must halt to avoid diverging.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster is at feature level {level}, but this version supports up to {FEATURE_LEVEL}; run a newer \
     version"
)]
pub struct UnsupportedLevel {
    pub level: u32,
}

/// Returns `level` if this build supports it.
pub(super) const fn supported(level: u32) -> Result<u32, UnsupportedLevel> {
    if level > FEATURE_LEVEL { Err(UnsupportedLevel { level }) } else { Ok(level) }
}
