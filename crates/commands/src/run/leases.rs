//! Holds the program's leases: takes them, replaces them before they end, and revokes them.
//!
//! A request for credentials is never cancelled, because its lease could then not be revoked.

use std::future::pending;
use std::time::Duration;

use anyhow::Context;
use hyperion_vault_backoff::Backoff;
use hyperion_vault_calendar::{Instant, sleep_until};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;

use super::lease_renewal::Ending;
use super::lease_set::LeaseSet;
use super::{DENIAL_BACKOFF, join_or_pending, report_from_background};
use crate::failure::is_denied;
use crate::remote::Remote;
use crate::sources::{LeaseSource, Value};

/// The time to wait at exit for a pending request, and then for the revocations. It covers a failover.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

pub(super) struct Leases {
    remote: Remote,
    sources: Vec<LeaseSource>,
    current: Option<LeaseSet>,
    /// The replaced leases, until the program that uses them has stopped.
    previous: Option<LeaseSet>,
    replacement: Option<Replacement>,
    request: Option<JoinHandle<anyhow::Result<LeaseSet>>>,
    revocations: JoinSet<()>,
}

struct Replacement {
    ending: Ending,
    next_attempt: Instant,
    failures: u32,
}

pub(super) enum LeaseEvent {
    /// A lease can no longer be renewed.
    Ending(Ending),
    /// [`Leases::values`] returns new credentials.
    Replaced,
}

impl Leases {
    /// Makes no request.
    pub(super) fn new(remote: &Remote, sources: &[LeaseSource]) -> Leases {
        Leases {
            remote: remote.clone(),
            sources: sources.to_vec(),
            current: None,
            previous: None,
            replacement: None,
            request: None,
            revocations: JoinSet::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// Takes the first leases. If the future is dropped, [`Leases::release`] still revokes them.
    pub(super) async fn take(&mut self) -> anyhow::Result<()> {
        if !self.is_empty() {
            self.start_request();
            self.current = Some(finish(&mut self.request).await?);
        }
        Ok(())
    }

    /// Returns the variables, which are empty until the leases are taken.
    pub(super) fn values(&self) -> Vec<Value> {
        let account = |index| self.current.as_ref()?.account(index);
        self.sources.iter().enumerate().flat_map(|(index, source)| source.values(account(index))).collect()
    }

    /// Cancel-safe.
    pub(super) async fn next(&mut self) -> LeaseEvent {
        loop {
            let due = self.replacement.as_ref().filter(|_| self.request.is_none());
            let due = due.map(|replacement| replacement.next_attempt);
            tokio::select! {
                biased;
                ending = next_ending(self.current.as_mut()) => return LeaseEvent::Ending(ending),
                taken = finish(&mut self.request) => {
                    if self.accept(taken) {
                        return LeaseEvent::Replaced;
                    }
                }
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => self.start_request(),
            }
        }
    }

    /// Requests new leases until it succeeds. All are replaced together, so that the program restarts once.
    pub(super) fn replace(&mut self, ending: Ending) {
        self.replacement.get_or_insert(Replacement { ending, next_attempt: Instant::now(), failures: 0 });
    }

    pub(super) fn revoke_previous(&mut self) {
        let previous = self.previous.take();
        self.revoke(previous);
    }

    /// Revokes every lease. Failures are only reported, because the exit status belongs to the program.
    pub(super) async fn release(mut self) {
        let current = self.current.take();
        self.revoke(current);
        self.revoke_previous();
        let mut is_complete = true;
        if self.request.is_some() {
            match timeout(RELEASE_TIMEOUT, finish(&mut self.request)).await {
                Ok(taken) => self.revoke(taken.ok()),
                Err(_) => is_complete = false,
            }
        }
        is_complete &= timeout(RELEASE_TIMEOUT, self.revocations.join_all()).await.is_ok();
        if !is_complete {
            report_from_background(
                "warning: the server did not confirm the revocation in time; a lease may last until it expires",
            );
        }
    }

    fn start_request(&mut self) {
        let ending = self.replacement.as_ref().map(|replacement| &replacement.ending);
        let token_ttl_min = ending.filter(|ending| ending.index.is_none()).map(Ending::replacement_ttl_min);
        self.request =
            Some(tokio::spawn(LeaseSet::take(self.remote.clone(), self.sources.clone(), token_ttl_min)));
    }

    fn revoke(&mut self, leases: Option<LeaseSet>) {
        while self.revocations.try_join_next().is_some() {}
        if let Some(leases) = leases {
            self.revocations.spawn(leases.revoke());
        }
    }

    /// Returns whether the new leases are now the current ones.
    fn accept(&mut self, taken: anyhow::Result<LeaseSet>) -> bool {
        let (problem, backoff) = match (taken, self.replacement.as_ref()) {
            (Ok(new), Some(Replacement { ending, .. })) if !new.outlasts(ending) => {
                self.revoke(Some(new));
                (
                    "it would not last much longer, probably because the token expires".to_owned(),
                    RETRY_BACKOFF,
                )
            }
            (Ok(new), _) => {
                self.revoke_previous();
                (self.previous, self.replacement) = (self.current.replace(new), None);
                return true;
            }
            (Err(error), _) => {
                (format!("{error:#}"), if is_denied(&error) { DENIAL_BACKOFF } else { RETRY_BACKOFF })
            }
        };
        report_from_background(&format!("failed to replace a lease, and will try again: {problem}"));
        if let Some(replacement) = &mut self.replacement {
            replacement.failures = replacement.failures.saturating_add(1);
            replacement.next_attempt = Instant::now() + backoff.pause(replacement.failures);
        }
        false
    }
}

/// Waits for the request, or forever if there is none. Cancel-safe.
async fn finish(request: &mut Option<JoinHandle<anyhow::Result<LeaseSet>>>) -> anyhow::Result<LeaseSet> {
    let taken = join_or_pending(request).await;
    *request = None;
    taken.context("the lease request failed")?
}

async fn next_ending(leases: Option<&mut LeaseSet>) -> Ending {
    match leases {
        Some(leases) => leases.next_ending().await,
        None => pending().await,
    }
}
