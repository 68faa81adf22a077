//! The leader's job, which tries each listed credential until its service has answered, and again after a change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_backoff::Backoff;
use hyperion_vault_core::state::command::CredentialStep;
use hyperion_vault_core::state::table::credential_checks::{self, CredentialCheck, CredentialId};
use hyperion_vault_engine::Verdict;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::RestoredCredentials;
use super::listing::Listing;
use super::managed::{Lane, Managed};
use crate::error::AppError;
use crate::jobs::{Agenda, Job, RunsOn, report};
use crate::ports::View;

const ROUND_PAUSE: Duration = Duration::from_millis(500);
/// Lengthens that pause for each listed credential, so that scanning takes a small share of the CPU.
const PAUSE_PER_CHECK: Duration = Duration::from_millis(1);
const NOT_READY_PAUSE: Duration = Duration::from_millis(50);
const ERROR_PAUSE: Duration = Duration::from_secs(5);
/// A restore wakes the job.
const IDLE_PAUSE: Duration = Duration::from_secs(3_600);
const RETRY_PAUSES: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(15));

/// This leader's attempts at one credential.
#[derive(Clone, Default)]
pub(super) struct Attempts {
    count: u32,
    next_at: Option<Instant>,
    lane: Option<Lane>,
    /// Why the last one had no answer. It can name a host, so it is not replicated with the check.
    pub cause: Option<String>,
}

impl Job for RestoredCredentials {
    fn name(&self) -> &'static str {
        "restored credentials"
    }

    fn runs_on(&self) -> RunsOn {
        RunsOn::Leader
    }

    fn round(&self) -> BoxFuture<'_, Duration> {
        Box::pin(async move {
            if self.replica.check_prepared().is_err() {
                return NOT_READY_PAUSE;
            }
            report("failed to list the restored credentials", self.queue().await).unwrap_or(ERROR_PAUSE)
        })
    }

    fn agenda(&self, view: &View) -> Result<Agenda, AppError> {
        // Two restores have the same date while cluster time stands still.
        Ok(credential_checks::last_restore(&**view)?.into_iter().flatten().map(u64::from).collect())
    }

    fn run_queued<'a>(&'a self, term: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.lanes.run(term, |lane, ids| self.run_lane(lane, ids)).await;
        })
    }
}

impl RestoredCredentials {
    /// Returns the pause until the next round.
    async fn queue(&self) -> Result<Duration, AppError> {
        self.list_if_due().await?;
        let restore = self.last_restore()?;
        let mut checks = self.checks().await?;
        self.order_by_attempts(&mut checks);
        let mut lanes = BTreeMap::<_, Vec<_>>::new();
        for check in &checks {
            // The list of problems reports a credential that can't be read.
            if self.is_stored(&check.id) == Ok(false) {
                self.record(restore, CredentialStep::Clear(check.id.clone())).await?;
            } else if let Ok(Some(managed)) = self.untried(&check.id) {
                let Attempts { next_at, lane, .. } = self.attempts_at(&check.id);
                if next_at.is_none_or(|at| at <= Instant::now()) {
                    lanes.entry(lane.unwrap_or_else(|| managed.lane())).or_default().push(check.id.clone());
                }
            }
        }
        self.lanes.offer(lanes);
        Ok(match u32::try_from(checks.len()).unwrap_or(u32::MAX) {
            0 => IDLE_PAUSE,
            count => ROUND_PAUSE + PAUSE_PER_CHECK * count,
        })
    }

    /// A lane stops at a credential that gets no answer, so that one goes last. Forgets those that are not listed.
    fn order_by_attempts(&self, checks: &mut [CredentialCheck]) {
        let mut attempts = self.attempts.lock();
        checks.sort_by_key(|check| attempts.get(&check.id).map_or(0, |attempts| attempts.count));
        let listed = BTreeSet::from_iter(checks.iter().map(|check| &check.id));
        attempts.retain(|id, _| listed.contains(id));
    }

    pub(super) fn attempts_at(&self, id: &CredentialId) -> Attempts {
        self.attempts.lock().get(id).cloned().unwrap_or_default()
    }

    /// Returns the credential if it may be tried now, and its present revision has had no answer.
    fn untried(&self, id: &CredentialId) -> Result<Option<Managed>, AppError> {
        if self.engines.pause()?.is_some() || !matches!(self.listing()?, Listing::Done) {
            return Ok(None);
        }
        let Some(check) = credential_checks::get(&*self.replica.view(), id)? else { return Ok(None) };
        Ok(self.find(id)?.filter(|managed| check.tried != Some(managed.revision)))
    }

    async fn run_lane(&self, lane: Lane, ids: Vec<CredentialId>) {
        for id in ids {
            let (cause, is_outage) = match self.advance(&lane, &id).await {
                Ok(None) => continue,
                Ok(Some(Verdict::Works | Verdict::Rejected | Verdict::Untestable)) => (None, false),
                Ok(Some(Verdict::Unanswered(cause))) => (Some(cause), true),
                Err(error) => (Some(error.cause()), error.is_unavailability()),
            };
            let mut all = self.attempts.lock();
            let attempts = all.entry(id).or_default();
            attempts.count = attempts.count.saturating_add(1);
            attempts.next_at = Some(Instant::now() + RETRY_PAUSES.pause(attempts.count));
            attempts.cause = cause;
            if is_outage {
                return;
            }
        }
    }

    /// Moves the credential to the lane of its connection, or tries it.
    async fn advance(&self, lane: &Lane, id: &CredentialId) -> Result<Option<Verdict>, AppError> {
        if let (Lane::Mount(_), CredentialId::Engine(mount, table, key)) = (lane, id) {
            let connection = self.engines.connection_of(&(*mount, *table, key.clone())).await?;
            self.attempts.lock().entry(id.clone()).or_default().lane = Some(Lane::Connection(connection));
            return Ok(None);
        }
        // A leader that can't record the answer would repeat a failed login.
        self.replica.barrier().await?;
        if self.untried(id)?.is_none() {
            return Ok(None);
        }
        self.try_once(id).await.map(Some)
    }
}
