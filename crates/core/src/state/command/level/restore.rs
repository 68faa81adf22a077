//! The feature levels of the commands that restore a backup, and of its records.

use super::{FIRST_FEATURE_LEVEL, Level, levels};
use crate::state::AccessRecord;
use crate::state::command::{AbandonRestore, BeginRestore, StageRecords, SweepRestore, SwitchRestore};
use crate::state::content::ContentRecord;

levels! {
    BeginRestore { id, prefix, revive_tokens, is_exact }
    StageRecords { id, chunk, records => records.level() }
    SwitchRestore { id, chunks, caller, merges_with }
    AbandonRestore { id }
    SweepRestore {}
}

impl Level for ContentRecord {
    fn level(&self) -> u32 {
        match self {
            ContentRecord::Role(role) => role.rules.level(),
            ContentRecord::Version(stored) => stored.version.sealed.level(),
            ContentRecord::Access(record) => record.level(),
            ContentRecord::Token(_)
            | ContentRecord::Bootstrap(_)
            | ContentRecord::Secret(_)
            | ContentRecord::History(_)
            | ContentRecord::EngineRow(_)
            | ContentRecord::Fact(_) => FIRST_FEATURE_LEVEL,
        }
    }
}

impl Level for AccessRecord {
    fn level(&self) -> u32 {
        match self {
            AccessRecord::Policy(_) => FIRST_FEATURE_LEVEL,
            AccessRecord::ClusterSetting(stored) => stored.level(),
            AccessRecord::SecretId(stored) => stored.grant.level(),
            AccessRecord::ServiceToken(stored) => stored.grant.level(),
            AccessRecord::Identity(stored) => stored.level(),
        }
    }
}
