//! One open watch.

use std::sync::Arc;

use hyperion_vault_core::mount::MountId;
use hyperion_vault_core::state::table::changes;
use hyperion_vault_core::watch::{Change, Cursor};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

use super::feed::Recent;
use super::{Authenticate, WatchQuery, Watches, authorize, check_current};
use crate::error::AppError;

/// Changes examined per step, which bounds the memory of a watch.
const STEP_CHANGES_MAX: usize = 64;
/// A keep-alive is sent early once the client's cursor lags by the retained changes divided by this. Otherwise the
/// cursor of a quiet prefix would expire in a busy cluster.
const CURSOR_LAG_DIVISOR: u64 = 4;

/// One line of a stream.
#[derive(Debug, Clone)]
pub struct Notice {
    pub cursor: Cursor,
    /// `None` for the first line and for keep-alives.
    pub change: Option<Arc<Change>>,
}

/// A position in the change log that advances as the consumer reads.
pub struct Watch {
    watches: Arc<Watches>,
    feed: watch::Receiver<Arc<Recent>>,
    shed: watch::Receiver<()>,
    mount: Option<MountId>,
    prefixes: Vec<String>,
    authenticate: Authenticate,
    /// Follows the last change that was examined.
    cursor: Cursor,
    /// The sequence number in the last cursor that the client received.
    reported: u64,
    keep_alive_at: Instant,
    _slot: OwnedSemaphorePermit,
}

impl Watch {
    pub(super) fn new(
        watches: Arc<Watches>,
        query: WatchQuery,
        cursor: Cursor,
        authenticate: Authenticate,
        slot: OwnedSemaphorePermit,
    ) -> Watch {
        Watch {
            feed: watches.feed.subscribe(),
            shed: watches.shed.subscribe(),
            mount: query.mount.id(),
            prefixes: query.prefixes,
            authenticate,
            cursor,
            reported: cursor.position.sequence,
            keep_alive_at: Instant::now() + watches.keep_alive,
            watches,
            _slot: slot,
        }
    }

    /// Returns a notice with only the current cursor.
    #[must_use]
    pub fn progress(&self) -> Notice {
        Notice { cursor: self.cursor, change: None }
    }

    /// Waits for at least one change or a keep-alive. The caller must send them without delay, because access is checked
    /// here.
    ///
    /// # Errors
    /// The reason why the watch has ended. Opening it again at the last cursor fails in the same way, or resumes it.
    pub async fn next(&mut self) -> Result<Vec<Notice>, AppError> {
        loop {
            if self.watches.stop.is_cancelled() {
                return Err(AppError::unavailable("this node is shutting down", "shutdown"));
            }
            if self.shed.has_changed().unwrap_or(true) {
                return Err(AppError::unavailable(
                    "this node is out of service; try another node",
                    "watch shed",
                ));
            }
            let recent = Arc::clone(&self.feed.borrow_and_update());
            let mut notices = self.step(&recent)?;
            let sequence = self.cursor.position.sequence;
            let is_lagging = sequence - self.reported > recent.bounds.keep / CURSOR_LAG_DIVISOR;
            if notices.is_empty() && (is_lagging || Instant::now() >= self.keep_alive_at) {
                authorize(&self.authenticate, &self.prefixes)?;
                notices.push(self.progress());
            }
            if let Some(last) = notices.last() {
                self.reported = last.cursor.position.sequence;
                self.keep_alive_at = Instant::now() + self.watches.keep_alive;
                return Ok(notices);
            }
            let is_behind = sequence < recent.bounds.last;
            drop(recent);
            if is_behind { yield_now().await } else { self.wait().await }
        }
    }

    async fn wait(&mut self) {
        tokio::select! {
            biased;
            _ = self.feed.changed() => {}
            _ = self.shed.changed() => self.shed.mark_changed(),
            () = self.watches.stop.cancelled() => {}
            () = sleep_until(self.keep_alive_at) => {}
        }
    }

    /// Advances over some changes and returns the visible ones.
    fn step(&mut self, recent: &Recent) -> Result<Vec<Notice>, AppError> {
        let position = self.cursor.position;
        if recent.is_failing {
            check_current(&self.watches.replica)?;
        } else if position.sequence >= recent.bounds.last {
            return Ok(Vec::new());
        } else if let Some(changes) = recent.after(position.sequence) {
            return self.select(changes.get(..STEP_CHANGES_MAX).unwrap_or(changes));
        }
        let view = self.watches.replica.view();
        let bounds = changes::bounds(&*view)?;
        bounds.check_retained(position)?;
        let last = bounds.last.min(position.sequence.saturating_add(STEP_CHANGES_MAX as u64));
        let stored = changes::range(&*view, position.sequence, last)?;
        self.select(&stored.into_iter().map(Arc::new).collect::<Vec<_>>())
    }

    fn select(&mut self, changes: &[Arc<Change>]) -> Result<Vec<Notice>, AppError> {
        let mut matching =
            changes.iter().filter(|change| self.prefixes_of(change).next().is_some()).peekable();
        let mut notices = Vec::new();
        if matching.peek().is_some() {
            // The changes were read first, so this state includes every revocation that preceded them.
            let watcher = authorize(&self.authenticate, &self.prefixes)?;
            let visible = matching
                .filter(|change| self.prefixes_of(change).any(|prefix| watcher.sees(&change.name, prefix)));
            notices.extend(visible.map(|change| Notice {
                cursor: Cursor { position: change.position(), ..self.cursor },
                change: Some(Arc::clone(change)),
            }));
        }
        if let Some(last) = changes.last() {
            self.cursor.position = last.position();
        }
        Ok(notices)
    }

    /// Returns the prefixes that select `change`.
    fn prefixes_of<'a>(&'a self, change: &'a Change) -> impl Iterator<Item = &'a String> {
        let name = change.name.as_str();
        self.prefixes
            .iter()
            .filter(move |prefix| name.starts_with(*prefix) && change.name.mount() == self.mount)
    }
}
