//! Implements the services that an engine uses, for one mount during one request or background task.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_audit::{AccessEffect, AuditContext, CertificateRecord};
use hyperion_vault_core::identity::{IdentityId, ResolvedEntity};
use hyperion_vault_core::mount::{FixedMount, MountPath};
use hyperion_vault_core::policy::{Capability, CapabilitySet, Denied, PasswordPolicy};
use hyperion_vault_core::policy::{Placeholder, Principal};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::state::command::{RowCharge, RowPurpose};
use hyperion_vault_core::state::owners;
use hyperion_vault_core::state::table::restore;
use hyperion_vault_core::target::DatabaseAccount;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{
    AccountUse, CallOutcome, Change, Effect, Engine, EngineError, Host, Lease, LeaseLimits, MountInfo,
    Mounts, NewLease, Revision, Row, SignedCertificate, Table, Transaction,
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::dispatch::Authorized;
use super::leases::BegunLease;
use super::mounts::{EngineMounts, HostAudit};
use super::published::sources;
use super::store::{CommitError, LeaseStep, MountRows};
use super::{EngineMount, Engines, NO_SUCH_MOUNT};
use crate::engines::password_policies;
use crate::error::AppError;
use crate::ports::View;
use crate::progress;
use crate::state::pause::Pause;
use crate::state::replica::request::{self, Basis};

const UNCONFIRMED_REJECTION: &str = "the request failed on this node's state, which may be stale because no leader \
    is reachable; retry later or at another node";
/// Limits all waits of one request. It exceeds the 15 s for which an unanswered statement can still reach a database,
/// and leaves time for the request's own work within the 60 s timeout of Vault's client.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// Waits poll, because the passing of cluster time can also end them.
const WAIT_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct MountHost<'a> {
    pub engines: &'a Engines,
    pub engine: &'a dyn Engine,
    pub rows: MountRows,
    /// `None` unless the engine is handling one of its routes.
    pub request: Option<&'a Authorized<'a>>,
    pub audit: tokio::sync::Mutex<HostAudit<'a>>,
    mounts: EngineMounts<'a>,
    info: MountInfo,
    state: Mutex<State>,
}

struct State {
    view: View,
    has_caught_up: bool,
    first_wait_at: Option<Instant>,
    /// Whether a transaction has taken effect, or still may.
    has_committed: bool,
    /// Whether the request has committed a transaction on the row of an upsert, which settles its authorization.
    has_upserted: bool,
    is_unfinished: bool,
    lease: Option<BegunLease>,
    /// The latest error of the host, and the less specific form in which the engine received it.
    failure: Option<(EngineError, AppError)>,
}

impl<'a> MountHost<'a> {
    pub(super) async fn open(
        engines: &'a Engines,
        mount: &EngineMount,
        request: Option<&'a Authorized<'a>>,
        audit: &'a mut AuditContext,
    ) -> Result<MountHost<'a>, AppError> {
        MountHost::with_audit(engines, mount, request, HostAudit::Shared(audit)).await
    }

    pub(super) async fn with_audit(
        engines: &'a Engines,
        mount: &EngineMount,
        request: Option<&'a Authorized<'a>>,
        audit: HostAudit<'a>,
    ) -> Result<MountHost<'a>, AppError> {
        let engine = engines.of_kind(mount.kind).ok_or(NO_SUCH_MOUNT)?;
        let mut rows = engines.store.open(&mount.id).await?;
        if request.is_some_and(|request| request.route.effect == Effect::Compute) {
            rows = rows.sharing_reads();
        }
        let state = State {
            view: engines.replica.view(),
            has_caught_up: false,
            first_wait_at: None,
            has_committed: false,
            has_upserted: false,
            is_unfinished: false,
            lease: None,
            failure: None,
        };
        let info = MountInfo { id: mount.id, path: mount.path.clone() };
        let mounts = EngineMounts { engines, kind: mount.kind };
        Ok(MountHost {
            engines,
            engine,
            rows,
            request,
            audit: audit.into(),
            mounts,
            info,
            state: Mutex::new(state),
        })
    }

    pub(super) fn view(&self) -> View {
        Arc::clone(&self.state.lock().view)
    }

    /// Moves the snapshot to the latest applied state.
    pub(super) fn advance(&self) {
        self.state.lock().view = self.engines.replica.view();
    }

    pub(super) fn has_committed(&self) -> bool {
        self.state.lock().has_committed
    }

    /// Whether the engine has returned [`EngineError::Unfinished`].
    pub(super) fn is_unfinished(&self) -> bool {
        self.state.lock().is_unfinished
    }

    pub(super) fn take_begun_lease(&self) -> Option<BegunLease> {
        self.state.lock().lease.take()
    }

    /// Fails if the mount was moved or disabled, because the request was authorized for its path.
    pub(super) fn check_mount(&self) -> Result<(), AppError> {
        let record = self.engines.secret_mounts.record(&self.info.id)?;
        let is_in_place =
            record.is_some_and(|record| record.is_enabled() && record.path.as_str() == self.info.path);
        if is_in_place || self.info.id == FixedMount::NO_ID { Ok(()) } else { Err(NO_SUCH_MOUNT) }
    }

    /// Decides between `create` and `update` from the snapshot.
    pub(super) fn check_upsert(&self) -> Result<(), AppError> {
        const BOTH: CapabilitySet = CapabilitySet::of(&[Capability::Create, Capability::Update]);
        let Some(request) = self.request.filter(|_| !self.state.lock().has_upserted) else { return Ok(()) };
        let Some((table, key, permit)) = request.upserted_row() else { return Ok(()) };
        if permit.caller().acl.permits(&permit.target().0, BOTH) {
            return Ok(());
        }
        let exists = self.rows.get(&self.view(), table, key)?.is_some();
        Ok(permit.check_write(exists)?)
    }

    /// Checks a transaction against the request's authorization. Returns whether it covers the row of an upsert.
    fn check_transaction(&self, transaction: &Transaction) -> Result<bool, AppError> {
        let Some(request) = self.request else { return Ok(false) };
        let row = request.upserted_row().filter(|_| !self.state.lock().has_upserted);
        let Some((table, key, permit)) = row else { return Ok(false) };
        let step = transaction.steps.iter().find(|step| step.table.id == table.id && step.key == key);
        step.map_or(Ok(()), |step| permit.check_write(step.expected.is_some()))?;
        Ok(step.is_some())
    }

    /// Returns the route's claim on a nearly full disk.
    fn purpose(&self) -> Option<RowPurpose> {
        let is_authority = self.engine.authority().is_some();
        let purpose = match self.request {
            Some(request) if request.route.only_removes && is_authority => RowPurpose::Revocation,
            Some(request) if request.route.only_removes => RowPurpose::Removal,
            Some(request) if request.route.is_upkeep => RowPurpose::Upkeep,
            // Offboarding and the publication of revocations run outside requests.
            None if is_authority => RowPurpose::Revocation,
            _ => return None,
        };
        Some(purpose)
    }

    /// Returns whose quota counts the request's new leases and certificates. No quota may block a revocation, and ACME,
    /// whose clients have no tokens, has its own.
    pub(super) fn charge(&self) -> Result<Option<RowCharge>, AppError> {
        let view = self.view();
        let may_add = self.request.is_some_and(|request| !request.route.only_removes);
        let Some(caller) = self.caller().filter(|_| may_add) else { return Ok(None) };
        let token = &caller.fingerprint;
        let owner = request::owner_from(|| {
            self.engines.owners.record(*token.as_bytes(), &view, |rows| owners::for_fingerprint(rows, token))
        })?;
        Ok(Some(RowCharge { owner, certificates: self.certificate_table() }))
    }

    /// A transaction that also writes to other tables changes the authority itself. No quota may keep an admin from
    /// that, because a leaked CA is replaced before it is revoked.
    fn counts_as_certificates(&self, transaction: &Transaction) -> bool {
        let table = self.certificate_table();
        let writes = || transaction.steps.iter().filter(|step| !matches!(step.change, Change::None));
        let count = writes().filter(|step| Some(step.table.id) == table).count();
        let is_admin = self.caller().is_some_and(|caller| caller.acl.is_admin());
        count > 0 && (count == writes().count() || !is_admin)
    }

    fn certificate_table(&self) -> Option<u8> {
        Some(self.engine.authority()?.certificates().table.id)
    }

    /// Commits an engine's transaction together with changes to leases, and advances the snapshot.
    pub(super) async fn commit_with(
        &self,
        transaction: Transaction,
        leases: Vec<LeaseStep>,
    ) -> Result<Revision, CommitError> {
        self.commit_charged(transaction, leases, None).await
    }

    /// Like [`MountHost::commit_with`], and counts new leases and certificates towards a quota.
    pub(super) async fn commit_charged(
        &self,
        transaction: Transaction,
        leases: Vec<LeaseStep>,
        charge: Option<RowCharge>,
    ) -> Result<Revision, CommitError> {
        let is_upsert = self.check_transaction(&transaction)?;
        let mut rows = self.rows.clone().for_purpose(self.purpose()).charging(charge);
        // Later transactions record what the first one started, even if the mount has moved since.
        if self.request.is_some() && !self.has_committed() {
            rows = rows.at_path(match FixedMount::containing(&self.info.path) {
                Some(fixed) => fixed.mount_path(),
                None => MountPath::parse(&self.info.path).map_err(AppError::internal)?,
            });
        }
        let mut audit = self.audit.lock().await;
        if matches!(*audit, HostAudit::ReadOnly(_)) {
            return Err(AppError::internal("an engine tried to change another mount").into());
        }
        audit.continue_change();
        let result = self.engines.store.commit(&rows, transaction, leases, &mut audit).await;
        self.advance();
        let mut state = self.state.lock();
        state.has_committed |= matches!(result, Ok(_) | Err(CommitError::Failed(_)));
        state.has_upserted |= is_upsert && result.is_ok();
        result
    }

    /// Writes the audit record before the engine changes an external system.
    pub(super) async fn record_before_change(&self) -> Result<(), AppError> {
        let mut audit = self.audit.lock().await;
        audit.continue_change();
        Ok(audit.record_before_change().await?)
    }

    /// Converts an error for the engine, and keeps the original in case the engine returns it.
    pub(super) fn engine_error(&self, error: AppError) -> EngineError {
        let converted = match &error {
            AppError::Invalid(message) | AppError::Conflict(message) => EngineError::Invalid(message.clone()),
            AppError::Rejected(code, message) => EngineError::Rejected(*code, message.clone()),
            AppError::Denied { .. } => EngineError::Denied,
            AppError::Internal { detail } => EngineError::Internal(detail.clone()),
            other => EngineError::Unavailable(other.to_string()),
        };
        self.state.lock().failure = Some((converted.clone(), error));
        converted
    }

    pub(super) fn commit_error(&self, error: CommitError) -> EngineError {
        match error {
            CommitError::Conflict => EngineError::Conflict,
            other => self.engine_error(other.into()),
        }
    }

    pub(super) fn app_error(&self, error: EngineError) -> AppError {
        if let Some((_, original)) =
            self.state.lock().failure.as_ref().filter(|(converted, _)| *converted == error)
        {
            return original.clone();
        }
        match error {
            EngineError::Invalid(message) => AppError::Invalid(message),
            EngineError::Rejected(code, message) => AppError::Rejected(code, message),
            EngineError::NotFound => AppError::NotFound("not found"),
            EngineError::Denied => Denied::OTHER.into(),
            EngineError::Conflict => CommitError::Conflict.into(),
            EngineError::External(message) => AppError::External(message),
            EngineError::Unfinished(message) => {
                self.state.lock().is_unfinished = true;
                AppError::External(message)
            }
            EngineError::Unavailable(message) => AppError::unavailable(message.clone(), message),
            EngineError::Internal(detail) => AppError::Internal { detail },
        }
    }

    async fn wait_for_leader_state(&self) -> Result<(), AppError> {
        let may_be_stale = matches!(request::basis(), None | Some(Basis::Local));
        if may_be_stale && !self.state.lock().has_caught_up {
            let has_leader = self.engines.replica.catch_up().await?;
            // The handler is about to reject the request, and a client would take that as final.
            if !has_leader && self.request.is_some_and(|request| request.route.effect == Effect::Compute) {
                return Err(AppError::unavailable(UNCONFIRMED_REJECTION, "no leader"));
            }
            self.state.lock().has_caught_up = true;
        }
        self.advance();
        if self.request.is_some() && !self.has_committed() {
            self.check_mount()?;
        }
        self.check_upsert()
    }
}

impl Host for MountHost<'_> {
    fn mount(&self) -> &MountInfo {
        &self.info
    }

    fn mounts(&self) -> Result<&dyn Mounts, EngineError> {
        Ok(&self.mounts)
    }

    fn mount_limits(&self) -> Result<LeaseLimits, EngineError> {
        let unset = LeaseLimits { ttl: Seconds::ZERO, max_ttl: Seconds::ZERO };
        self.effective_limits(unset).map_err(|error| self.engine_error(error))
    }

    fn caller(&self) -> Option<&Principal> {
        Some(self.request?.permit.as_ref()?.caller())
    }

    fn identity_value(&self, placeholder: &Placeholder) -> Result<Option<String>, EngineError> {
        self.caller_value(placeholder).map_err(|error| self.engine_error(error))
    }

    fn caller_identity(&self) -> Result<Option<ResolvedEntity>, EngineError> {
        self.caller_entity().map_err(|error| self.engine_error(error))
    }

    fn is_entity_enabled(&self, id: IdentityId) -> Result<bool, EngineError> {
        self.enabled_entity(id).map(|found| found.is_some()).map_err(|error| self.engine_error(error))
    }

    fn confirm_caller(&self) -> Result<(), EngineError> {
        self.caller_entity().map(drop).map_err(|error| self.engine_error(error))
    }

    fn restored_at(&self) -> Result<Option<Timestamp>, EngineError> {
        let state = restore::get(&*self.view()).map_err(|fault| self.engine_error(fault.into()))?;
        Ok(state.last.map(|last| last.at))
    }

    fn audit_name<'a>(&'a self, name: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.audit.lock().await.set_name(name);
        })
    }

    fn audit_certificate(&self, certificate: SignedCertificate) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let SignedCertificate { serial, names, expires_at, no_store } = certificate;
            self.audit.lock().await.set_certificate(CertificateRecord {
                serial,
                names,
                expires_at,
                no_store,
            });
        })
    }

    fn audit_expiry(&self, end: Timestamp) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.audit.lock().await.set_effect(AccessEffect::ValidUntil(end));
        })
    }

    fn valid_until(&self, end: Timestamp) {
        sources::note_expiry(end);
    }

    fn now(&self) -> Timestamp {
        // Authentication and every commit read the same row, and report it if it is damaged.
        self.engines.now().unwrap_or_default()
    }

    fn present_time(&self) -> Timestamp {
        self.engines.replica.present_time()
    }

    fn settled_time(&self) -> Timestamp {
        // If the row is damaged, nothing counts as expired. Its worker reports it.
        self.engines.replica.settled_time().unwrap_or_default()
    }

    fn entropy(&self) -> &dyn Entropy {
        &*self.engines.entropy
    }

    fn password_policy(&self, name: &str) -> Result<Option<PasswordPolicy>, EngineError> {
        password_policies::find(&self.engines.cluster_settings, name)
            .map_err(|error| self.engine_error(error))
    }

    fn get(&self, table: &Table, key: &str) -> Result<Option<Row>, EngineError> {
        let sharing = self.engine.shares_reads(table).then(|| self.rows.clone().sharing_reads());
        let rows = sharing.as_ref().unwrap_or(&self.rows);
        rows.get(&self.view(), table, key).map_err(|error| self.engine_error(error))
    }

    fn list(
        &self,
        table: &Table,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<String>, EngineError> {
        let keys = self.rows.list(&self.view(), table, prefix, after, limit);
        keys.map_err(|error| self.engine_error(error))
    }

    fn commit(&self, transaction: Transaction) -> BoxFuture<'_, Result<Revision, EngineError>> {
        Box::pin(async move {
            let charge = match self.counts_as_certificates(&transaction) {
                true => self.charge().map_err(|error| self.engine_error(error))?,
                false => None,
            };
            self.commit_charged(transaction, Vec::new(), charge)
                .await
                .map_err(|error| self.commit_error(error))
        })
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move { self.wait_for_leader_state().await.map_err(|error| self.engine_error(error)) })
    }

    fn wait(&self) -> BoxFuture<'_, Result<bool, EngineError>> {
        Box::pin(async move {
            let waited = self.state.lock().first_wait_at.get_or_insert_with(Instant::now).elapsed();
            if self.request.is_none()
                || waited >= WAIT_MAX
                || self.engines.is_stopping.load(Ordering::Relaxed)
            {
                return Ok(false);
            }
            progress::report("waiting for a running rotation", waited.as_secs(), None);
            let before = self.view();
            sleep(WAIT_INTERVAL).await;
            self.catch_up().await?;
            self.check_caller_since(&before).map_err(|error| self.engine_error(error))?;
            Ok(true)
        })
    }

    fn begin_lease(
        &self,
        lease: NewLease,
        transaction: Transaction,
    ) -> BoxFuture<'_, Result<Lease, EngineError>> {
        Box::pin(async move {
            if self.state.lock().lease.is_some() {
                return Err(EngineError::Internal("a request can begin only one lease".to_owned()));
            }
            let begun = self.commit_pending_lease(lease, transaction).await?;
            let lease = begun.lease();
            self.state.lock().lease = Some(begun);
            Ok(lease)
        })
    }

    fn discard_lease(&self, is_revoked: bool) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            let Some(begun) = self.take_begun_lease().filter(|_| is_revoked) else { return Ok(()) };
            match self.commit_with(Transaction::default(), vec![begun.removal()]).await {
                // After a conflict, the worker is revoking the lease.
                Ok(_) | Err(CommitError::Conflict) => Ok(()),
                Err(error) => Err(self.commit_error(error)),
            }
        })
    }

    fn other_account_uses<'a>(
        &'a self,
        account: &'a DatabaseAccount,
    ) -> BoxFuture<'a, Result<Vec<AccountUse>, EngineError>> {
        Box::pin(async move { self.uses_elsewhere(account).await.map_err(|error| self.engine_error(error)) })
    }

    fn is_leased(&self, resource: &str) -> Result<bool, EngineError> {
        self.rows.is_leased(&self.view(), resource).map_err(|error| self.engine_error(error))
    }

    fn check_outside(&self) -> Result<(), EngineError> {
        Pause::check(&*self.engines.replica.view(), self.engines.changes_outside)
            .map_err(|error| self.engine_error(error))
    }

    fn record_call(&self, connection: &str, role: Option<&str>, outcome: CallOutcome) {
        let Some(service) = self.engine.outside_service() else { return };
        let row = |table: &Table, key: &str| (self.info.id, table.id, key.to_owned());
        let role = role.map(|role| row(service.roles(), role));
        self.engines.calls.record(
            &row(service.connections(), connection),
            role.as_ref(),
            outcome,
            self.present_time(),
        );
    }

    fn run_blocking(&self, job: Box<dyn FnOnce() + Send>) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(
            async move { self.engines.blocking.run(job).await.map_err(|error| self.engine_error(error)) },
        )
    }
}
