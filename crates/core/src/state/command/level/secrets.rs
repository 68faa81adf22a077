//! The feature levels of the commands that change secrets.

use super::{FIRST_FEATURE_LEVEL, Level, levels};
use crate::history::HistorySettings;
use crate::secret::SealedVersion;
use crate::state::command::{
    AdoptPassword, BeginAttempt, ChangeVersions, ConfirmVersion, CopiedVersion, CreateSecret, DeleteSecret,
    ExpediteRotation, FailRotation, FinishCopy, HideSecret, Import, KeepChanges, PrepareRotation,
    PromoteVersion, PurgeMount, PurgeSecrets, RemoveExpired, RotateSecret, SetHistory, StageCopy,
    UndeleteSecret, UpdateSecret,
};

levels! {
    CreateSecret {
        id, kind, description, rotation_interval, grace_period, name, format, target, generator, author,
        is_supplied,
        sealed => sealed.level(),
        history => history.level(),
    }
    UpdateSecret {
        id, expected, description, rotation_interval, grace_period, name, target, generator, is_applied,
        author, versions_max, kind,
        sealed => sealed.level(),
    }
    RotateSecret { id, expected, name, author, sealed => sealed.level() }
    DeleteSecret { name }
    RemoveExpired { due }

    PrepareRotation { id, expected, name, author, sealed => sealed.level() }
    BeginAttempt { id, expected, name }
    PromoteVersion { id, expected, attempt, name }
    FailRotation { id, expected, attempt, retry_after_ms, name, fault, discards_password }
    ExpediteRotation { id, expected, name }
    AdoptPassword { number, change => change.level() }
    ConfirmVersion { id, expected, name }

    HideSecret { name, id, expected, keep_for, author }
    UndeleteSecret { hidden }
    PurgeSecrets { due }
    ChangeVersions { name, id, delete, undelete, destroy, author }
    SetHistory { name, id, creates, versions_max, requires_check_and_set, delete_after, custom_metadata }
    StageCopy { source, source_id, to, id, keep_for, is_import, versions => versions.level() }
    CopiedVersion { number, sealed => sealed.level() }
    FinishCopy { source, source_id, id, moves, target, to, import => import.level() }
    Import { created_at, updated_at, versions, values, author, replaces, settings => settings.level() }
    HistorySettings { versions_max, requires_check_and_set, delete_after, custom_metadata, keep_for }
    PurgeMount { id, kept_tables }
    KeepChanges { keep }
    SealedVersion {
        envelope_format, kms_key_id, wrapped_data_key, nonce, ciphertext, wrapped_rotation_at, recovery,
    }
}
