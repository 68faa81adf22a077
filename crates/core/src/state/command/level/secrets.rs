//! The feature levels of the commands that change secrets.

use super::{FIRST_FEATURE_LEVEL, Level, levels, since};
use crate::history::{CustomMetadata, HistorySettings};
use crate::secret::SealedVersion;
use crate::state::WHOLE_ENVIRONMENTS_SINCE;
use crate::state::command::{
    AdoptPassword, BeginAttempt, ChangeVersions, ConfirmVersion, CopiedVersion, CreateSecret, DeleteSecret,
    ExpediteRotation, FailRotation, FinishCopy, HideSecret, Import, KeepChanges, MetadataChange,
    PrepareRotation, PromoteVersion, PurgeMount, PurgeSecrets, RemoveExpired, RotateSecret, SetHistory,
    StageCopy, UndeleteSecret, UpdateSecret,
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

    HideSecret {
        name, id, expected, keep_for, author,
        is_protected => since(WHOLE_ENVIRONMENTS_SINCE, is_protected.is_some()),
    }
    UndeleteSecret { hidden }
    PurgeSecrets { due }
    ChangeVersions { name, id, delete, undelete, destroy, author }
    SetHistory {
        name, id, creates, versions_max, requires_check_and_set, delete_after,
        custom_metadata => custom_metadata.level(),
    }
    StageCopy { source, source_id, to, id, keep_for, is_import, versions => versions.level() }
    CopiedVersion { number, sealed => sealed.level() }
    FinishCopy { source, source_id, id, moves, target, to, import => import.level() }
    Import { created_at, updated_at, versions, values, author, replaces, settings => settings.level() }
    HistorySettings {
        versions_max, requires_check_and_set, delete_after, keep_for,
        custom_metadata => custom_metadata.level(),
    }
    PurgeMount { id, kept_tables }
    KeepChanges { keep }
    SealedVersion {
        envelope_format, kms_key_id, wrapped_data_key, nonce, ciphertext, wrapped_rotation_at, recovery,
    }
}

impl Level for CustomMetadata {
    fn level(&self) -> u32 {
        since(WHOLE_ENVIRONMENTS_SINCE, self.unlisted().next().is_some())
    }
}

impl Level for MetadataChange {
    fn level(&self) -> u32 {
        let (MetadataChange::Replace(entries) | MetadataChange::Merge(entries, _)) = self;
        entries.level()
    }
}
