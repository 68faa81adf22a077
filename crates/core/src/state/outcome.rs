//! Command outcomes. A refusal is a normal result, not a fault.

use crate::identity::IdentityConflict;
use crate::limits::CUBBYHOLE_SECRETS_MAX;
use crate::name::SecretName;
use crate::policy::Role;
use crate::secret::{Secret, VersionNumber};
use crate::service_token::ServiceToken;
use crate::state::command::RewindReport;
use crate::state::table::one_time::OneTimeResponse;
use crate::state::table::policies::StoredPolicy;
use crate::state::table::rewrap::EndedPass;
use crate::token::Token;
use crate::usage::{Owner, Resource};

/// The result of one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    Applied(Effect),
    Refused(Refusal),
}

/// The data returned by an applied command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// The command returns no data.
    Done,
    /// The updated or deleted secret.
    Secret(Box<Secret>),
    /// The secret after a command on its pending version.
    Pending(Box<Secret>),
    /// The secret after a command on specific versions, which may not include the current one.
    Versions(Box<Secret>),
    /// The affected role.
    Role(Box<Role>),
    /// The affected token.
    Token(Box<Token>),
    /// The versions whose grace period ended, whether they were removed or retained.
    Removed(Vec<(SecretName, VersionNumber)>),
    /// The hidden names of the permanently removed secrets.
    Purged(Vec<SecretName>),
    /// A rewrap pass started.
    RewrapBegun { number: u64 },
    /// The number of versions rewrapped.
    Rewrapped(u64),
    /// The finished pass.
    RewrapEnded(Box<EndedPass>),
    /// The updated or deleted policy.
    Policy(Box<StoredPolicy>),
    /// The updated or revoked token.
    ServiceToken(Box<ServiceToken>),
    /// The one-time response that was removed.
    OneTime(Box<OneTimeResponse>),
    /// The number of entries removed. Fewer than `SWEPT_ACCESS_MAX` means that none remain.
    Swept(u64),
    /// The revision of the engine rows that were written.
    Revision(u64),
    /// What a rewind of cluster time revoked and changed.
    Rewound(Box<RewindReport>),
}

/// The reason a command was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("a secret with this name already exists")]
    SecretExists,
    #[error("no such secret")]
    SecretNotFound,
    #[error("the secret has changed: its version is {}", current.get())]
    VersionConflict { current: VersionNumber },
    #[error("rotation is for automatic secrets only")]
    NotAutomatic,
    #[error(
        "too many versions are in their grace period; wait for some to expire or shorten the grace period"
    )]
    TooManyVersions,
    #[error(
        "the secret has a target, so its password is changed by rotation; use ?apply=false to store a password \
         that the database already has"
    )]
    HasTarget,
    #[error("the secret has no target")]
    NoTarget,
    #[error(
        "a pending password may already be set in the database; wait for the rotation, or supply the database's \
         password with ?apply=false"
    )]
    RotationPending,
    #[error("a new password is being applied; try again in a few seconds")]
    RotationRunning,
    #[error("no version is pending")]
    NothingPending,
    #[error("the rotation attempt was superseded")]
    AttemptTakenOver,
    #[error("the current version is deleted; undelete it, or give the secret a new value")]
    VersionDeleted,
    #[error("the target database may be using this version; rotate the secret, or delete the entire secret")]
    VersionInUse,
    #[error("delete_after_secs is for manual secrets only")]
    LifetimeOnAutomatic,
    #[error("custom_metadata would have too many keys")]
    TooMuchMetadata,
    #[error(
        "the secret's versions are too large to retain, copy or move; destroy old versions first, or delete the \
         secret permanently"
    )]
    SecretTooLarge,
    #[error(
        "cannot copy a secret that has a target, because only one secret may manage a password; move it instead"
    )]
    TargetNotCopied,
    #[error("the secret changed during the copy; try again")]
    CopyIncomplete,
    #[error("the copy timed out; try again")]
    CopyGone,
    #[error("a role with this name already exists")]
    RoleExists,
    #[error("no such role")]
    RoleNotFound,
    #[error("the built-in admin role can't be changed or deleted")]
    RoleBuiltIn,
    #[error("the role has tokens that are not revoked; revoke them first")]
    RoleInUse,
    #[error("the maximum number of roles has been reached")]
    TooManyRoles,
    #[error("an unrevoked token with this name already exists")]
    TokenExists,
    #[error("no such token")]
    TokenNotFound,
    #[error("the maximum number of tokens has been reached; revoke unused tokens")]
    TooManyTokens,
    #[error("the cluster is already initialized")]
    ClusterInitialized,
    #[error("the cluster is not initialized")]
    ClusterNotInitialized,
    #[error("the cluster already has an integrity key")]
    IntegrityKeyExists,
    #[error("cannot install an integrity key: the vault already contains secrets, roles or tokens")]
    NotPristine,
    #[error("a master key baseline is already recorded")]
    RotationAdopted,
    #[error("a rewrap pass is already running; check its status for progress")]
    RewrapRunning,
    #[error("the rewrap pass has ended")]
    RewrapEnded,
    #[error("a later master key rotation is already recorded; try again")]
    RotationPassed,
    #[error("a conflicting or later audit record is already anchored for this node")]
    AuditHeadPassed,
    #[error("another restore is running")]
    RestoreRunning,
    #[error("cleanup of an earlier restore is still running; try again in a minute")]
    RestoreSweeping,
    #[error("the restore was aborted; nothing was changed")]
    RestoreGone,
    #[error("the restore is not fully staged")]
    RestoreIncomplete,
    #[error(
        "the backup defines your token's role differently; restore with a token that has the built-in admin role"
    )]
    RestoreRoleDiffers,
    #[error(
        "too many secrets have this prefix in the vault or the backup; use a longer prefix to restore in smaller \
         batches"
    )]
    RestorePrefixTooLarge,
    #[error("this bootstrap token has already been used")]
    BootstrapTokenUsed,
    #[error("this token has already been used in this vault; generate a new random token")]
    TokenKnown,
    #[error("a valid admin token exists, so a new bootstrap token is not accepted")]
    LiveAdminExists,
    #[error("the change is a duplicate or is older than the deduplication window")]
    AppliedBefore,
    #[error("permissions or settings changed while the request was processed; retry it")]
    SettingsChanged,
    #[error("an encryption key was replaced while the request was processed; retry it")]
    KeysChanged,
    #[error(
        "the vault has too many branch keys; wait until `kms status` shows that the retired ones are gone"
    )]
    TooManyBranchKeys,
    #[error("a write with this idempotency key was already applied")]
    IdempotencyKeyUsed,
    #[error("no such policy")]
    PolicyNotFound,
    #[error("this operation is not allowed on a built-in policy")]
    PolicyBuiltIn,
    #[error("the limit on the number or total size of policies has been reached; delete or shorten some")]
    TooManyPolicies,
    #[error("the maximum number of service tokens has been reached; revoke some or wait for them to expire")]
    TooManyServiceTokens,
    #[error("the token is too large; use fewer policies or less metadata")]
    TokenTooLarge,
    #[error("the parent token is no longer valid or has too many ancestors")]
    TokenParentGone,
    #[error("the token can't be renewed")]
    TokenNotRenewable,
    #[error("the requested expiry exceeds the token's maximum TTL")]
    RenewalTooLong,
    #[error("the code is invalid or has already been used")]
    OneTimeGone,
    #[error("the one-time code is already in use; generate a new one")]
    OneTimeExists,
    #[error("the value is too large, or too many one-time values are unopened; reduce their size or TTL")]
    TooManyOneTime,
    #[error(transparent)]
    Identity(IdentityConflict),
    #[error("no such setting")]
    ClusterSettingNotFound,
    #[error("the setting was changed concurrently; try again")]
    ClusterSettingChanged,
    #[error("the setting is too large, or the maximum number of auth settings has been reached")]
    TooManyClusterSettings,
    #[error("no such mount")]
    MountNotFound,
    #[error("path is already in use at {0}/")]
    MountPathTaken(String),
    #[error("the maximum number of mounts has been reached; delete disabled mounts permanently")]
    TooManyMounts,
    #[error("the mount still has leases; wait for their revocation, or force it")]
    MountLeased,
    #[error("the resource was changed concurrently; try again")]
    EngineRowChanged,
    #[error("the token that owns the lease is no longer valid")]
    LeaseOwnerEnded,
    #[error("the maximum number of leases has been reached; revoke some or wait for them to expire")]
    TooManyLeases,
    #[error("a cubbyhole holds at most {CUBBYHOLE_SECRETS_MAX} secrets; delete some")]
    CubbyholeFull,
    #[error("{owner} would exceed its quota of {quota} {}", resource.advice())]
    QuotaExceeded { resource: Resource, owner: Owner, quota: u64 },
    #[error("another role already uses this role ID")]
    RoleIdTaken,
    #[error("the secret ID is invalid or has no uses left")]
    SecretIdGone,
    // Scripts that can run twice look for Vault's words.
    #[error("the role already has this secret ID (SecretID is already registered)")]
    SecretIdExists,
    #[error("the secret ID's data is too large, or the maximum number of secret IDs has been reached")]
    TooManySecretIds,
    #[error("too many problems are accepted or silenced; end some, or silence a code for every subject")]
    TooManySilences,
    #[error("cluster time is not ahead of the members' clocks; if those are wrong, correct them first")]
    TimeNotAhead,
    #[error("cluster time was rewound during the request; try again")]
    TimeRewound,
}

impl Refusal {
    pub(crate) const fn outcome(self) -> Outcome {
        Outcome::Refused(self)
    }
}

impl Effect {
    pub(crate) const fn outcome(self) -> Outcome {
        Outcome::Applied(self)
    }
}
