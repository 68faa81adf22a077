//! Dispatches commands, advances the monotonic clock and filters duplicate proposals.

use super::change_recorder::ChangeRecorder;
use super::command::{AnchorAuditHead, Command, Origin, Proposal, TimeCommand};
use super::feature_level::{CONDITIONS_SINCE, ORIGINS_SINCE};
use super::overlay::Overlay;
use super::rows::{Rows, RowsMut, StateFault};
use super::slot::InSlot;
use super::table::{changes, meta, receipts, sessions, staged_move};
use super::{Effect, Outcome, Refusal};
use crate::time::Timestamp;

/// Applies a committed proposal to the physical rows. The caller must persist the changes atomically.
///
/// # Errors
/// [`StateFault`] when the rows can't be read or written. The node must halt: its state is not known.
pub fn apply(proposal: &Proposal, stored: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
    let rows = &mut InSlot::in_use(stored)?;
    let clock = proposal.stamp.max(meta::clock(rows)?);
    // Duplicates and refused commands also advance the clock.
    meta::put_clock(rows, clock)?;
    let now = time_for(&proposal.command, proposal.stamp, clock);
    let level = meta::feature_level(rows)?;
    if is_duplicate(proposal.origin, level, rows)? {
        return Ok(Refusal::AppliedBefore.outcome());
    }
    if proposal.command.has_outdated_keys(rows)? || proposal.command.uses_missing_branch_key(rows)? {
        return Ok(Refusal::KeysChanged.outcome());
    }
    let mut recorder = ChangeRecorder::new(rows, &proposal.command, level);
    let outcome = dispatch(&proposal.command, now, &mut recorder)?;
    recorder.finish(&outcome, now)?;
    if matches!(outcome, Outcome::Applied(_))
        && proposal.command.may_change_settings()
        && meta::feature_level(rows)? >= CONDITIONS_SINCE
    {
        meta::advance_settings_revision(rows)?;
    }
    Ok(outcome)
}

/// Only a rewind sees a time before the replicated clock.
fn time_for(command: &Command, stamp: Timestamp, clock: Timestamp) -> Timestamp {
    match command.inner() {
        Command::Time(TimeCommand::Rewind { .. }) => stamp,
        _ => stamp.max(clock),
    }
}

/// Records the origin and returns whether it is a duplicate. Refused commands are recorded too, so that a late
/// duplicate cannot succeed after the client saw a failure.
fn is_duplicate(origin: Option<Origin>, level: u32, rows: &mut dyn RowsMut) -> Result<bool, StateFault> {
    match origin {
        // Older members ignore origins, so all members must ignore them until the level is raised.
        Some(origin) if level >= ORIGINS_SINCE => Ok(!sessions::note(rows, origin)?),
        _ => Ok(false),
    }
}

/// Returns the outcome that `command` would have on the logical rows, without changing them.
pub fn preview(command: &Command, now: Timestamp, rows: &dyn Rows) -> Result<Outcome, StateFault> {
    preview_on(command, now, &mut Overlay::over(rows))
}

/// Like [`preview`], and leaves the command's changes in the overlay.
pub fn preview_on(command: &Command, now: Timestamp, rows: &mut Overlay<'_>) -> ApplyResult {
    // Surface faults now, when they fail a request, rather than during apply, when they halt the node.
    meta::feature_level(rows)?;
    changes::bounds(rows)?;
    let now = time_for(command, now, meta::clock(rows)?);
    dispatch(command, now, rows)
}

type ApplyResult = Result<Outcome, StateFault>;

pub(super) fn dispatch(command: &Command, now: Timestamp, rows: &mut dyn RowsMut) -> ApplyResult {
    macro_rules! apply {
        (with_time: $($timed:ident),*; without_time: $($untimed:ident),*;) => {
            match command {
                $(Command::$timed(command) => command.apply(now, rows),)*
                $(Command::$untimed(command) => command.apply(rows),)*
                Command::AnchorAuditHead(command) => anchor(command, now, rows),
                // The recorder writes its entry, with the author of the batch.
                Command::NoteLayers(_) => Ok(Effect::Done.outcome()),
            }
        };
    }
    apply! {
        with_time:
            InitializeCluster, Bootstrap, CreateSecret, UpdateSecret, RotateSecret, RemoveExpired, CreateRole,
            IssueToken, RevokeToken, TouchTokens, EndRewrap, PrepareRotation, BeginAttempt, PromoteVersion,
            FailRotation, ExpediteRotation, Conditional, BeginRestore, StageRecords, SwitchRestore,
            AdoptPassword, ConfirmVersion, RecoverAdmin, IssueMarkedToken, RemoveStaleTokens, HideSecret,
            UndeleteSecret, PurgeSecrets, PurgeMount, ChangeVersions, SetHistory, StageCopy, FinishCopy,
            PutPolicy, IssueServiceToken, RenewServiceToken, RevokeServiceToken, OrphanTokens,
            UseServiceToken, SweepAccess, PutOneTime, TakeOneTime, PutClusterSetting, DeleteClusterSetting,
            DeleteAuthMount, Health, Engine, Keys, Usage, Time, RemoveSecretId, LoginWithSecretId, Batch,
            MoveAuthMount;
        without_time:
            DeleteSecret, SetRules, DeleteRole, RaiseFeatureLevel, InstallIntegrityKey, AdoptRotation,
            BeginRewrap, RewrapKeys, StoreRecoveryCopies, AbandonRestore, SweepRestore, DeletePolicy,
            ChangeFacts, ChangeIdentities, KeepChanges, RequestCompaction, AddSecretId, EndFallback;
    }
}

/// Anchoring is periodic, so receipts and unfinished moves are removed even if no further one arrives.
fn anchor(command: &AnchorAuditHead, now: Timestamp, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
    receipts::sweep(rows, now)?;
    staged_move::sweep(rows, now)?;
    command.apply(now, rows)
}

#[cfg(test)]
#[path = "apply_tests.rs"]
mod tests;
