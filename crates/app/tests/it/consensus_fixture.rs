//! An in-memory consensus implementation in which tests control leadership, quorum and replication lag.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_app::ports::{Consensus, ProposeError, View};
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::{Command, Outcome, Proposal, Slot, apply};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_fixtures::clock::START_MS;

/// Encoded rows, as stored on disk.
pub(crate) type Table = BTreeMap<Vec<u8>, Vec<u8>>;

/// A node ID that belongs to no member.
const NO_LEADER: u64 = 0;

/// One node of a mock cluster. Leadership and quorum settings are shared by all members.
pub(crate) struct Member {
    id: u64,
    cluster: Arc<Cluster>,
    /// The local state of a lagging node. If `None`, the node sees every change immediately.
    local: Option<Mutex<State>>,
    barriers: AtomicU64,
}

struct Cluster {
    applied: Mutex<State>,
    leader: AtomicU64,
    /// Number of proposals accepted before quorum is lost. `None` means unlimited.
    changes_left: Mutex<Option<usize>>,
    before_change: Mutex<Option<Box<dyn Fn() + Send>>>,
    /// Snapshots taken after each change, if enabled.
    snapshots: Mutex<Option<Vec<Arc<Table>>>>,
}

/// The state and its last applied log index.
#[derive(Clone, Default)]
struct State {
    rows: Arc<Table>,
    index: u64,
}

/// Creates a single-node cluster with node 1 as leader.
impl Default for Member {
    fn default() -> Member {
        let cluster = Cluster {
            applied: Mutex::default(),
            leader: AtomicU64::new(1),
            changes_left: Mutex::default(),
            before_change: Mutex::default(),
            snapshots: Mutex::default(),
        };
        Member { id: 1, cluster: Arc::new(cluster), local: None, barriers: AtomicU64::new(0) }
    }
}

impl Member {
    /// Returns another node in the same cluster.
    #[must_use]
    pub(crate) fn peer(&self, id: u64) -> Member {
        Member { id, cluster: Arc::clone(&self.cluster), local: None, barriers: AtomicU64::new(0) }
    }

    /// Makes this node lag. It then catches up only on a read barrier or when its own proposal is applied.
    #[must_use]
    pub(crate) fn lagging(self) -> Member {
        let local = self.cluster.applied.lock().unwrap().clone();
        Member { local: Some(Mutex::new(local)), ..self }
    }

    /// Makes this node the leader.
    pub(crate) fn lead(&self) {
        self.cluster.leader.store(self.id, Ordering::Relaxed);
    }

    /// Makes this node a follower if `is_follower` is true, otherwise the leader.
    pub(crate) fn set_follower(&self, is_follower: bool) {
        self.cluster.leader.store(if is_follower { NO_LEADER } else { self.id }, Ordering::Relaxed);
    }

    /// Loses quorum after the given number of proposals. `None` restores quorum.
    pub(crate) fn lose_quorum_after(&self, changes: Option<usize>) {
        *self.cluster.changes_left.lock().unwrap() = changes;
    }

    pub(crate) fn set_quorum(&self, available: bool) {
        self.lose_quorum_after((!available).then_some(0));
    }

    /// Sets a hook that runs before each proposal is processed.
    pub(crate) fn before_change(&self, call: impl Fn() + Send + 'static) {
        *self.cluster.before_change.lock().unwrap() = Some(Box::new(call));
    }

    /// Returns the number of read barriers this node has requested.
    pub(crate) fn barriers(&self) -> u64 {
        self.barriers.load(Ordering::Relaxed)
    }

    /// Applies a command directly to the shared state, bypassing the quorum check.
    pub(crate) fn apply(&self, command: Command) -> Outcome {
        let cluster = &*self.cluster;
        let mut applied = cluster.applied.lock().unwrap();
        let rows: &mut Table = Arc::make_mut(&mut applied.rows);
        // Keep timestamps strictly increasing.
        let stamp = START_MS.max(meta::clock(rows).unwrap().as_unix_ms() + 1);
        let proposal = Proposal { stamp: Timestamp::from_unix_ms(stamp), command, origin: None };
        let outcome = apply(&proposal, rows).unwrap();
        applied.index += 1;
        if let Some(snapshots) = &mut *cluster.snapshots.lock().unwrap() {
            snapshots.push(Arc::clone(&applied.rows));
        }
        outcome
    }

    /// Advances the applied index without changing any rows.
    pub(crate) fn apply_noop(&self) {
        self.cluster.applied.lock().unwrap().index += 1;
    }

    /// Returns a copy of all rows.
    pub(crate) fn rows(&self) -> Table {
        Table::clone(&self.cluster.applied.lock().unwrap().rows)
    }

    /// Replaces all rows, simulating direct modification of the disk.
    pub(crate) fn overwrite(&self, rows: Table) {
        self.cluster.applied.lock().unwrap().rows = Arc::new(rows);
    }

    /// Starts taking a snapshot after each change.
    pub(crate) fn enable_snapshots(&self) {
        self.cluster.snapshots.lock().unwrap().get_or_insert_default();
    }

    /// Returns the snapshots taken since `enable_snapshots` was called.
    pub(crate) fn snapshots(&self) -> Vec<Arc<Table>> {
        self.cluster.snapshots.lock().unwrap().clone().expect("call `enable_snapshots` first")
    }

    fn catch_up(&self) {
        if let Some(local) = &self.local {
            *local.lock().unwrap() = self.cluster.applied.lock().unwrap().clone();
        }
    }

    fn applied(&self) -> State {
        self.local.as_ref().unwrap_or(&self.cluster.applied).lock().unwrap().clone()
    }
}

#[async_trait]
impl Consensus for Member {
    fn view(&self) -> View {
        self.view_at().0
    }

    fn view_at(&self) -> (View, u64) {
        let State { rows, index } = self.applied();
        // A full restore switches to the other slot.
        let Ok(slot @ Slot::Second) = Slot::in_use(&*rows) else { return (rows, index) };
        let visible: Table =
            rows.iter().map(|(key, row)| (slot.stored_key(key).into_owned(), row.clone())).collect();
        (Arc::new(visible), index)
    }

    async fn propose(&self, command: Command) -> Result<Outcome, ProposeError> {
        if let Some(call) = &*self.cluster.before_change.lock().unwrap() {
            call();
        }
        if let Some(left) = &mut *self.cluster.changes_left.lock().unwrap() {
            *left = left.checked_sub(1).ok_or(ProposeError::NoQuorum)?;
        }
        let outcome = self.apply(command);
        self.catch_up();
        Ok(outcome)
    }

    async fn barrier(&self) -> Result<(), ProposeError> {
        self.barriers.fetch_add(1, Ordering::Relaxed);
        if *self.cluster.changes_left.lock().unwrap() == Some(0) {
            return Err(ProposeError::NoQuorum);
        }
        self.catch_up();
        Ok(())
    }

    async fn wait_applied(&self, index: u64, _limit: Duration) -> bool {
        self.applied_index() >= index
    }

    fn applied_index(&self) -> u64 {
        self.applied().index
    }

    fn lineage(&self) -> Option<[u8; 16]> {
        Some([1; 16])
    }

    fn staleness(&self) -> Duration {
        if self.local.is_some() { Duration::MAX } else { Duration::ZERO }
    }

    fn is_leader(&self) -> bool {
        self.cluster.leader.load(Ordering::Relaxed) == self.id
    }

    fn check_caught_up(&self) -> Result<(), String> {
        Ok(())
    }

    fn check_ready(&self) -> Result<(), String> {
        Ok(())
    }
}
