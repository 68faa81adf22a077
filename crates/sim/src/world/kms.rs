//! A KMS with one master key, whose versions it hides as AWS KMS does. Each node reaches it through its own endpoint,
//! which can be slow, down, throttling or refusing.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_core::ports::{Clock, Entropy};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::{DataKey, EncryptionContext, KEY_BYTES, MasterKey, NONCE_BYTES, unwrap, wrap};
use hyperion_vault_kms::{
    Backend, CurrentKey, GeneratedDataKey, KeyProvider, KmsError, Operation, Outage, ProviderKind,
    WrappedDataKey,
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::World;
use super::clock::WallClock;

const KEY_ID: &str = "arn:aws:kms:eu-central-1:111122223333:key/simulated";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KmsFault {
    /// Connections are refused.
    Outage,
    /// Calls get no response.
    Hang,
    /// The node's credentials are denied.
    Refusal,
    Throttling {
        percent: u64,
    },
    Latency {
        ms_max: u64,
    },
}

impl KmsFault {
    /// The faults under which a node can't use the KMS.
    pub(crate) const LOSSES: [KmsFault; 3] = [KmsFault::Outage, KmsFault::Hang, KmsFault::Refusal];
}

pub(crate) struct Kms {
    world: Arc<World>,
    clock: WallClock,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last one wraps. Retired versions are absent.
    versions: BTreeMap<u8, MasterKey>,
    rotated_at: Option<Timestamp>,
    latency_ms_max: u64,
    /// The latest fault of each node, and when it ends.
    faults: BTreeMap<u64, (KmsFault, Instant)>,
    /// Every request to unwrap, with its node.
    unwraps: Vec<(u64, EncryptionContext, Instant)>,
}

impl Kms {
    pub(crate) fn new(world: &Arc<World>) -> Arc<Kms> {
        let kms = Kms { world: Arc::clone(world), clock: WallClock::new(), state: Mutex::default() };
        kms.add_version();
        Arc::new(kms)
    }

    pub(crate) fn endpoint(self: &Arc<Self>, node_id: u64) -> Endpoint {
        Endpoint { kms: Arc::clone(self), node_id }
    }

    /// Delays each request and each response by up to this time, for the rest of the run.
    pub(crate) fn set_latency(&self, ms_max: u64) {
        self.state.lock().latency_ms_max = ms_max;
    }

    /// Replaces the node's current fault.
    pub(crate) fn inject(&self, node_id: u64, fault: KmsFault, duration: Duration) {
        self.state.lock().faults.insert(node_id, (fault, Instant::now() + duration));
    }

    pub(crate) fn heal(&self, node_id: u64) {
        self.state.lock().faults.remove(&node_id);
    }

    /// Returns when the node has asked to unwrap a key with this context, whatever the outcome.
    pub(crate) fn unwraps(&self, node_id: u64, context: &EncryptionContext) -> Vec<Instant> {
        let state = self.state.lock();
        let own = state.unwraps.iter().filter(|(node, asked, _)| *node == node_id && asked == context);
        own.map(|(_, _, at)| *at).collect()
    }

    pub(crate) fn rotate(&self) {
        self.add_version();
        self.state.lock().rotated_at = Some(self.clock.now());
        self.world.trace.event("kms: rotated", "the master key");
    }

    pub(crate) fn rotated_at(&self) -> Option<Timestamp> {
        self.state.lock().rotated_at
    }

    /// Destroys all versions but the latest. Keys under them can no longer be unwrapped.
    pub(crate) fn retire_old_versions(&self) {
        let versions = &mut self.state.lock().versions;
        *versions = versions.pop_last().into_iter().collect();
    }

    fn add_version(&self) {
        let mut material = [0; KEY_BYTES];
        self.world.random.fill(&mut material);
        let versions = &mut self.state.lock().versions;
        let number = versions.last_key_value().map_or(0, |(number, _)| number + 1);
        versions.insert(number, MasterKey::from_bytes(&material));
    }

    fn wrap(&self, key: &DataKey, context: &EncryptionContext) -> WrappedDataKey {
        let mut nonce = [0; NONCE_BYTES];
        self.world.random.fill(&mut nonce);
        let state = self.state.lock();
        let (number, master_key) = state.versions.last_key_value().unwrap();
        let bytes = [vec![*number], wrap(master_key, nonce, context, key).unwrap()].concat();
        WrappedDataKey { key_id: KEY_ID.to_owned(), bytes }
    }

    fn unwrap(&self, wrapped: &WrappedDataKey, context: &EncryptionContext) -> Result<DataKey, KmsError> {
        let (number, bytes) = wrapped.bytes.split_first().unwrap();
        let state = self.state.lock();
        let Some(master_key) = state.versions.get(number) else {
            // A node that is replaying its log may still try a key from before the rewrap.
            self.world.trace.event("kms: refused a retired version", number);
            return Err(KmsError::Misconfigured { detail: "retired".to_owned() });
        };
        unwrap(master_key, bytes, context).map_err(|error| KmsError::Tampered { detail: error.to_string() })
    }

    async fn travel(&self, extra_ms_max: u64) {
        let ms_max = self.state.lock().latency_ms_max + extra_ms_max;
        if ms_max > 0 {
            sleep(self.world.random.millis(0..ms_max + 1)).await;
        }
    }
}

/// One node's connection to the KMS.
pub(crate) struct Endpoint {
    kms: Arc<Kms>,
    node_id: u64,
}

impl Endpoint {
    /// Runs `operation` in the KMS, unless the node's fault prevents it.
    async fn call<T>(&self, operation: impl FnOnce(&Kms) -> Result<T, KmsError>) -> Result<T, KmsError> {
        let kms = &*self.kms;
        kms.travel(0).await;
        let latest = kms.state.lock().faults.get(&self.node_id).copied();
        let detail = || "simulated".to_owned();
        let mut delay_ms_max = 0;
        match latest.filter(|(_, until)| Instant::now() < *until).map(|(fault, _)| fault) {
            Some(KmsFault::Outage) => {
                return Err(KmsError::Unavailable { outage: Outage::Unreachable, detail: detail() });
            }
            Some(KmsFault::Hang) => pending().await,
            Some(KmsFault::Refusal) => return Err(KmsError::Misconfigured { detail: detail() }),
            Some(KmsFault::Throttling { percent }) if kms.world.random.percent(percent) => {
                return Err(KmsError::Unavailable { outage: Outage::Throttled, detail: detail() });
            }
            Some(KmsFault::Latency { ms_max }) => delay_ms_max = ms_max,
            Some(KmsFault::Throttling { .. }) | None => {}
        }
        let result = operation(kms);
        kms.travel(delay_ms_max).await;
        result
    }
}

impl KeyProvider for Endpoint {
    fn generate_data_key<'a>(
        &'a self,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        Box::pin(async move {
            self.call(|kms| {
                let plaintext = DataKey::init_with(|key| kms.world.random.fill(key));
                Ok(GeneratedDataKey { wrapped: kms.wrap(&plaintext, context), plaintext })
            })
            .await
        })
    }

    fn unwrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<DataKey, KmsError>> {
        Box::pin(async move {
            self.kms.state.lock().unwraps.push((self.node_id, context.clone(), Instant::now()));
            self.call(|kms| kms.unwrap(wrapped, context)).await
        })
    }

    fn rewrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(async move { self.call(|kms| Ok(kms.wrap(&kms.unwrap(wrapped, context)?, context))).await })
    }

    fn current_key(&self) -> BoxFuture<'_, Result<CurrentKey, KmsError>> {
        Box::pin(async move {
            self.call(|kms| Ok(CurrentKey { key_id: KEY_ID.to_owned(), rotated_at: Ok(kms.rotated_at()) }))
                .await
        })
    }

    fn health(&self) -> BoxFuture<'_, Result<(), KmsError>> {
        Box::pin(async move { self.call(|_| Ok(())).await })
    }

    fn key_material<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<Option<String>, KmsError>> {
        Box::pin(async move { self.unwrap_data_key(wrapped, context).await.map(|_| None) })
    }

    fn is_rotating(&self) -> BoxFuture<'_, Result<Option<bool>, KmsError>> {
        Box::pin(async { Ok(Some(false)) })
    }

    fn is_reachable(&self) -> bool {
        true
    }

    fn other_service_for(&self, _: &str) -> Option<String> {
        None
    }
}

impl Backend for Endpoint {
    fn kind(&self) -> ProviderKind {
        ProviderKind::Aws
    }

    fn wrap_data_key<'a>(
        &'a self,
        key: &'a DataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(async move { self.call(|kms| Ok(kms.wrap(key, context))).await })
    }

    fn has_spare_capacity(&self) -> bool {
        true
    }

    fn permission(&self, _: Operation) -> &'static str {
        ""
    }

    fn handles(&self, key_id: &str) -> bool {
        ProviderKind::of(key_id) == self.kind()
    }

    fn generate_data_key_under<'a>(
        &'a self,
        key_id: &'a str,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        Box::pin(async move {
            if key_id != KEY_ID {
                return Err(KmsError::Misconfigured { detail: format!("{key_id} does not exist") });
            }
            self.generate_data_key(context).await
        })
    }

    fn renew_credentials(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn cluster_id(&self) -> BoxFuture<'_, Result<Option<String>, KmsError>> {
        Box::pin(async { Ok(None) })
    }
}
