//! Audit actions and outcomes. Their names are persisted, so existing names must never be changed or reused.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// An error parsing an action or outcome name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("not an {of} of the audit log")]
pub struct UnknownWord {
    of: &'static str,
}

/// Defines an enum whose variants are serialized as fixed strings.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident, $of:literal: $($variant:ident = $word:literal,)+) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum $name {
            $(#[serde(rename = $word)] $variant,)+
        }

        impl $name {
            /// All variants, in declaration order.
            pub const ALL: &'static [$name] = &[$($name::$variant,)+];

            /// Returns the name used in audit records.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $($name::$variant => $word,)+
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl FromStr for $name {
            type Err = UnknownWord;

            fn from_str(word: &str) -> Result<$name, UnknownWord> {
                $name::ALL.iter().copied().find(|known| known.as_str() == word).ok_or(UnknownWord { of: $of })
            }
        }
    };
}

words! {
    /// The requested operation.
    Action, "action":
    SecretCreate = "secret.create",
    SecretList = "secret.list",
    SecretRead = "secret.read",
    SecretUpdate = "secret.update",
    SecretPatch = "secret.patch",
    SecretRollBack = "secret.roll_back",
    SecretDelete = "secret.delete",
    SecretRotate = "secret.rotate",
    SecretPrepare = "secret.prepare",
    SecretApply = "secret.apply",
    SecretConfirm = "secret.confirm",
    SecretVerify = "secret.verify",
    SecretBatchRead = "secret.batch_read",
    SecretVersions = "secret.versions",
    SecretExpire = "secret.expire",
    SecretListDeleted = "secret.list_deleted",
    SecretUndelete = "secret.undelete",
    SecretPurge = "secret.purge",
    SecretMove = "secret.move",
    SecretCopy = "secret.copy",
    SecretDeleteVersions = "secret.delete_versions",
    SecretUndeleteVersions = "secret.undelete_versions",
    SecretDestroyVersions = "secret.destroy_versions",
    SecretSetMetadata = "secret.set_metadata",
    MountList = "mount.list",
    MountRead = "mount.read",
    MountEnable = "mount.enable",
    MountUpdate = "mount.update",
    MountDisable = "mount.disable",
    PolicyList = "policy.list",
    PolicyRead = "policy.read",
    PolicyWrite = "policy.write",
    PolicyDelete = "policy.delete",
    AnswerWrap = "answer.wrap",
    AnswerUnwrap = "answer.unwrap",
    AnswerRewrap = "answer.rewrap",
    AnswerLookUp = "answer.look_up",
    ShareCreate = "share.create",
    ShareOpen = "share.open",
    RoleCreate = "role.create",
    RoleList = "role.list",
    RoleRead = "role.read",
    RoleDelete = "role.delete",
    RoleSetPermissions = "role.set_permissions",
    TokenIssue = "token.issue",
    TokenList = "token.list",
    TokenRevoke = "token.revoke",
    TokenRead = "token.read",
    TokenRenew = "token.renew",
    TokenCapabilities = "token.capabilities",
    TokenRoleList = "token_role.list",
    TokenRoleRead = "token_role.read",
    TokenRoleWrite = "token_role.write",
    TokenRoleDelete = "token_role.delete",
    LogIn = "login",
    LoginSettingList = "login_setting.list",
    LoginSettingRead = "login_setting.read",
    LoginSettingWrite = "login_setting.write",
    LoginSettingDelete = "login_setting.delete",
    SecretIdWrite = "secret_id.write",
    TokenBootstrap = "token.bootstrap",
    TokenRecover = "token.recover",
    SessionBegin = "session.sign_in",
    SessionEnd = "session.sign_out",
    GrantsCheck = "grants.check",
    BackupTake = "backup.take",
    BackupRestore = "backup.restore",
    AuditRead = "audit.read",
    AuditHeads = "audit.heads",
    AuditCheck = "audit.check",
    AuditRecovered = "audit.recovered",
    LockoutList = "lockout.list",
    LockoutLift = "lockout.lift",
    ApiRead = "api.read",
    ApiView = "api.view",
    ApiFile = "api.file",
    MetricsRead = "metrics.read",
    ClusterInitialize = "cluster.initialize",
    IntegrityKeyInstall = "integrity_key.install",
    ClusterRead = "cluster.read",
    ClusterAddNode = "cluster.add_node",
    ClusterPromoteNode = "cluster.promote_node",
    ClusterRemoveNode = "cluster.remove_node",
    ClusterStepDown = "cluster.step_down",
    KmsRewrap = "kms.rewrap",
    KmsRewrapEnd = "kms.rewrap_end",
    KmsRewrapStatus = "kms.rewrap_status",
    KmsAdoptRotation = "kms.adopt_rotation",
    Unknown = "unknown",
}

words! {
    /// The result of an operation.
    Outcome, "outcome":
    Ok = "ok",
    Invalid = "invalid",
    Unauthenticated = "unauthenticated",
    Denied = "denied",
    LockedOut = "locked_out",
    NotFound = "not_found",
    Conflict = "conflict",
    TooLarge = "too_large",
    Unavailable = "unavailable",
    Error = "error",
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

    use std::collections::HashSet;

    use super::*;

    #[test]
    fn each_action_has_a_word_of_its_own_that_leads_back_to_it() {
        let words: HashSet<_> = Action::ALL.iter().map(|action| action.as_str()).collect();
        assert_eq!(words.len(), Action::ALL.len());
        for action in Action::ALL {
            assert_eq!(action.as_str().parse(), Ok(*action));
            assert_eq!(serde_json::to_string(action).unwrap(), format!("\"{action}\""));
        }
    }

    #[test]
    fn a_word_that_is_none_is_refused_without_being_echoed() {
        let refused = "secret.steal".parse::<Action>().unwrap_err();
        assert_eq!(refused.to_string(), "not an action of the audit log");
        assert!("OK".parse::<Outcome>().is_err());
    }
}
