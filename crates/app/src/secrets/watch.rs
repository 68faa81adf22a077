//! Streams changes to secrets from the replicated change log.
//!
//! A watch is only a position in that log. Nothing is queued for it, so a slow consumer costs no memory and cannot
//! delay a write. One task per node, in `feed.rs`, follows the log and wakes the watches.
//!
//! `core/src/state/change_recorder.rs` writes the log, `projects/src/layer_notes.rs` adds the changes of layers to it, and
//! `pipeline/src/watcher.rs` authenticates a watch (ADR 0034).

mod feed;
mod inheritance;
pub mod keep;
mod moves;
mod slots;
mod stream;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_core::limits::{SECRET_NAME_BYTES_MAX, WATCH_PREFIXES_MAX};
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::Watcher;
use hyperion_vault_core::state::table::changes;
use hyperion_vault_core::watch::{Cursor, CursorGone, Position, StreamId};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::feed::Feed;
pub use self::moves::Moves;
use self::slots::Slots;
pub use self::stream::{Notice, Watch};
use crate::error::{AppError, TokenProblem};
use crate::state::grants::GrantVerifier;
use crate::state::replica::Replica;

/// The longest silence on a stream.
pub const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// A node that may lag by more than this serves no watches, so that its clients move to another node.
const STALENESS_MAX: Duration = Duration::from_secs(5);

/// Authenticates a watcher against the current state.
pub type Authenticate = Box<dyn Fn() -> Result<Watcher, AppError> + Send + Sync>;

/// The limits of one node.
#[derive(Debug, Clone, Copy)]
pub struct WatchLimits {
    pub watches_max: usize,
    pub keep_alive: Duration,
}

/// Selects the changes that a watch reports.
pub struct WatchQuery {
    pub mount: Mount,
    /// An empty list selects every name.
    pub prefixes: Vec<String>,
    /// `None` starts at the present.
    pub after: Option<Cursor>,
}

/// Opens watches on this node.
pub struct Watches {
    replica: Arc<Replica>,
    grants: Arc<GrantVerifier>,
    feed: Feed,
    slots: Arc<Slots>,
    keep_alive: Duration,
    /// Each change ends the open watches.
    shed: watch::Sender<()>,
    stop: CancellationToken,
}

impl Watches {
    /// All watches end when `stop` is cancelled. They make progress only while [`Watches::follow`] runs.
    #[must_use]
    pub fn new(
        replica: Arc<Replica>,
        grants: Arc<GrantVerifier>,
        limits: WatchLimits,
        stop: CancellationToken,
    ) -> Watches {
        Watches {
            replica,
            grants,
            feed: Feed::default(),
            slots: Slots::new(limits.watches_max),
            keep_alive: limits.keep_alive,
            shed: watch::Sender::new(()),
            stop,
        }
    }

    /// Follows the change log until shutdown. Idle while no watch is open.
    pub async fn follow(self: Arc<Self>) {
        self.stop.run_until_cancelled(self.feed.follow(&self.replica, &self.grants)).await;
    }

    /// Ends the open watches, so that their clients resume on another node.
    pub fn shed(&self) {
        self.shed.send_replace(());
    }

    /// Starts a watch.
    ///
    /// # Errors
    /// [`AppError::Gone`] if changes after the cursor are not available, and [`AppError::Unavailable`] if another node
    /// may be able to serve the watch.
    pub async fn open(
        self: &Arc<Self>,
        client: IpAddr,
        mut query: WatchQuery,
        authenticate: Authenticate,
    ) -> Result<Watch, AppError> {
        if query.prefixes.is_empty() {
            query.prefixes.push(String::new());
        }
        check_prefixes(&query.prefixes)?;
        authorize(&authenticate, &query.prefixes)?;
        check_current(&self.replica)?;
        let lineage = self.replica.lineage().ok_or_else(|| {
            AppError::unavailable("this node has not joined a cluster; try another node", "no lineage")
        })?;
        let stream = StreamId::new(&lineage, query.mount.id());
        let position = match query.after {
            Some(cursor) if cursor.stream != stream => return Err(CursorGone::OtherStream.into()),
            Some(cursor) => self.wait_for(cursor.position).await?,
            None => changes::bounds(&*self.replica.view())?.end(),
        };
        let cursor = Cursor { stream, position, within: query.after.and_then(|cursor| cursor.within) };
        let slot = self.slots.take(client)?;
        Ok(Watch::new(Arc::clone(self), query, cursor, authenticate, slot))
    }

    /// Waits until this node has applied the changes up to `position`, which another node may have reported.
    async fn wait_for(&self, position: Position) -> Result<Position, AppError> {
        let is_ahead = position.sequence > changes::bounds(&*self.replica.view())?.last;
        if is_ahead {
            self.replica.barrier().await?;
        }
        changes::check_position(&*self.replica.view(), position)??;
        Ok(position)
    }
}

fn check_prefixes(prefixes: &[String]) -> Result<(), AppError> {
    if prefixes.len() > WATCH_PREFIXES_MAX {
        return Err(AppError::Invalid(format!("a watch takes at most {WATCH_PREFIXES_MAX} prefixes")));
    }
    if prefixes.iter().any(|prefix| prefix.len() > SECRET_NAME_BYTES_MAX) {
        return Err(AppError::Invalid(format!("prefix must be at most {SECRET_NAME_BYTES_MAX} bytes")));
    }
    Ok(())
}

/// Refuses a prefix that could never report a change, because the client would take the silence for an absence of
/// changes.
fn authorize(authenticate: &Authenticate, prefixes: &[String]) -> Result<Watcher, AppError> {
    let watcher = authenticate()?;
    if prefixes.iter().all(|prefix| watcher.may_see_any(prefix)) {
        return Ok(watcher);
    }
    if watcher.principal.is_none() && prefixes.iter().all(|prefix| SecretName::parse(prefix).is_ok()) {
        return Err(AppError::Unauthenticated { detail: "no bearer token", token: TokenProblem::Missing });
    }
    let message = "permission denied: watching requires list access under each prefix, or read access to the \
                   secret with exactly that name";
    Err(AppError::denied(message))
}

fn check_current(replica: &Replica) -> Result<(), AppError> {
    if replica.staleness() <= STALENESS_MAX || replica.is_single_node() {
        return Ok(());
    }
    let message = "this node is not receiving the latest changes; try another node";
    Err(AppError::unavailable(message, "too stale for a watch"))
}

impl From<CursorGone> for AppError {
    fn from(gone: CursorGone) -> AppError {
        AppError::Gone(format!("{gone}; start a watch without a cursor, then list the secrets again"))
    }
}
