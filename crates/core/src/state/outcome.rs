//! What comes of a command: it was applied, or it was refused and why. Both are results; neither is a fault.

use crate::name::SecretName;
use crate::policy::Role;
use crate::secret::{Secret, VersionNumber};
use crate::service_token::ServiceToken;
use crate::state::table::one_time::OneTimeAnswer;
use crate::state::table::policies::StoredPolicy;
use crate::state::table::rewrap::EndedPass;
use crate::token::Token;

/// The result of one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    Applied(Effect),
    Refused(Refusal),
}

/// What an applied command left behind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Nothing to tell.
    Done,
    /// The secret as it is now; before it was deleted, for a deletion.
    Secret(Box<Secret>),
    /// The secret as it is now; the command was about the version after its current one.
    Pending(Box<Secret>),
    /// The secret as it is now; the command named the versions that it was about, and the current one need not be among them.
    Versions(Box<Secret>),
    /// The role as it is now.
    Role(Box<Role>),
    /// The token as it is now.
    Token(Box<Token>),
    /// The versions whose grace was ended: they are accepted no more, whether they are removed or kept as past ones.
    Removed(Vec<(SecretName, VersionNumber)>),
    /// The hidden secrets that were removed for good, by their hidden names.
    Purged(Vec<SecretName>),
    /// The pass of this number is under way.
    RewrapBegun { number: u64 },
    /// So many versions have a re-wrapped data key.
    Rewrapped(u64),
    /// The pass as it ended.
    RewrapEnded(Box<EndedPass>),
    /// The policy as it is now; before it was deleted, for a deletion.
    Policy(Box<StoredPolicy>),
    /// The token as it is now; before it was revoked, for a revocation.
    ServiceToken(Box<ServiceToken>),
    /// The answer, which is gone with this.
    OneTime(Box<OneTimeAnswer>),
    /// So many things that had ended are gone; fewer than `SWEPT_ACCESS_MAX`: all are.
    Swept(u64),
}

/// Why a command changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("a secret of this name exists already")]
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
        "the secret has a target: its password changes by rotation; ?apply=false tells the vault one that the database has already"
    )]
    HasTarget,
    #[error("the secret has no target")]
    NoTarget,
    #[error(
        "a new password is prepared that the database may have; let it be applied, or give the one it has with ?apply=false"
    )]
    RotationPending,
    #[error("a new password is being applied right now; ask again in a few seconds")]
    RotationRunning,
    #[error("no version is pending")]
    NothingPending,
    #[error("another attempt took over")]
    AttemptTakenOver,
    #[error("the current version is deleted; undelete it, or give the secret a new value")]
    VersionDeleted,
    #[error("a database may have this version: rotate the secret, or delete the secret as a whole")]
    VersionInUse,
    #[error("delete_after_secs is for manual secrets only: others are given new versions by rotation")]
    LifeOnAutomatic,
    #[error("custom_metadata would have too many keys")]
    TooMuchMetadata,
    #[error(
        "the secret's versions are too large together to be kept or moved: remove old ones first, or delete the secret for good"
    )]
    SecretTooLarge,
    #[error(
        "the secret has a target, and no two secrets can look after one password: move it, or read it where it is"
    )]
    TargetNotCopied,
    #[error("the secret was changed while it was copied; ask again")]
    CopyIncomplete,
    #[error("the copy took too long and was given up; ask again")]
    CopyGone,
    #[error("a role of this name exists already")]
    RoleExists,
    #[error("no such role")]
    RoleNotFound,
    #[error("the built-in admin role can't be changed or deleted")]
    RoleBuiltIn,
    #[error("the role has tokens that are not revoked; revoke them first")]
    RoleInUse,
    #[error("the vault holds the most roles it may")]
    TooManyRoles,
    #[error("an unrevoked token of this name exists already")]
    TokenExists,
    #[error("no such token")]
    TokenNotFound,
    #[error("the vault holds the most tokens it may; revoke some")]
    TooManyTokens,
    #[error("the cluster has its identity already")]
    ClusterInitialized,
    #[error("the cluster has no identity yet")]
    ClusterNotInitialized,
    #[error("the cluster has its integrity key already")]
    IntegrityKeyExists,
    #[error("the vault holds secrets, roles or tokens, but no integrity key to tell true ones by")]
    NotPristine,
    #[error("a rotation of the master key is known already")]
    RotationAdopted,
    #[error("a re-wrap pass is running; its status tells how far it is")]
    RewrapRunning,
    #[error("the re-wrap pass has ended")]
    RewrapEnded,
    #[error("a later rotation of the master key is known; ask again")]
    RotationPassed,
    #[error("a later record of this node's audit trail was anchored before")]
    AuditHeadPassed,
    #[error("another restore is running")]
    RestoreRunning,
    #[error("what an earlier restore left over is still being removed; ask again in a minute")]
    RestoreSweeping,
    #[error("the restore was given up; nothing was changed")]
    RestoreGone,
    #[error("not all of the restore is staged")]
    RestoreIncomplete,
    #[error(
        "the backup has another role of your token's role's name; restore with a token of the role admin"
    )]
    RestoreRoleDiffers,
    #[error(
        "too many secrets have this prefix, in the vault or in the backup; restore a longer prefix at a time"
    )]
    RestorePrefixTooLarge,
    #[error("this bootstrap token was taken before")]
    BootstrapTaken,
    #[error("this was a token of the vault before; make a new one at random")]
    TokenKnown,
    #[error("a live admin token exists; another bootstrap token is taken only when there is none")]
    LiveAdminExists,
    #[error("the change was applied before, or is too old to tell")]
    AppliedBefore,
    #[error("permissions or settings changed while the request was processed; retry it")]
    SettingsChanged,
    #[error("a write with this idempotency key was already applied")]
    IdempotencyKeyUsed,
    #[error("no such policy")]
    PolicyNotFound,
    #[error("what a built-in policy grants can't be changed")]
    PolicyBuiltIn,
    #[error("the vault holds the most policies it may; delete or shorten some")]
    TooManyPolicies,
    #[error("the vault holds the most tokens of logins that it may; some expire soon")]
    TooManyServiceTokens,
    #[error("the token would carry too much: fewer policies or less metadata")]
    TokenTooLarge,
    #[error("the token that this one is made with counts no longer, or descends from too many others")]
    TokenParentGone,
    #[error("the token can't be renewed")]
    TokenNotRenewable,
    #[error("the token can't live so long")]
    RenewalTooLong,
    #[error("the code is not valid or was used already")]
    OneTimeGone,
    #[error("the code stands for something already; make a new one at random")]
    OneTimeExists,
    #[error("the answer is too large, or too many wait to be opened; give them a shorter life")]
    TooManyOneTime,
    #[error("no such setting")]
    AuthSettingNotFound,
    #[error("the setting was changed meanwhile; ask again")]
    AuthSettingChanged,
    #[error("the setting is too large, or the vault holds the most roles and users of logins that it may")]
    TooManyAuthSettings,
    #[error("another role has this role id")]
    RoleIdTaken,
    #[error("the secret id is not valid or was used up")]
    SecretIdGone,
    #[error("the role has this secret id already")]
    SecretIdExists,
    #[error("the secret id carries too much, or the vault holds the most secret ids that it may")]
    TooManySecretIds,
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
