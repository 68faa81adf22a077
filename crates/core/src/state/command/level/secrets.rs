//! The feature levels of the commands that change secrets.

use super::{Level, levels, since};
use crate::generator::Generator;
use crate::history::HistorySettings;
use crate::name::SecretName;
use crate::rotation::{DISCARDED_PASSWORDS_SINCE, PASSWORD_RULES_SINCE, RotationFault};
use crate::secret::{SealedVersion, SecretFormat};
use crate::state::command::{
    AdoptPassword, BeginAttempt, ChangeVersions, ConfirmVersion, CopiedVersion, CreateSecret, DeleteSecret,
    ExpediteRotation, FailRotation, FinishCopy, HideSecret, Import, KeepChanges, PrepareRotation,
    PromoteVersion, PurgeMount, PurgeSecrets, RemoveExpired, RotateSecret, SetHistory, Setting, StageCopy,
    UndeleteSecret, UpdateSecret,
};
use crate::state::feature_level::{
    CROSS_MOUNT_SINCE, ENGINES_SINCE, FIRST_FEATURE_LEVEL, HISTORY_SINCE, MOUNTS_SINCE,
    OPTIONAL_ROTATION_SINCE, PASSWORD_VERIFICATION_SINCE, RECOVERY_SINCE, RULES_SINCE, TARGETS_SINCE,
    WATCH_SINCE,
};
use crate::target::{Target, TargetKind};

levels! {
    CreateSecret(FIRST_FEATURE_LEVEL) {
        id, kind, description, rotation_interval, grace_period,
        name => name.level().max(since(MOUNTS_SINCE, name.mount().is_some())),
        format => since(HISTORY_SINCE, *format == SecretFormat::Map),
        sealed => sealed.level(),
        target => target.level(),
        generator => generator.level(),
        author => since(HISTORY_SINCE, author.is_some()),
        history => history.level(),
        is_supplied => since(OPTIONAL_ROTATION_SINCE, is_supplied.is_some()),
    }
    UpdateSecret(FIRST_FEATURE_LEVEL) {
        id, expected, description, rotation_interval, grace_period,
        name => name.level(),
        sealed => sealed.level(),
        target => target.level(),
        generator => generator.level(),
        is_applied => since(TARGETS_SINCE, is_applied.is_some()),
        author => since(HISTORY_SINCE, author.is_some()),
        versions_max => since(HISTORY_SINCE, versions_max.is_some()),
        kind => since(OPTIONAL_ROTATION_SINCE, kind.is_some()),
    }
    RotateSecret(FIRST_FEATURE_LEVEL) {
        id, expected,
        name => name.level(),
        sealed => sealed.level(),
        author => since(HISTORY_SINCE, author.is_some()),
    }
    DeleteSecret(FIRST_FEATURE_LEVEL) { name => name.level() }
    RemoveExpired(FIRST_FEATURE_LEVEL) {
        due => since(HISTORY_SINCE, due.iter().any(|due| !due.name.is_legacy_compatible())),
    }

    PrepareRotation(TARGETS_SINCE) {
        id, expected,
        name => name.level(),
        sealed => sealed.level(),
        author => since(HISTORY_SINCE, author.is_some()),
    }
    BeginAttempt(TARGETS_SINCE) { id, expected, name => name.level() }
    PromoteVersion(TARGETS_SINCE) { id, expected, attempt, name => name.level() }
    FailRotation(TARGETS_SINCE) {
        id, expected, attempt, retry_after_ms,
        name => name.level(),
        fault => since(PASSWORD_RULES_SINCE, *fault == RotationFault::PasswordRefused),
        discards_password => since(DISCARDED_PASSWORDS_SINCE, discards_password.is_some()),
    }
    ExpediteRotation(TARGETS_SINCE) { id, expected, name => name.level() }
    AdoptPassword(PASSWORD_VERIFICATION_SINCE) { number, change => change.level() }
    ConfirmVersion(PASSWORD_VERIFICATION_SINCE) { id, expected, name => name.level() }

    HideSecret(HISTORY_SINCE) { name, id, expected, keep_for, author }
    UndeleteSecret(HISTORY_SINCE) { hidden }
    PurgeSecrets(HISTORY_SINCE) { due }
    ChangeVersions(HISTORY_SINCE) { name, id, delete, undelete, destroy, author }
    SetHistory(HISTORY_SINCE) {
        name, id, creates, versions_max, requires_check_and_set, delete_after, custom_metadata,
    }
    StageCopy(HISTORY_SINCE) {
        source, source_id, to, id, keep_for,
        versions => versions.level(),
        is_import => since(MOUNTS_SINCE, is_import.is_some()),
    }
    CopiedVersion(HISTORY_SINCE) { number, sealed => sealed.level() }
    FinishCopy(HISTORY_SINCE) {
        source, source_id, id, moves, target,
        to => since(CROSS_MOUNT_SINCE, import.is_none() && source.mount() != to.mount()),
        import => import.level(),
    }
    Import(MOUNTS_SINCE) { created_at, updated_at, versions, values, author, replaces, settings => settings.level() }
    HistorySettings(HISTORY_SINCE) {
        versions_max, requires_check_and_set, delete_after, custom_metadata,
        keep_for => since(HistorySettings::KEEP_FOR_SINCE, keep_for.is_some()),
    }
    PurgeMount(MOUNTS_SINCE) { id, kept_tables => since(PurgeMount::KEEPS_SINCE, kept_tables.is_some()) }
    KeepChanges(WATCH_SINCE) { keep }
}

/// Ignores the mount. A name can be in one only after a command that requires mounts has created the secret.
impl Level for SecretName {
    fn level(&self) -> u32 {
        since(HISTORY_SINCE, !self.is_legacy_compatible())
    }
}

impl Level for SealedVersion {
    fn level(&self) -> u32 {
        let SealedVersion {
            envelope_format: _,
            kms_key_id: _,
            wrapped_data_key: _,
            nonce: _,
            ciphertext: _,
            wrapped_rotation_at: _,
            recovery,
        } = self;
        since(RECOVERY_SINCE, recovery.is_some()).max(since(HISTORY_SINCE, !self.is_legacy_compatible()))
    }
}

impl Level for Target {
    fn level(&self) -> u32 {
        let kind = match self.kind {
            TargetKind::PgReplica | TargetKind::Postgres => TARGETS_SINCE,
            TargetKind::MySql => ENGINES_SINCE,
            TargetKind::PostgresPlaintext => PASSWORD_RULES_SINCE,
        };
        kind.max(since(HISTORY_SINCE, !self.is_legacy_compatible()))
    }
}

impl Level for Generator {
    fn level(&self) -> u32 {
        if self.has_rules() { RULES_SINCE } else { TARGETS_SINCE }
    }
}

impl<T: Level> Level for Setting<T> {
    fn level(&self) -> u32 {
        match self {
            Setting::Set(value) => value.level(),
            Setting::Clear => TARGETS_SINCE,
        }
    }
}
