//! Waits until secrets may have changed. Uses a watch where it can, and the caller's polling interval otherwise.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use futures::future::select_all;
use hyperion_vault_api::client::{Client, ClientError, Watch};
use hyperion_vault_backoff::Backoff;
use hyperion_vault_calendar::{Instant, sleep, sleep_until};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::http_status::GONE;
use crate::watch::is_temporary;

/// Postpones a poll while a watch is open. Some changes have no event, such as a policy that reveals more secrets.
const WATCHED_POLL_DELAY: Duration = Duration::from_secs(300);
/// The time until a watch that the server refused is tried again.
const REFUSAL_PAUSE: Duration = Duration::from_secs(300);
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
/// Changes that follow each other within this time are reported once, which limits the reads during an import.
const QUIET_PERIOD: Duration = Duration::from_millis(250);
const BURST_MAX: Duration = Duration::from_secs(2);

/// The secrets that a caller has read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Selection {
    /// The secrets and folders of each mount, which needs its own watch. Only the name of a folder ends in a slash.
    pub(crate) mounts: BTreeMap<String, BTreeSet<String>>,
    /// Whether the caller has also read something that cannot be watched.
    pub(crate) needs_polling: bool,
}

/// Tells a caller when to read its secrets again. It only polls until [`ChangeWaiter::track`] is called.
#[derive(Default)]
pub(crate) struct ChangeWaiter {
    follower: Option<Follower>,
    /// Whether the caller has read successfully since the last wait.
    is_current: bool,
}

/// The task that holds the watch.
struct Follower {
    selection: Selection,
    started: Instant,
    task: JoinHandle<()>,
    /// Whether a watch is open. Every update means that a secret may have changed.
    is_watching: watch::Receiver<bool>,
}

impl ChangeWaiter {
    /// Reports a successful read of `selection`. Later reads must use a clone of `client`, which makes them reflect the
    /// change that ended the wait.
    pub(crate) fn track(&mut self, client: &Client, selection: Selection) {
        self.is_current = true;
        let is_kept = |follower: &Follower| {
            follower.selection == selection
                && (!follower.task.is_finished() || follower.started.elapsed() < REFUSAL_PAUSE)
        };
        if selection.mounts.is_empty() {
            self.follower = None;
        } else if !self.follower.as_ref().is_some_and(is_kept) {
            let (sender, is_watching) = watch::channel(false);
            let task = tokio::spawn(follow(client.clone(), selection.clone(), sender));
            self.follower = Some(Follower { selection, started: Instant::now(), task, is_watching });
        }
    }

    /// Returns when a secret may have changed since the caller began its last read. Without a watch, or after a failed
    /// read, that is at `poll_at`. It is never after `latest`. Cancelling the future loses no change.
    pub(crate) async fn changed(&mut self, poll_at: Instant, latest: Option<Instant>) {
        let limited = |at: Instant| latest.map_or(at, |latest| at.min(latest));
        match &mut self.follower {
            Some(Follower { is_watching, selection, .. }) => {
                let is_covered = self.is_current && !selection.needs_polling && *is_watching.borrow();
                let poll_at = limited(if is_covered { poll_at + WATCHED_POLL_DELAY } else { poll_at });
                tokio::select! {
                    biased;
                    Ok(()) = is_watching.changed() => {}
                    () = sleep_until(poll_at) => {}
                }
            }
            None => sleep_until(limited(poll_at)).await,
        }
        self.is_current = false;
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Selection {
    /// The server selects by prefix, so it also reports longer names.
    fn contains(&self, name: &str) -> bool {
        self.mounts
            .values()
            .flatten()
            .any(|read| read == name || (read.ends_with('/') && name.starts_with(read)))
    }
}

/// Keeps a watch open until the server refuses it.
async fn follow(client: Client, selection: Selection, is_watching: watch::Sender<bool>) {
    let mut failures = 0_u32;
    loop {
        let started = Instant::now();
        let Err(error) = report_changes(&client, &selection, &is_watching).await;
        is_watching.send_if_modified(std::mem::take);
        if !is_temporary(&error) && error.status() != Some(GONE) {
            return;
        }
        failures = if started.elapsed() > REFUSAL_PAUSE { 1 } else { failures.saturating_add(1) };
        sleep(RETRY_BACKOFF.pause(failures)).await;
    }
}

async fn report_changes(
    client: &Client,
    selection: &Selection,
    is_watching: &watch::Sender<bool>,
) -> Result<Infallible, ClientError> {
    // A name under a prefix is kept, because the token may be allowed to read it but not to list it.
    let mut watches = Vec::new();
    for names in selection.mounts.values() {
        let prefixes: Vec<_> = names.iter().map(String::as_str).collect();
        watches.push(client.watch(&prefixes, None).await?);
    }
    loop {
        // The first update covers the time between the caller's read and the start of the watch.
        is_watching.send_replace(true);
        next_change(&mut watches, selection).await?;
        let burst_end = Instant::now() + BURST_MAX;
        while Instant::now() < burst_end
            && let Ok(next) = timeout(QUIET_PERIOD, next_change(&mut watches, selection)).await
        {
            next?;
        }
        // Otherwise the caller could read from a node that does not have the change yet.
        for watch in &mut watches {
            watch.reconnect().await?;
        }
    }
}

/// `watches` must not be empty.
async fn next_change(watches: &mut [Watch], selection: &Selection) -> Result<(), ClientError> {
    let changes: Vec<_> = watches.iter_mut().map(|watch| Box::pin(next_selected(watch, selection))).collect();
    select_all(changes).await.0
}

async fn next_selected(watch: &mut Watch, selection: &Selection) -> Result<(), ClientError> {
    while !selection.contains(&watch.next().await?.name) {}
    Ok(())
}
