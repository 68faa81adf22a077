//! One open watch.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyperion_vault_core::mount::MountId;
use hyperion_vault_core::policy::Watcher;
use hyperion_vault_core::state::table::changes;
use hyperion_vault_core::watch::{Change, ChangeKind, Cursor};
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

use super::feed::Recent;
use super::inheritance::{Dependent, Inheritance};
use super::slots::Slot;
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
    /// Set if the line is about an environment that inherits the change. The name of a folder ends in a slash.
    pub inherited_by: Option<String>,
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
    _slot: Slot,
}

impl Watch {
    pub(super) fn new(
        watches: Arc<Watches>,
        query: WatchQuery,
        cursor: Cursor,
        authenticate: Authenticate,
        slot: Slot,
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
        Notice { cursor: self.cursor, change: None, inherited_by: None }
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
            return self.select(changes.get(..STEP_CHANGES_MAX).unwrap_or(changes), &recent.inheritance);
        }
        let view = self.watches.replica.view();
        let bounds = changes::bounds(&*view)?;
        bounds.check_retained(position)?;
        // No change may be newer than the layers with which it is examined.
        let (end, inheritance) = if recent.is_failing {
            (bounds.last, recent.inheritance.updated(&view, &self.watches.grants)?)
        } else {
            (recent.bounds.last, Arc::clone(&recent.inheritance))
        };
        let last = end.min(position.sequence.saturating_add(STEP_CHANGES_MAX as u64));
        let stored = changes::range(&*view, position.sequence, last)?;
        self.select(&stored.into_iter().map(Arc::new).collect::<Vec<_>>(), &inheritance)
    }

    fn select(
        &mut self,
        changes: &[Arc<Change>],
        inheritance: &Inheritance,
    ) -> Result<Vec<Notice>, AppError> {
        let is_matching = |change: &Arc<Change>| {
            let mut names =
                inheritance.dependents(change).map(|it| it.name.as_str()).chain([change.name.as_str()]);
            change.name.mount() == self.mount && names.any(|name| self.prefixes_of(name).next().is_some())
        };
        // The changes were read first, so this state includes every revocation that preceded them.
        let watcher = changes.iter().any(is_matching).then(|| authorize(&self.authenticate, &self.prefixes));
        let watcher = watcher.transpose()?;
        let mut notices = Vec::new();
        for change in changes {
            let after = Cursor { position: change.position(), within: None, ..self.cursor };
            if let Some(watcher) = watcher.as_ref().filter(|_| change.name.mount() == self.mount) {
                notices.extend(self.inherited(change, inheritance, watcher));
                if self.prefixes_of(change.name.as_str()).any(|prefix| watcher.sees(&change.name, prefix)) {
                    notices.push(Notice {
                        cursor: after,
                        change: Some(Arc::clone(change)),
                        inherited_by: None,
                    });
                }
            }
            self.cursor = after;
            if notices.len() >= STEP_CHANGES_MAX {
                break;
            }
        }
        Ok(notices)
    }

    /// Returns a notice for each watched environment that inherits `change`, which must be the entry after the cursor.
    fn inherited(&self, change: &Arc<Change>, inheritance: &Inheritance, watcher: &Watcher) -> Vec<Notice> {
        let is_watched =
            |it: &&Dependent| self.prefixes_of(&it.name).any(|prefix| it.is_seen(watcher, prefix));
        let watched = inheritance.dependents(change).filter(is_watched);
        let mut ranked = BTreeMap::from_iter(watched.map(|it| (Cursor::rank(&it.name), &it.name)));
        // Access to an environment alone must not tell when its layer changes.
        let is_allowed = |watcher: &Watcher| {
            change.kind == ChangeKind::Layers || watcher.sees(&change.name, change.name.as_str())
        };
        ranked.retain(|rank, _| Some(*rank) > self.cursor.within);
        if ranked.is_empty() || !is_allowed(watcher) {
            return Vec::new();
        }
        let notice = |(rank, name): (u64, &String)| Notice {
            cursor: Cursor { within: Some(rank), ..self.cursor },
            change: Some(Arc::clone(change)),
            inherited_by: Some(name.clone()),
        };
        ranked.into_iter().map(notice).collect()
    }

    /// Returns the prefixes that select `name`.
    fn prefixes_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a String> {
        self.prefixes.iter().filter(move |prefix| name.starts_with(*prefix))
    }
}
