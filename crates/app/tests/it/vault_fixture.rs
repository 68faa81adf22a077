//! The secrets service on a single node with a mock KMS.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::{Consensus, View};
use hyperion_vault_app::replica::Replica;
use hyperion_vault_app::sealing::Sealing;
use hyperion_vault_app::secrets::{
    NewSecret, NewSecretValue, OpenedSecret, SecretChange, Secrets, VerifyOutcome,
};
use hyperion_vault_audit::{AuditConfig, AuditContext, AuditLog};
use hyperion_vault_core::name::{SecretName, TokenName};
use hyperion_vault_core::policy::{
    Action, Principal, Role, permit_scheduled_rotation, permit_tokenless_read,
};
use hyperion_vault_core::secret::{SealedVersion, SecretKind, VersionNumber};
use hyperion_vault_core::state::table::{secrets, versions};
use hyperion_vault_core::state::{Command, Outcome};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_crypto::{DataKey, EncryptionContext, Plaintext, SecretPayload};
use hyperion_vault_fixtures::clock::MockClock;
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_kms::{
    CurrentKey, GeneratedDataKey, KeyProvider, KmsError, LocalProvider, WrappedDataKey,
};
use tempfile::TempDir;

use crate::audit_fixture::{log_path, open};
use crate::consensus_fixture::Member;

/// A real-time upper bound that tests should never reach.
const HOLD_MAX: Duration = Duration::from_secs(10);

/// Stops tokio's paused clock from auto-advancing during an audit write, which completes on another thread.
#[derive(Default)]
struct ClockHold(Mutex<Vec<mpsc::Sender<()>>>);

impl ClockHold {
    /// Holds the clock until [`ClockHold::release`] is called.
    fn take(&self) {
        let (release, released) = mpsc::channel::<()>();
        // Paused time does not advance while a blocking task runs.
        tokio::task::spawn_blocking(move || released.recv_timeout(HOLD_MAX));
        self.0.lock().unwrap().push(release);
    }

    fn release(&self) {
        self.0.lock().unwrap().clear();
    }
}

/// A key provider with configurable latency and failures.
pub(crate) struct MockKms {
    provider: LocalProvider,
    unwrap_latency: Mutex<Box<dyn Fn(usize) -> Duration + Send>>,
    generate_latency_ms: AtomicU64,
    unwraps: AtomicUsize,
    in_flight: AtomicUsize,
    pub(crate) in_flight_max: AtomicUsize,
    failure: Mutex<Option<KmsError>>,
    until_proposed: Arc<ClockHold>,
}

impl MockKms {
    fn new(until_proposed: Arc<ClockHold>) -> MockKms {
        MockKms {
            until_proposed,
            provider: LocalProvider::ephemeral(Arc::new(TestEntropy)),
            unwrap_latency: Mutex::new(Box::new(|_| Duration::ZERO)),
            generate_latency_ms: AtomicU64::new(0),
            unwraps: AtomicUsize::new(0),
            in_flight: AtomicUsize::new(0),
            in_flight_max: AtomicUsize::new(0),
            failure: Mutex::default(),
        }
    }

    /// Sets the unwrap latency as a function of the call number.
    pub(crate) fn unwrap_latency(&self, latency: impl Fn(usize) -> Duration + Send + 'static) {
        *self.unwrap_latency.lock().unwrap() = Box::new(latency);
    }

    pub(crate) fn generate_latency(&self, time: Duration) {
        self.generate_latency_ms.store(u64::try_from(time.as_millis()).unwrap(), Ordering::Relaxed);
    }

    pub(crate) fn fail_with(&self, error: KmsError) {
        *self.failure.lock().unwrap() = Some(error);
    }

    fn check_fault(&self) -> Result<(), KmsError> {
        self.failure.lock().unwrap().clone().map_or(Ok(()), Err)
    }
}

#[async_trait]
impl KeyProvider for MockKms {
    async fn generate_data_key(&self, context: &EncryptionContext) -> Result<GeneratedDataKey, KmsError> {
        tokio::time::sleep(Duration::from_millis(self.generate_latency_ms.load(Ordering::Relaxed))).await;
        self.check_fault()?;
        self.until_proposed.take();
        self.provider.generate_data_key(context).await
    }

    async fn unwrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        let number = self.unwraps.fetch_add(1, Ordering::Relaxed);
        let in_flight = self.in_flight.fetch_add(1, Ordering::Relaxed) + 1;
        self.in_flight_max.fetch_max(in_flight, Ordering::Relaxed);
        let latency = (*self.unwrap_latency.lock().unwrap())(number);
        tokio::time::sleep(latency).await;
        self.in_flight.fetch_sub(1, Ordering::Relaxed);
        self.check_fault()?;
        self.provider.unwrap_data_key(wrapped, context).await
    }

    async fn rewrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<WrappedDataKey, KmsError> {
        self.provider.rewrap_data_key(wrapped, context).await
    }

    async fn current_key(&self) -> Result<CurrentKey, KmsError> {
        self.provider.current_key().await
    }

    async fn health(&self) -> Result<(), KmsError> {
        self.check_fault()
    }
}

pub(crate) struct Vault {
    pub(crate) keys: Arc<MockKms>,
    pub(crate) cluster: Arc<Member>,
    secrets: Secrets,
    audit: Arc<AuditLog>,
    _dir: TempDir,
}

impl Vault {
    pub(crate) fn new() -> Vault {
        let dir = TempDir::new().unwrap();
        let (cluster, until_proposed) = (Arc::new(Member::default()), Arc::<ClockHold>::default());
        let keys = Arc::new(MockKms::new(Arc::clone(&until_proposed)));
        cluster.before_change(move || until_proposed.release());
        let replica = Arc::new(Replica::new(cluster.clone(), MockClock::new()));
        let sealing = Arc::new(Sealing::new(Arc::clone(&keys) as Arc<_>, Arc::new(TestEntropy)));
        Vault {
            keys,
            cluster,
            secrets: Secrets::new(replica, sealing, true),
            audit: Arc::new(open(&AuditConfig::at(log_path(dir.path())))),
            _dir: dir,
        }
    }

    /// Creates a vault in which each secret's value equals its name.
    pub(crate) async fn with(names: &[String]) -> Vault {
        let vault = Vault::new();
        for name in names {
            vault.create(name, opaque(name)).await.unwrap();
        }
        vault
    }

    /// Proposes a command directly.
    pub(crate) async fn apply(&self, command: Command) -> Outcome {
        self.cluster.propose(command).await.unwrap()
    }

    /// Loses quorum after the given number of proposals. `None` restores quorum.
    pub(crate) fn lose_quorum_after(&self, changes: Option<usize>) {
        self.cluster.lose_quorum_after(changes);
    }

    pub(crate) fn lose_leadership(&self) {
        self.cluster.set_follower(true);
    }

    /// Runs a scheduled rotation, as the leader's worker does.
    pub(crate) async fn rotate_due(&self, secret: &str) -> Result<(), AppError> {
        let found = secrets::get(&*self.cluster.view(), &name(secret)).unwrap().unwrap();
        let permit = permit_scheduled_rotation(&name(secret));
        let result =
            self.secrets.rotate_due(permit, found.due_at().unwrap(), &mut self.audit_context()).await;
        // The clock is still held if nothing was proposed.
        self.keys.until_proposed.release();
        result
    }

    pub(crate) fn secrets(&self) -> &Secrets {
        &self.secrets
    }

    pub(crate) fn audit(&self) -> Arc<AuditLog> {
        Arc::clone(&self.audit)
    }

    pub(crate) fn view(&self) -> View {
        self.cluster.view()
    }

    /// Returns the stored, encrypted version.
    pub(crate) fn sealed(&self, secret: &str, version: u64) -> SealedVersion {
        let stored = versions::get(&*self.cluster.view(), &name(secret), VersionNumber::new(version));
        stored.unwrap().unwrap().sealed
    }

    fn audit_context(&self) -> AuditContext {
        AuditContext::for_request(Arc::clone(&self.audit), "request".to_owned(), IpAddr::from([127, 0, 0, 1]))
    }

    pub(crate) async fn create(
        &self,
        secret: &str,
        payload: NewSecretValue,
    ) -> Result<OpenedSecret, AppError> {
        let (minute, hour) = (Seconds::new(60), Seconds::new(3_600));
        let new = NewSecret::parse(SecretKind::Automatic, Some(payload), None, Some(minute), Some(hour));
        let permit = admin().authorize(Action::Create, &name(secret)).unwrap();
        self.secrets.create(permit, new.unwrap(), &mut self.audit_context()).await
    }

    pub(crate) async fn update(&self, secret: &str, payload: NewSecretValue) -> Result<(), AppError> {
        let change = SecretChange::parse(Some(payload), None, None, None, None).unwrap();
        let permit = admin().authorize(Action::Update, &name(secret)).unwrap();
        self.secrets.update(permit, change, &mut self.audit_context()).await.map(|_| ())
    }

    /// Stores a value that the caller claims is already set in the target.
    pub(crate) async fn set_applied(&self, secret: &str, payload: NewSecretValue) -> Result<(), AppError> {
        let change = SecretChange::parse(Some(payload), None, None, None, None).unwrap();
        let permit = admin().authorize(Action::Update, &name(secret)).unwrap();
        self.secrets
            .update(permit, change.rotated_by(None, None, true), &mut self.audit_context())
            .await
            .map(|_| ())
    }

    pub(crate) async fn rotate(&self, secret: &str) -> Result<(), AppError> {
        let permit = permit_scheduled_rotation(&name(secret));
        self.secrets.rotate(permit, None, &mut self.audit_context()).await.map(|_| ())
    }

    pub(crate) async fn read(&self, secret: &str) -> OpenedSecret {
        self.secrets.read(permit_tokenless_read(&name(secret)).unwrap(), None).await.unwrap()
    }

    pub(crate) async fn read_batch(&self, names: &[String]) -> Result<Vec<Option<String>>, AppError> {
        let permits = names.iter().map(|secret| permit_tokenless_read(&name(secret)).unwrap()).collect();
        let opened = self.secrets.read_batch(permits).await?;
        Ok(opened.into_iter().map(|opened| opened.map(value)).collect())
    }

    pub(crate) async fn verify(&self, secret: &str, value: &str) -> Result<VerifyOutcome, AppError> {
        let permit = permit_tokenless_read(&name(secret)).unwrap();
        self.secrets.verify(permit, &Plaintext::from(value.as_bytes())).await
    }
}

fn admin() -> Principal {
    let role = Role::built_in(Timestamp::EPOCH).unwrap();
    Principal::from_role(TokenName::parse("tester").unwrap(), TokenFingerprint::of(b"tester"), &role)
}

pub(crate) fn name(text: &str) -> SecretName {
    SecretName::parse(text).unwrap()
}

pub(crate) fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("app/{number}")).collect()
}

pub(crate) fn opaque(value: &str) -> NewSecretValue {
    NewSecretValue::parse(Some(Plaintext::from(value.as_bytes())), None, None).unwrap().unwrap()
}

pub(crate) fn user_pass(username: Option<&str>, password: &str) -> NewSecretValue {
    let username = username.map(|text| Plaintext::from(text.as_bytes()));
    NewSecretValue::parse(None, username, Some(Plaintext::from(password.as_bytes()))).unwrap().unwrap()
}

fn value(opened: OpenedSecret) -> String {
    let SecretPayload::Opaque(value) = &opened.payload else { panic!("expected an opaque secret") };
    String::from_utf8(value.expose().to_vec()).unwrap()
}
