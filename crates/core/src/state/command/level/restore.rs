//! The feature levels of the commands that restore a backup, and of its records.

use super::{Level, levels, since};
use crate::state::AccessRecord;
use crate::state::command::{AbandonRestore, BeginRestore, StageRecords, SweepRestore, SwitchRestore};
use crate::state::content::ContentRecord;
use crate::state::feature_level::{
    ENGINES_SINCE, HISTORY_SINCE, MOUNTS_SINCE, OPTIONAL_ROTATION_SINCE, PERMISSIONS_SINCE, RESTORE_SINCE,
    SAFE_DEFAULTS_SINCE, SEALED_ROWS_SINCE,
};
use crate::state::sealed::Sealable;
use crate::state::table::facts::FACTS_SINCE;
use crate::state::table::restore::EXACT_RESTORE_SINCE;

levels! {
    BeginRestore(RESTORE_SINCE) {
        id, prefix, revive_tokens,
        is_exact => since(EXACT_RESTORE_SINCE, is_exact.is_some()),
    }
    StageRecords(RESTORE_SINCE) { id, chunk, records => records.level() }
    SwitchRestore(RESTORE_SINCE) {
        id, chunks, caller,
        merges_with => since(SAFE_DEFAULTS_SINCE, merges_with.is_some()),
    }
    AbandonRestore(RESTORE_SINCE) { id }
    SweepRestore(RESTORE_SINCE) {}
}

impl Level for ContentRecord {
    fn level(&self) -> u32 {
        let content = match self {
            ContentRecord::Role(role) => role.rules.level(),
            ContentRecord::Token(token) => {
                since(PERMISSIONS_SINCE, token.permissions.single_role().is_none())
            }
            ContentRecord::Bootstrap(_) => RESTORE_SINCE,
            ContentRecord::Secret(secret) if secret.name.is_engine_key() => ENGINES_SINCE,
            ContentRecord::Secret(secret) => {
                secret.target.level().max(since(MOUNTS_SINCE, secret.name.mount().is_some()))
            }
            ContentRecord::Version(stored) => stored.version.sealed.level(),
            ContentRecord::History(history) => {
                let has_supplied = history.versions.iter().any(|version| version.is_supplied.is_some());
                if has_supplied { OPTIONAL_ROTATION_SINCE } else { HISTORY_SINCE }
            }
            ContentRecord::Access(record) => record.level(),
            ContentRecord::EngineRow(_) => ENGINES_SINCE,
            ContentRecord::Fact(_) => FACTS_SINCE,
        };
        // Other commands are sealed only once the cluster has a key ring.
        let sealing = since(SEALED_ROWS_SINCE, self.is_sealed());
        content.max(sealing).max(since(HISTORY_SINCE, !self.is_legacy_compatible()))
    }
}

impl Level for AccessRecord {
    fn level(&self) -> u32 {
        match self {
            AccessRecord::Policy(stored) => since(PERMISSIONS_SINCE, stored.allows_slashes.is_some()),
            AccessRecord::ClusterSetting(stored) => stored.level(),
            AccessRecord::SecretId(stored) => stored.grant.level(),
            AccessRecord::ServiceToken(stored) => stored.grant.level(),
            AccessRecord::Identity(stored) => stored.level(),
        }
    }
}
