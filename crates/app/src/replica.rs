//! This node's replica of the state: views of it, the time that it is judged by, and the one way to change
//! it.

pub mod request;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyperion_vault_audit::{AuditContext, AuditError};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::state::table::rewrap::Pass;
use hyperion_vault_core::state::{
    CONDITIONS_SINCE, Command, Effect, FIRST_FEATURE_LEVEL, Outcome, Refusal, StateFault, preview,
};
use hyperion_vault_core::time::Timestamp;
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{Instant, sleep, timeout};

use self::request::Basis;
use crate::error::AppError;
use crate::ports::{Consensus, ProposeError, View};

/// Locks that the names of secrets share. Two names that fall on one lock wait for each other, no more.
const NAME_LOCKS: usize = 1_024;
/// How long a change that is asked for right after a start or an upgrade waits until the cluster knows of such changes.
const LEVEL_WAIT_MAX: Duration = Duration::from_secs(3);
/// How often it looks.
const LEVEL_LOOK_INTERVAL: Duration = Duration::from_millis(50);
/// How long a read waits for this node to catch up. Below the 5 s after which clients try another node.
const CATCH_UP_WAIT_MAX: Duration = Duration::from_secs(3);
/// Shorter waits for a lock are not counted against a request's deadline.
const LOCK_WAIT_IGNORED: Duration = Duration::from_millis(100);
const BEHIND_LEADER: &str = "this node is behind the leader; try another node";

/// This node's replica.
pub struct Replica {
    consensus: Arc<dyn Consensus>,
    clock: Arc<dyn Clock>,
    name_locks: Vec<Mutex<()>>,
    grants_lock: Mutex<()>,
    /// Counts the changes after which something may be due earlier than it was.
    schedule_changes: watch::Sender<u64>,
    prepared: OnceLock<()>,
    conditions_supported: OnceLock<()>,
}

/// Why a change was not made.
#[derive(Debug)]
pub enum ChangeError {
    /// The state says no.
    Refused(Refusal),
    /// It could not be tried, or nobody knows how it ended.
    Failed(AppError),
}

impl From<ChangeError> for AppError {
    fn from(error: ChangeError) -> AppError {
        match error {
            ChangeError::Refused(refusal) => refusal.into(),
            ChangeError::Failed(error) => error,
        }
    }
}

impl ChangeError {
    /// Whether another node changed the secret after this one looked at it: trying again, with what is there now,
    /// may do.
    #[must_use]
    pub(crate) fn is_race(&self) -> bool {
        // A secret that was deleted and made anew is another one, and not found as the old.
        matches!(self, ChangeError::Refused(Refusal::VersionConflict { .. } | Refusal::SecretNotFound))
    }
}

impl From<AppError> for ChangeError {
    fn from(error: AppError) -> ChangeError {
        ChangeError::Failed(error)
    }
}

impl From<AuditError> for ChangeError {
    fn from(unavailable: AuditError) -> ChangeError {
        ChangeError::Failed(unavailable.into())
    }
}

impl From<ProposeError> for ChangeError {
    fn from(error: ProposeError) -> ChangeError {
        ChangeError::Failed(error.into())
    }
}

impl From<StateFault> for ChangeError {
    fn from(fault: StateFault) -> ChangeError {
        ChangeError::Failed(fault.into())
    }
}

impl From<Refusal> for ChangeError {
    fn from(refusal: Refusal) -> ChangeError {
        ChangeError::Refused(refusal)
    }
}

impl Replica {
    #[must_use]
    pub fn new(consensus: Arc<dyn Consensus>, clock: Arc<dyn Clock>) -> Replica {
        Replica {
            consensus,
            clock,
            name_locks: (0..NAME_LOCKS).map(|_| Mutex::new(())).collect(),
            grants_lock: Mutex::new(()),
            schedule_changes: watch::Sender::new(0),
            prepared: OnceLock::new(),
            conditions_supported: OnceLock::new(),
        }
    }

    /// The state as of the latest applied command.
    #[must_use]
    pub fn view(&self) -> View {
        self.consensus.view()
    }

    /// The same, and the index of the last entry that it shows.
    #[must_use]
    pub fn view_at(&self) -> (View, u64) {
        self.consensus.view_at()
    }

    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.consensus.is_leader()
    }

    /// The last entry that a view taken now shows.
    #[must_use]
    pub fn applied_index(&self) -> u64 {
        self.consensus.applied_index()
    }

    /// Waits until this node has applied the entry at `index`.
    ///
    /// # Errors
    /// [`AppError::Behind`] after `limit`.
    pub async fn wait_applied(&self, index: u64, limit: Duration) -> Result<(), AppError> {
        let applied =
            request::charged(self.consensus.wait_applied(index, limit.min(request::wait_left()))).await;
        if applied { Ok(()) } else { Err(AppError::Behind { applied: self.applied_index() }) }
    }

    /// Makes sure that a view taken from now on shows everything that was acknowledged before this call, on any
    /// node.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] when no leader and quorum say so in time.
    pub async fn barrier(&self) -> Result<(), AppError> {
        let passed = request::charged(timeout(request::wait_left(), self.consensus.barrier())).await;
        let passed = passed.unwrap_or(Err(ProposeError::NoQuorum));
        passed.map_err(|error| AppError::unavailable("no quorum to ask for the latest state now", error))
    }

    /// A barrier for reads, which continue without a leader. Returns `false` if there is none.
    ///
    /// # Errors
    /// [`AppError::Unavailable`] if a leader has reported changes that this node does not apply in time.
    pub async fn catch_up(&self) -> Result<bool, AppError> {
        let (started, limit) = (Instant::now(), request::wait_left().min(CATCH_UP_WAIT_MAX));
        let Some(index) = request::charged(self.consensus.try_read_index(limit)).await else {
            if self.consensus.is_known_behind() {
                return Err(AppError::unavailable(BEHIND_LEADER, "lost the leader before catching up"));
            }
            return Ok(false);
        };
        let applied = self.wait_applied(index, limit.saturating_sub(started.elapsed())).await;
        applied.map_err(|error| AppError::unavailable(BEHIND_LEADER, error))?;
        Ok(true)
    }

    /// Catches up if the current request found nothing in a possibly stale state. Returns whether to look again.
    ///
    /// # Errors
    /// See [`Replica::catch_up`].
    pub async fn catch_up_after_miss(&self) -> Result<bool, AppError> {
        Ok(request::basis() == Some(Basis::Local) && self.catch_up().await?)
    }

    /// See [`Consensus::is_alone`].
    #[must_use]
    pub fn is_alone(&self) -> bool {
        self.consensus.is_alone()
    }

    /// See [`Consensus::staleness`].
    #[must_use]
    pub fn staleness(&self) -> Duration {
        self.consensus.staleness()
    }

    /// Whether every member supports conditional commands. The feature level never decreases, so `true` is cached.
    ///
    /// # Errors
    /// [`StateFault`].
    pub fn supports_conditions(&self) -> Result<bool, StateFault> {
        if self.conditions_supported.get().is_none()
            && meta::feature_level(&*self.view())? >= CONDITIONS_SINCE
        {
            self.conditions_supported.get_or_init(|| ());
        }
        Ok(self.conditions_supported.get().is_some())
    }

    /// Looks at the state for what a change rests on. A no of this node's view is only believed when it still is
    /// one with everything applied that was acknowledged by now: it may be another node's change that is missing.
    ///
    /// # Errors
    /// The no; [`ChangeError::Failed`] also when the state can't be read, or when the no can't be made sure of.
    pub(crate) async fn consult<T>(
        &self,
        look: impl Fn(&View) -> Result<T, ChangeError>,
    ) -> Result<T, ChangeError> {
        // The view must not be kept while waiting: it would keep the state's old pages.
        let found = look(&self.view());
        // Damage doesn't go away by waiting.
        if matches!(found, Ok(_) | Err(ChangeError::Failed(AppError::Internal { .. })))
            || request::basis() == Some(Basis::Current)
        {
            return found;
        }
        self.barrier().await?;
        look(&self.view())
    }

    /// The time by which expiry and rotation are judged in `view`: the cluster's clock, but never earlier
    /// than a change that has been made.
    ///
    /// # Errors
    /// [`StateFault`].
    pub fn now(&self, view: &View) -> Result<Timestamp, StateFault> {
        Ok(self.clock.now().max(meta::clock(&**view)?))
    }

    /// Keeps this node's other changes of the secret away, so that a version is sealed for the number it
    /// will have. Across nodes the state machine's own check of the version decides.
    pub(crate) async fn lock_name(&self, name: &SecretName) -> Option<MutexGuard<'_, ()>> {
        // The hash only spreads names over locks: no result depends on it.
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(name);
        let index = usize::try_from(hash % (NAME_LOCKS as u64)).unwrap_or_default();
        Some(self.lock(self.name_locks.get(index)?).await)
    }

    /// Keeps this node's other changes of roles and tokens away.
    pub(crate) async fn lock_grants(&self) -> MutexGuard<'_, ()> {
        self.lock(&self.grants_lock).await
    }

    /// While the cluster is unavailable, the holder is waiting for it, so the wait counts against this request's deadline too.
    async fn lock<'a>(&self, lock: &'a Mutex<()>) -> MutexGuard<'a, ()> {
        let started = Instant::now();
        let guard = lock.lock().await;
        if started.elapsed() > LOCK_WAIT_IGNORED && self.consensus.check_ready().is_err() {
            request::charge(started.elapsed());
        }
        guard
    }

    /// Makes one change: sees what would come of it, records it, proposes it. Another node's change can come first, and the
    /// outcome be another than was foreseen and recorded: the caller that ends the audit context says how it ended.
    ///
    /// # Errors
    /// [`ChangeError`]. A refusal, foreseen or not, changed nothing.
    pub async fn change(&self, command: Command, audit: &mut AuditContext) -> Result<Effect, ChangeError> {
        let command = request::add_conditions(command)?;
        self.reach_level(command.level()).await?;
        let foreseen = self.consult(|view| self.foresee(&command, view)).await?;
        note(&foreseen, audit);
        audit.record_before_change().await?;
        let schedules = schedules(command.inner());
        let outcome = self.propose(command).await?;
        if schedules {
            self.schedule_changes.send_modify(|changes| *changes = changes.wrapping_add(1));
        }
        match outcome {
            Outcome::Applied(effect) => {
                note(&effect, audit);
                Ok(effect)
            }
            Outcome::Refused(refusal) => Err(ChangeError::Refused(refusal)),
        }
    }

    /// Waits a little until the cluster has a feature level. One that was formed just now is about to raise it; one of
    /// mixed versions stays below it, and the proposal is refused for it.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub(crate) async fn reach_level(&self, needed: u32) -> Result<(), AppError> {
        if needed <= FIRST_FEATURE_LEVEL {
            return Ok(());
        }
        let until = Instant::now() + LEVEL_WAIT_MAX;
        while meta::feature_level(&*self.view())? < needed && Instant::now() < until {
            sleep(LEVEL_LOOK_INTERVAL).await;
        }
        Ok(())
    }

    /// That the cluster has a feature level by now, where work would be done in vain before the proposal is refused for it.
    ///
    /// # Errors
    /// [`AppError::Conflict`] when it hasn't.
    pub(crate) async fn require_level(&self, needed: u32) -> Result<(), AppError> {
        self.reach_level(needed).await?;
        let level = meta::feature_level(&*self.view())?;
        if level >= needed {
            return Ok(());
        }
        Err(AppError::Conflict(format!(
            "all nodes must run this version first: the cluster is at feature level {level}, and this needs {needed}"
        )))
    }

    fn foresee(&self, command: &Command, view: &View) -> Result<Effect, ChangeError> {
        match preview(command, self.clock.now(), &**view)? {
            Outcome::Applied(effect) => Ok(effect),
            Outcome::Refused(refusal) => Err(refusal.into()),
        }
    }

    /// Proposes what the vault does of itself and what its worker has recorded, or what is bookkeeping and
    /// leaves no record.
    ///
    /// # Errors
    /// [`AppError`].
    pub(crate) async fn propose_recorded(&self, command: Command) -> Result<Outcome, AppError> {
        let command = request::add_conditions(command)?;
        self.reach_level(command.level()).await?;
        // What meets damage is refused here: in the log it would halt every node that applies it.
        preview(&command, self.clock.now(), &*self.view())?;
        self.propose(command).await
    }

    async fn propose(&self, command: Command) -> Result<Outcome, AppError> {
        let limit = request::wait_left();
        if limit.is_zero() {
            return Err(ProposeError::NoLeader.into());
        }
        request::committed(request::charged(self.consensus.propose_within(command, limit)).await?)
    }

    /// Wakes when something may have become due earlier than it was.
    #[must_use]
    pub(crate) fn schedule_changes(&self) -> watch::Receiver<u64> {
        self.schedule_changes.subscribe()
    }

    /// Whether this node has a state to answer from. One that is not yet prepared is of no cluster, or of one
    /// that can't vouch for anything.
    ///
    /// # Errors
    /// The reason why not.
    pub fn check_prepared(&self) -> Result<(), String> {
        self.consensus.check_caught_up()?;
        self.prepared
            .get()
            .ok_or_else(|| "making sure of the cluster's identity and its integrity key".to_owned())?;
        Ok(())
    }

    /// Whether this node can answer for the cluster's state, and have it changed.
    ///
    /// # Errors
    /// The reason why not.
    pub fn check_ready(&self) -> Result<(), String> {
        self.check_prepared()?;
        self.consensus.check_ready()
    }

    /// As [`Consensus::check_disk_room`].
    ///
    /// # Errors
    /// The reason why not.
    pub fn check_disk_room(&self) -> Result<(), String> {
        self.consensus.check_disk_room()
    }

    /// Whether the first work of a start can be done.
    ///
    /// # Errors
    /// The reason why not.
    pub(crate) fn can_be_prepared(&self) -> Result<(), String> {
        self.consensus.check_ready()
    }

    /// Requests may be let in: this node sees the cluster's identity and its integrity key.
    pub(crate) fn note_prepared(&self) {
        self.prepared.get_or_init(|| ());
    }
}

/// What the record says of an effect. Versions that the command named stand in the record already.
fn note(effect: &Effect, audit: &mut AuditContext) {
    match effect {
        Effect::Secret(secret) => audit.version(secret.current.get()),
        Effect::Pending(secret) => audit.version(secret.current.next().get()),
        Effect::RewrapBegun { number } => audit.pass(&Pass { number: *number, ..Pass::default() }),
        Effect::RewrapEnded(ended) => audit.pass(&ended.pass),
        _ => {}
    }
}

fn schedules(command: &Command) -> bool {
    matches!(
        command,
        Command::CreateSecret(_)
            | Command::UpdateSecret(_)
            | Command::AdoptMaterial(_)
            | Command::RotateSecret(_)
            | Command::PrepareRotation(_)
            | Command::HastenRotation(_)
    )
}
