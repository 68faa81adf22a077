//! The feature levels of the commands that manage the cluster, its keys, engines and quotas.

use super::{Level, levels, since};
use crate::notification::NOTIFICATIONS_SINCE;
use crate::state::command::{
    AdoptRotation, AnchorAuditHead, BeginRewrap, BranchKeyCommand, ChangeEngineRows, Command, Conditional,
    CredentialCommand, CredentialStep, EnableEngine, EndRewrap, EngineCommand, HealthCommand,
    InitializeCluster, InstallIntegrityKey, KeyCommand, QueueRevocations, RaiseFeatureLevel, ReleaseLeases,
    RequestCompaction, RewrapKeys, RewrappedVersion, RowPurpose, SetEnginePause, SetKeyRing, SetMountKey,
    StoreRecoveryCopies, TimeCommand, UsageCommand,
};
use crate::state::feature_level::{
    CONDITIONS_SINCE, FIRST_FEATURE_LEVEL, TIMELINE_SINCE, WHOLE_ENVIRONMENTS_SINCE,
};
use crate::state::table::health::{ProblemRecord, Silence, StoreOutcome};
use crate::state::table::timeline::Settled;

levels! {
    InitializeCluster { cluster_id }
    // It must work at the first level in order to leave it, so its proposer checks the levels of all members.
    RaiseFeatureLevel { level }
    AnchorAuditHead { node_id, seq, hash, starts_new_trail, kept_from }
    Conditional(CONDITIONS_SINCE) {
        settings_revision, key, expected, keys,
        command => Command::level(command),
        not_before => since(TIMELINE_SINCE, not_before.is_some()),
        author => since(NOTIFICATIONS_SINCE, author.is_some()),
        is_exclusive => since(WHOLE_ENVIRONMENTS_SINCE, is_exclusive.is_some()),
    }
    RequestCompaction { unused }

    InstallIntegrityKey { key }
    AdoptRotation { target }
    BeginRewrap { target }
    RewrapKeys { pass, integrity_key, scanned, failed, versions => versions.level() }
    RewrappedVersion { version, key, name }
    EndRewrap { pass }
    StoreRecoveryCopies { versions, integrity_key }
    SetKeyRing { ring, key, if_empty, compacts }
    SetMountKey { replaces, key, compacts }

    EnableEngine {
        mount => mount.level(),
        key => key.level(),
    }
    ChangeEngineRows { mount, path, steps, unleased, charge }
    ReleaseLeases { owners }
    QueueRevocations { mount, leases }
}

impl Level for KeyCommand {
    fn level(&self) -> u32 {
        match self {
            KeyCommand::SetRing(command) => command.level(),
            KeyCommand::SetMountKey(command) => command.level(),
            KeyCommand::Reseal(_) | KeyCommand::Relist(_) => FIRST_FEATURE_LEVEL,
            KeyCommand::Branch(command) => command.level(),
        }
    }
}

impl Level for BranchKeyCommand {
    fn level(&self) -> u32 {
        match self {
            BranchKeyCommand::Activate { replaces: _, key: _, retires_all: _ }
            | BranchKeyCommand::Import { key: _, repairs: _ }
            | BranchKeyCommand::Rewrap { pass: _, id: _, key: _ }
            | BranchKeyCommand::Convert(_)
            | BranchKeyCommand::Remove(_) => FIRST_FEATURE_LEVEL,
        }
    }
}

impl Level for EngineCommand {
    fn level(&self) -> u32 {
        match self {
            EngineCommand::Enable(command) => command.level(),
            EngineCommand::ChangeRows(command) => command.level(),
            EngineCommand::ReleaseLeases(command) => command.level(),
            EngineCommand::SetPause(SetEnginePause::WithRestore(_) | SetEnginePause::Resume) => {
                FIRST_FEATURE_LEVEL
            }
            EngineCommand::QueueRevocations(command) => command.level(),
            EngineCommand::ChangeRowsFor(
                RowPurpose::Removal | RowPurpose::Upkeep | RowPurpose::Revocation,
                command,
            ) => command.level(),
        }
    }
}

impl Level for UsageCommand {
    fn level(&self) -> u32 {
        match self {
            UsageCommand::Assign(_)
            | UsageCommand::Reclaim(_)
            | UsageCommand::Free(_)
            | UsageCommand::SetQuotas(_)
            | UsageCommand::Sweep(_) => FIRST_FEATURE_LEVEL,
        }
    }
}

impl Level for HealthCommand {
    fn level(&self) -> u32 {
        match self {
            HealthCommand::RecordProblems(ProblemRecord { node: _, revision: _, sealed: _ }) => {
                FIRST_FEATURE_LEVEL
            }
            HealthCommand::Credentials(CredentialCommand { restore: _, step }) => match step {
                CredentialStep::List { lineage: _, ids: _, is_last: _ }
                | CredentialStep::Tried { id: _, revision: _, is_rejected: _ }
                | CredentialStep::Clear(_) => FIRST_FEATURE_LEVEL,
            },
            HealthCommand::Silence(Silence {
                code: _,
                subject: _,
                until: _,
                reason: _,
                created_by: _,
                created_at: _,
            })
            | HealthCommand::Unsilence { code: _, subject: _ }
            | HealthCommand::RecordDownload(_)
            | HealthCommand::RecordStore(StoreOutcome { location: _, newest_at: _, failure: _ }) => {
                FIRST_FEATURE_LEVEL
            }
        }
    }
}

impl Level for TimeCommand {
    fn level(&self) -> u32 {
        match self {
            TimeCommand::Settle(Settled { at: _, jump: _, hold: _, reached: _ })
            | TimeCommand::Rewind { checked_revision: _ }
            | TimeCommand::RewindStaged { id: _, taken_at: _ } => FIRST_FEATURE_LEVEL,
        }
    }
}
