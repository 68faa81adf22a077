//! An in-memory [`Host`] for the tests of engines. It has a manual clock, and no authorization or encryption.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use futures::future::BoxFuture;
use hyperion_vault_core::identity::{IdentityId, ResolvedEntity};
use hyperion_vault_core::policy::Placeholder;
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::time::{Seconds, Timestamp};
use parking_lot::Mutex;

use crate::fields::Fields;
use crate::{
    Change, Engine, EngineError, FoundRow, Host, Lease, LeaseLimits, MountInfo, Mounts, NewLease, OnRestore,
    PAGE_ROWS_MAX, Request, Response, Revision, Route, Row, Table, Transaction, Verb, resolve,
};

const DEFAULT_TTL: Seconds = Seconds::new(3_600);

pub struct MemoryHost {
    mount: MountInfo,
    entropy: Arc<dyn Entropy>,
    state: SharedState,
    /// This mount and its siblings.
    mounts: Arc<Mutex<BTreeMap<[u8; 16], SharedState>>>,
}

type SharedState = Arc<Mutex<State>>;

#[derive(Default)]
struct State {
    now: Timestamp,
    is_paused: bool,
    wait: Wait,
    revision: u64,
    rows: BTreeMap<(u8, String), Row>,
    leases: Vec<Lease>,
    identity: BTreeMap<String, String>,
    entity: Option<ResolvedEntity>,
    restored_at: Option<Timestamp>,
}

/// The progress of [`MemoryHost::during_wait`].
#[derive(Default, PartialEq)]
enum Wait {
    #[default]
    Refused,
    Allowed,
    Begun,
}

/// The rows of a [`MemoryHost`] at one time.
pub struct Backup(BTreeMap<(u8, String), Row>);

impl MemoryHost {
    #[must_use]
    pub fn new(entropy: Arc<dyn Entropy>, now: Timestamp) -> MemoryHost {
        let mut mount = MountInfo { id: [0; 16], path: "test".to_owned() };
        entropy.fill(&mut mount.id);
        let state = Arc::new(Mutex::new(State { now, ..State::default() }));
        let mounts = Arc::new(Mutex::new(BTreeMap::from([(mount.id, Arc::clone(&state))])));
        MemoryHost { mount, entropy, state, mounts }
    }

    /// Moves this mount into the vault of `other`. Each keeps its own clock.
    pub fn join(&mut self, other: &MemoryHost) {
        other.mounts.lock().insert(self.mount.id, Arc::clone(&self.state));
        self.mounts = Arc::clone(&other.mounts);
    }

    /// Routes a request to `engine`. `body` is JSON or empty. Fails if the handler departs from its declaration.
    pub async fn call(
        &self,
        engine: &dyn Engine,
        verb: Verb,
        path: &str,
        body: &str,
    ) -> Result<Response, EngineError> {
        let (route, parameters) = resolve(engine.routes(), verb, path)
            .ok_or_else(|| EngineError::Internal(format!("no route for {verb:?} {path}")))?;
        let (fields, raw_body) = route.parse_body(body.as_bytes())?;
        let request = Request {
            route,
            parameters: &parameters,
            fields: &fields,
            raw_body,
            display_name: "test",
            client: None,
        };
        let response = engine.handle(self, &request).await?;
        check_declared(route, &fields)?;
        if response.data.is_some() != route.has_data(body.as_bytes()) {
            return Err(EngineError::Internal(format!("`returns_data` is wrong in {route:?}")));
        }
        if route.warning_field.is_some() && response.warnings.is_empty() == route.warns(body.as_bytes()) {
            return Err(EngineError::Internal(format!("`warning_field` is wrong in {route:?}")));
        }
        Ok(response)
    }

    /// Advances the clock and handles the row deadlines that have passed.
    pub async fn advance(&self, engine: &dyn Engine, span: Seconds) -> Result<(), EngineError> {
        let now = self.now().plus(span);
        self.state.lock().now = now;
        for table in engine.tables() {
            for key in self.list(table, "", None, PAGE_ROWS_MAX)? {
                if self.get(table, &key)?.and_then(|row| row.deadline).is_some_and(|at| at <= now) {
                    engine.handle_deadline(self, table, &key).await?;
                }
            }
        }
        Ok(())
    }

    /// Runs `request` until it calls [`Host::wait`], then `meanwhile`, and then the rest of `request`. Fails if the
    /// request does not wait. This host allows no other waits.
    pub async fn during_wait(
        &self,
        request: impl Future<Output = Result<Response, EngineError>>,
        meanwhile: impl Future<Output = ()>,
    ) -> Result<Response, EngineError> {
        let mut request = Box::pin(request);
        self.state.lock().wait = Wait::Allowed;
        let early = poll_fn(|context| match request.as_mut().poll(context) {
            Poll::Pending if self.state.lock().wait == Wait::Begun => Poll::Ready(None),
            other => other.map(Some),
        })
        .await;
        self.state.lock().wait = Wait::Refused;
        if let Some(result) = early {
            return Err(EngineError::Internal(format!("the request did not wait: {:?}", result.map(drop))));
        }
        meanwhile.await;
        request.await
    }

    /// Sets the clock back, as when a wrong one is corrected.
    pub fn set_back(&self, span: Seconds) {
        let mut state = self.state.lock();
        state.now = state.now.minus_ms(span.get().saturating_mul(1_000));
    }

    /// Gives the caller a value for a placeholder such as `identity.entity.name`.
    pub fn set_identity(&self, placeholder: &str, value: &str) {
        self.state.lock().identity.insert(placeholder.to_owned(), value.to_owned());
    }

    /// Gives the caller an entity, which is the only one that exists.
    pub fn set_entity(&self, entity: Option<ResolvedEntity>) {
        self.state.lock().entity = entity;
    }

    #[must_use]
    pub fn backup(&self) -> Backup {
        Backup(self.state.lock().rows.clone())
    }

    /// Restores a backup of this or another host, which takes a millisecond, and tells the engine.
    pub async fn restore(&self, engine: &dyn Engine, backup: &Backup) -> Result<(), EngineError> {
        let is_kept = |id: u8| {
            engine.tables().iter().any(|table| table.id == id && table.on_restore == OnRestore::Keep)
        };
        {
            let mut state = self.state.lock();
            state.now = state.now.plus_ms(1);
            state.restored_at = Some(state.now);
            state.revision += 1;
            let revision = Revision(state.revision);
            state.rows.retain(|(id, _), _| is_kept(*id));
            for (key, row) in &backup.0 {
                state.rows.entry(key.clone()).or_insert_with(|| Row { revision, ..row.clone() });
            }
        }
        match engine.authority() {
            Some(authority) => authority.handle_restore(self).await,
            None => Ok(()),
        }
    }

    /// Makes the host refuse connections to outside systems, as a copy of a vault does.
    pub fn set_paused(&self, is_paused: bool) {
        self.state.lock().is_paused = is_paused;
    }

    /// Returns the leases that have begun and are not revoked, oldest first.
    #[must_use]
    pub fn leases(&self) -> Vec<Lease> {
        self.state.lock().leases.clone()
    }

    pub async fn revoke(&self, engine: &dyn Engine, lease: &Lease) -> Result<(), EngineError> {
        engine.revoke(self, lease).await?;
        self.state.lock().leases.retain(|other| other.id != lease.id);
        Ok(())
    }
}

/// Fails if a handler has read a field that its route does not declare.
pub fn check_declared(route: &Route, fields: &Fields<'_>) -> Result<(), EngineError> {
    let read = fields.undeclared(route.fields);
    if read.is_empty() {
        return Ok(());
    }
    Err(EngineError::Internal(format!("{} reads the undeclared fields {read:?}", route.action)))
}

impl Host for MemoryHost {
    fn mount(&self) -> &MountInfo {
        &self.mount
    }

    fn mounts(&self) -> Result<&dyn Mounts, EngineError> {
        Ok(self)
    }

    fn mount_limits(&self) -> Result<LeaseLimits, EngineError> {
        Ok(LeaseLimits { ttl: DEFAULT_TTL, max_ttl: Seconds::new(u32::MAX.into()) })
    }

    fn identity_value(&self, placeholder: &Placeholder) -> Result<Option<String>, EngineError> {
        let state = self.state.lock();
        let given = state.identity.get(&placeholder.to_string()).cloned();
        Ok(given.or_else(|| placeholder.value(state.entity.as_ref()?, None)))
    }

    fn caller_identity(&self) -> Result<Option<ResolvedEntity>, EngineError> {
        match self.state.lock().entity.clone() {
            Some(caller) if caller.entity.is_disabled => Err(EngineError::Denied),
            caller => Ok(caller),
        }
    }

    fn is_entity_enabled(&self, id: IdentityId) -> Result<bool, EngineError> {
        let state = self.state.lock();
        Ok(state.entity.as_ref().is_some_and(|known| known.entity.id == id && !known.entity.is_disabled))
    }

    fn restored_at(&self) -> Result<Option<Timestamp>, EngineError> {
        Ok(self.state.lock().restored_at)
    }

    fn now(&self) -> Timestamp {
        self.state.lock().now
    }

    fn entropy(&self) -> &dyn Entropy {
        &*self.entropy
    }

    fn get(&self, table: &Table, key: &str) -> Result<Option<Row>, EngineError> {
        let state = self.state.lock();
        Ok(state.rows.get(&(table.id, key.to_owned())).cloned())
    }

    fn list(
        &self,
        table: &Table,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<String>, EngineError> {
        let state = self.state.lock();
        let keys = state.rows.keys().filter(|(id, _)| *id == table.id).map(|(_, key)| key);
        let keys = keys.filter(|key| key.starts_with(prefix) && Some(key.as_str()) > after);
        Ok(keys.take(limit.min(PAGE_ROWS_MAX)).cloned().collect())
    }

    fn commit(&self, transaction: Transaction) -> BoxFuture<'_, Result<Revision, EngineError>> {
        Box::pin(async move {
            transaction.check_limits()?;
            let mut state = self.state.lock();
            let is_changed = transaction.steps.iter().any(|step| {
                state.rows.get(&(step.table.id, step.key.clone())).map(|row| row.revision) != step.expected
            });
            if is_changed || state.leases.iter().any(|lease| transaction.unleased.contains(&lease.resource)) {
                return Err(EngineError::Conflict);
            }
            state.revision += 1;
            let revision = Revision(state.revision);
            for step in transaction.steps {
                let key = (step.table.id, step.key);
                match step.change {
                    Change::None => None,
                    Change::Put { value, deadline } => {
                        state.rows.insert(key, Row { revision, value, deadline })
                    }
                    Change::Delete => state.rows.remove(&key),
                };
            }
            Ok(revision)
        })
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async { Ok(()) })
    }

    fn wait(&self) -> BoxFuture<'_, Result<bool, EngineError>> {
        Box::pin(async move {
            if self.state.lock().wait != Wait::Allowed {
                return Ok(false);
            }
            self.state.lock().wait = Wait::Begun;
            // No waker is needed, because `during_wait` polls the request again.
            poll_fn(|_| if self.state.lock().wait == Wait::Begun { Poll::Pending } else { Poll::Ready(()) })
                .await;
            Ok(true)
        })
    }

    fn begin_lease(
        &self,
        lease: NewLease,
        transaction: Transaction,
    ) -> BoxFuture<'_, Result<Lease, EngineError>> {
        Box::pin(async move {
            let Revision(number) = self.commit(transaction).await?;
            let expires_at =
                self.now().plus(if lease.ttl == Seconds::ZERO { DEFAULT_TTL } else { lease.ttl });
            let lease = Lease {
                id: format!("test/{number}"),
                resource: lease.resource,
                expires_at,
                has_run_out: false,
                data: lease.data,
            };
            self.state.lock().leases.push(lease.clone());
            Ok(lease)
        })
    }

    fn discard_lease(&self, is_revoked: bool) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            self.state.lock().leases.pop_if(|_| is_revoked);
            Ok(())
        })
    }

    fn is_leased(&self, resource: &str) -> Result<bool, EngineError> {
        Ok(self.state.lock().leases.iter().any(|lease| lease.resource == resource))
    }

    fn check_outside(&self) -> Result<(), EngineError> {
        if self.state.lock().is_paused {
            Err(EngineError::invalid("changes to outside systems are paused"))
        } else {
            Ok(())
        }
    }

    fn run_blocking(&self, job: Box<dyn FnOnce() + Send>) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            job();
            Ok(())
        })
    }
}

impl Mounts for MemoryHost {
    fn with_row(&self, table: &Table, key: &str) -> Result<Vec<FoundRow>, EngineError> {
        let mounts = self.mounts.lock();
        let found = mounts.iter().filter_map(|(mount, state)| {
            let revision = state.lock().rows.get(&(table.id, key.to_owned()))?.revision;
            Some(FoundRow { mount: *mount, is_mount_enabled: true, revision })
        });
        Ok(found.collect())
    }

    fn disabled_with(&self, _: &Table, _: &str) -> Result<Vec<[u8; 16]>, EngineError> {
        Ok(Vec::new())
    }

    fn has_row(&self, mount: &[u8; 16], table: &Table, key: &str) -> Result<bool, EngineError> {
        Ok(self.with_row(table, key)?.iter().any(|found| found.mount == *mount))
    }

    fn next_key(&self, mount: &[u8; 16], table: &Table, after: &str) -> Result<Option<String>, EngineError> {
        let state = self.mounts.lock().get(mount).cloned().ok_or(EngineError::NotFound)?;
        let state = state.lock();
        Ok(state
            .rows
            .keys()
            .find(|(id, key)| *id == table.id && key.as_str() > after)
            .map(|(_, key)| key.clone()))
    }

    fn last_restore(&self) -> Result<Option<Timestamp>, EngineError> {
        self.restored_at()
    }

    fn open<'a>(&'a self, mount: &'a [u8; 16]) -> BoxFuture<'a, Result<Box<dyn Host + 'a>, EngineError>> {
        Box::pin(async move {
            let host = MemoryHost {
                mount: MountInfo { id: *mount, path: self.mount.path.clone() },
                entropy: Arc::clone(&self.entropy),
                state: self.mounts.lock().get(mount).cloned().ok_or(EngineError::NotFound)?,
                mounts: Arc::clone(&self.mounts),
            };
            Ok(Box::new(host) as Box<dyn Host + 'a>)
        })
    }
}
