//! Dispatches commands, advances the monotonic clock and filters duplicate proposals.

use super::change_recorder::ChangeRecorder;
use super::command::{AnchorAuditHead, Command, Origin, Proposal};
use super::feature_level::{CONDITIONS_SINCE, ORIGINS_SINCE};
use super::overlay::Overlay;
use super::rows::{Rows, RowsMut, StateFault};
use super::slot::InSlot;
use super::table::{changes, meta, receipts, sessions};
use super::{Outcome, Refusal};
use crate::time::Timestamp;

/// Applies a committed proposal to the physical rows. The caller must persist the changes atomically.
///
/// # Errors
/// [`StateFault`] when the rows can't be read or written. The node must halt: its state is not known.
pub fn apply(proposal: &Proposal, stored: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
    let rows = &mut InSlot::in_use(stored)?;
    let now = proposal.stamp.max(meta::clock(rows)?);
    // Duplicates and refused commands also advance the clock.
    meta::put_clock(rows, now)?;
    let level = meta::feature_level(rows)?;
    if is_duplicate(proposal.origin, level, rows)? {
        return Ok(Refusal::AppliedBefore.outcome());
    }
    if proposal.command.has_outdated_keys(rows)? {
        return Ok(Refusal::KeysChanged.outcome());
    }
    let mut recorder = ChangeRecorder::new(rows, &proposal.command, level);
    let outcome = dispatch(&proposal.command, now, &mut recorder)?;
    recorder.finish(now)?;
    if matches!(outcome, Outcome::Applied(_))
        && proposal.command.may_change_settings()
        && meta::feature_level(rows)? >= CONDITIONS_SINCE
    {
        meta::advance_settings_revision(rows)?;
    }
    Ok(outcome)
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
    // Surface faults now, when they fail a request, rather than during apply, when they halt the node.
    meta::feature_level(rows)?;
    changes::bounds(rows)?;
    let now = now.max(meta::clock(rows)?);
    dispatch(command, now, &mut Overlay::over(rows))
}

type ApplyResult = Result<Outcome, StateFault>;

pub(super) fn dispatch(command: &Command, now: Timestamp, rows: &mut dyn RowsMut) -> ApplyResult {
    match command {
        Command::InitializeCluster(command) => command.apply(now, rows),
        Command::Bootstrap(command) => command.apply(now, rows),
        Command::CreateSecret(command) => command.apply(now, rows),
        Command::UpdateSecret(command) => command.apply(now, rows),
        Command::RotateSecret(command) => command.apply(now, rows),
        Command::DeleteSecret(command) => command.apply(rows),
        Command::RemoveExpired(command) => command.apply(now, rows),
        Command::CreateRole(command) => command.apply(now, rows),
        Command::SetRules(command) => command.apply(rows),
        Command::DeleteRole(command) => command.apply(rows),
        Command::IssueToken(command) => command.apply(now, rows),
        Command::RevokeToken(command) => command.apply(now, rows),
        Command::TouchTokens(command) => command.apply(now, rows),
        Command::RaiseFeatureLevel(command) => command.apply(rows),
        Command::InstallIntegrityKey(command) => command.apply(rows),
        Command::AdoptRotation(command) => command.apply(rows),
        Command::BeginRewrap(command) => command.apply(rows),
        Command::RewrapKeys(command) => command.apply(rows),
        Command::StoreRecoveryCopies(command) => command.apply(rows),
        Command::EndRewrap(command) => command.apply(now, rows),
        Command::PrepareRotation(command) => command.apply(now, rows),
        Command::BeginAttempt(command) => command.apply(now, rows),
        Command::PromoteVersion(command) => command.apply(now, rows),
        Command::FailRotation(command) => command.apply(now, rows),
        Command::ExpediteRotation(command) => command.apply(now, rows),
        Command::Conditional(command) => command.apply(now, rows),
        Command::AnchorAuditHead(command) => anchor(command, now, rows),
        Command::BeginRestore(command) => command.apply(now, rows),
        Command::StageRecords(command) => command.apply(now, rows),
        Command::SwitchRestore(command) => command.apply(now, rows),
        Command::AbandonRestore(command) => command.apply(rows),
        Command::SweepRestore(command) => command.apply(rows),
        Command::AdoptPassword(command) => command.apply(now, rows),
        Command::ConfirmVersion(command) => command.apply(now, rows),
        Command::RecoverAdmin(command) => command.apply(now, rows),
        Command::IssueMarkedToken(command) => command.apply(now, rows),
        Command::RemoveStaleTokens(command) => command.apply(now, rows),
        Command::HideSecret(command) => command.apply(now, rows),
        Command::UndeleteSecret(command) => command.apply(now, rows),
        Command::PurgeSecrets(command) => command.apply(now, rows),
        Command::PurgeMount(command) => command.apply(now, rows),
        Command::ChangeVersions(command) => command.apply(now, rows),
        Command::SetHistory(command) => command.apply(now, rows),
        Command::StageCopy(command) => command.apply(now, rows),
        Command::FinishCopy(command) => command.apply(now, rows),
        Command::PutPolicy(command) => command.apply(now, rows),
        Command::DeletePolicy(command) => command.apply(rows),
        Command::IssueServiceToken(command) => command.apply(now, rows),
        Command::RenewServiceToken(command) => command.apply(now, rows),
        Command::RevokeServiceToken(command) => command.apply(now, rows),
        Command::OrphanTokens(command) => command.apply(now, rows),
        Command::UseServiceToken(command) => command.apply(now, rows),
        Command::SweepAccess(command) => command.apply(now, rows),
        Command::PutOneTime(command) => command.apply(now, rows),
        Command::TakeOneTime(command) => command.apply(now, rows),
        Command::PutAuthSetting(command) => command.apply(now, rows),
        Command::DeleteAuthSetting(command) => command.apply(now, rows),
        Command::DeleteAuthMount(command) => command.apply(now, rows),
        Command::ChangeIdentities(command) => command.apply(rows),
        Command::Engine(command) => command.apply(now, rows),
        Command::Keys(command) => command.apply(now, rows),
        Command::Usage(command) => command.apply(now, rows),
        Command::KeepChanges(command) => command.apply(rows),
        Command::RequestCompaction(command) => command.apply(rows),
        Command::AddSecretId(command) => command.apply(rows),
        Command::EndFallback(command) => command.apply(rows),
        Command::RemoveSecretId(command) => command.apply(now, rows),
        Command::LoginWithSecretId(command) => command.apply(now, rows),
    }
}

/// Anchoring is periodic, so receipts are removed even if no further keyed write arrives.
fn anchor(command: &AnchorAuditHead, now: Timestamp, rows: &mut dyn RowsMut) -> Result<Outcome, StateFault> {
    receipts::sweep(rows, now)?;
    command.apply(now, rows)
}

#[cfg(test)]
#[path = "apply_tests.rs"]
mod tests;
