//! Makes each stored key ID stand for one master key, and each master key have one ID.
//!
//! A Transit name or an HSM label can come to stand for another key at any time. Each wrap is therefore followed by
//! unwrapping a stored key with the same key ID, and is discarded if that fails.
//!
//! A multi-Region key of AWS has an ARN in each region. Each wrap gets the ARN that the cluster already uses.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_core::state::table::{branch_keys, meta, rewrap, wraps};
use hyperion_vault_core::state::{Rows, StateFault};
use hyperion_vault_crypto::{DataKey, EncryptionContext};
use hyperion_vault_kms::{
    Backend, CurrentKey, GeneratedDataKey, KeyProvider, KmsError, LatestWrap, Operation, ProviderKind,
    WrappedDataKey, is_same_key,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::AppError;
use crate::keys::stored::{KeyOwner, RESCUE_ADVICE, StoredKey};
use crate::state::replica::Replica;

const REFUSAL: &str = "refusing to wrap with master key";
/// One damaged key must not stop all writes.
const TRIED_KEYS_MAX: usize = 3;
/// How long readiness probes share a test.
const HEALTH_TTL: Duration = Duration::from_secs(5);
/// How long the cluster ID of the KMS is reused.
const CLUSTER_ID_TTL: Duration = Duration::from_secs(60);

struct GuardedBackend {
    backend: Arc<dyn Backend>,
    /// Weak, because the node holds the providers for its peers' requests.
    replica: Weak<Replica>,
    cluster_id: Mutex<Option<(Instant, Option<String>)>>,
    health: tokio::sync::Mutex<Option<(Instant, Result<(), KmsError>)>>,
}

/// Adds the guard, except to a local key, whose ID is derived from the key itself.
#[must_use]
pub fn guarded(backend: Arc<dyn Backend>, replica: &Arc<Replica>) -> Arc<dyn Backend> {
    if backend.kind() == ProviderKind::Local {
        return backend;
    }
    let replica = Arc::downgrade(replica);
    Arc::new(GuardedBackend {
        backend,
        replica,
        cluster_id: Mutex::default(),
        health: tokio::sync::Mutex::default(),
    })
}

/// Shows the guard's reason to an admin. Other callers only learn that key management is unavailable.
pub fn explained(error: impl Into<AppError>) -> AppError {
    match error.into() {
        AppError::Misconfigured { detail } if detail.contains(REFUSAL) => AppError::Conflict(detail),
        other => other,
    }
}

impl GuardedBackend {
    /// Checks the ID under which something was just wrapped, and replaces it with the cluster's ID for the same key.
    async fn admit(&self, key_id: &mut String) -> Result<(), KmsError> {
        if self.kind().has_reusable_ids() {
            let result = self.test(key_id).await;
            self.forget_health_unless(result.is_ok());
            return result;
        }
        if let Some(known) = self.read(|rows| known_id(rows, key_id))? {
            *key_id = known;
        }
        Ok(())
    }

    /// Keeps a remembered health check from contradicting a later write. A check that is running holds the lock.
    fn forget_health_unless(&self, is_healthy: bool) {
        if let Ok(mut last) = self.health.try_lock() {
            last.take_if(|(_, result)| result.is_ok() != is_healthy);
        }
    }

    async fn test(&self, key_id: &str) -> Result<(), KmsError> {
        let refusal =
            |reason: &str| KmsError::Misconfigured { detail: format!("{REFUSAL} {key_id}: {reason}") };
        if self.is_this_vault().await? {
            return Err(refusal(
                "it is in this vault's own Transit engine, so the vault could never start again; go back to the previous \
                 provider, or set VAULT_TRANSIT_ADDR to another server",
            ));
        }
        let mut failure = None;
        for stored in self.read(|rows| references(rows, key_id))? {
            match self.backend.unwrap_data_key(&stored.wrapped, &stored.context).await {
                Ok(_) => return Ok(()),
                Err(error @ KmsError::Unavailable { .. }) => return Err(error),
                Err(KmsError::Misconfigured { detail } | KmsError::Tampered { detail }) => {
                    failure = Some(detail)
                }
            }
        }
        let Some(cause) = failure else { return Ok(()) };
        Err(refusal(&format!(
            "it does not unwrap the keys stored under its name ({cause}). It may have been recreated, differ between \
             nodes or lack a retired version. {RESCUE_ADVICE}"
        )))
    }

    async fn is_this_vault(&self) -> Result<bool, KmsError> {
        if self.kind() != ProviderKind::Transit {
            return Ok(false);
        }
        let own = self.read(meta::cluster)?.map(|cluster| hex::encode(cluster.id));
        Ok(self.cluster_id().await?.is_some_and(|reported| Some(reported.replace('-', "")) == own))
    }

    fn read<T>(&self, read: impl FnOnce(&dyn Rows) -> Result<T, StateFault>) -> Result<T, KmsError> {
        let failed = |cause: String| KmsError::Misconfigured {
            detail: format!("cannot test the master key: {cause}"),
        };
        let view = self.replica.upgrade().ok_or_else(|| failed("the node has stopped".to_owned()))?.view();
        read(&*view).map_err(|fault| failed(fault.to_string()))
    }
}

/// Returns the ID under which the cluster knows this master key, if it does.
fn known_id(rows: &dyn Rows, key_id: &str) -> Result<Option<String>, StateFault> {
    let target = rewrap::get(rows)?.map(|rewrap| rewrap.target.kms_key_id);
    let of_integrity_key = meta::integrity_key(rows)?.map(|key| key.kms_key_id);
    if let Some(known) = target.into_iter().chain(of_integrity_key).find(|known| is_same_key(known, key_id)) {
        return Ok(Some(known));
    }
    // The key is new, and no rewrap to it has started.
    let mut in_use = wraps::epochs(rows)?.into_iter().map(|counted| counted.epoch.kms_key_id);
    Ok(in_use.find(|known| is_same_key(known, key_id)))
}

/// Returns stored keys of which the master key must unwrap one. There are none for a new master key.
fn references(rows: &dyn Rows, key_id: &str) -> Result<Vec<StoredKey>, StateFault> {
    if let Some(key) = KeyOwner::IntegrityKey.load(rows)?.filter(|key| key.wrapped.key_id == key_id) {
        return Ok(vec![key]);
    }
    let branch_keys = branch_keys::all(rows)?.into_iter().filter(|key| key.kms_key_id == key_id);
    let versions = wraps::first_for_key(rows, key_id, TRIED_KEYS_MAX)?.into_iter().map(KeyOwner::from);
    let owners = branch_keys.map(|key| KeyOwner::BranchKey(key.id)).chain(versions).take(TRIED_KEYS_MAX);
    owners.filter_map(|owner| owner.load(rows).transpose()).collect()
}

#[deny(clippy::missing_trait_methods)]
impl KeyProvider for GuardedBackend {
    fn generate_data_key<'a>(
        &'a self,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        Box::pin(async move {
            let mut generated = self.backend.generate_data_key(context).await?;
            self.admit(&mut generated.wrapped.key_id).await.map(|()| generated)
        })
    }

    fn unwrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<DataKey, KmsError>> {
        self.backend.unwrap_data_key(wrapped, context)
    }

    fn rewrap_data_key<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(async move {
            let mut rewrapped = self.backend.rewrap_data_key(wrapped, context).await?;
            // Within one key, the rewrap itself has unwrapped a stored key.
            if rewrapped.key_id != wrapped.key_id || !self.kind().has_reusable_ids() {
                self.admit(&mut rewrapped.key_id).await?;
            }
            Ok(rewrapped)
        })
    }

    fn key_material<'a>(
        &'a self,
        wrapped: &'a WrappedDataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<Option<String>, KmsError>> {
        self.backend.key_material(wrapped, context)
    }

    fn is_rotating(&self) -> BoxFuture<'_, Result<Option<bool>, KmsError>> {
        self.backend.is_rotating()
    }

    fn current_key(&self) -> BoxFuture<'_, Result<CurrentKey, KmsError>> {
        Box::pin(async move {
            let mut current = self.backend.current_key().await?;
            self.admit(&mut current.key_id).await.map(|()| current)
        })
    }

    fn health(&self) -> BoxFuture<'_, Result<(), KmsError>> {
        Box::pin(async move {
            self.backend.health().await?;
            if !self.kind().has_reusable_ids() {
                return Ok(());
            }
            let mut last = self.health.lock().await;
            if let Some((_, result)) = last.as_ref().filter(|(at, _)| at.elapsed() < HEALTH_TTL) {
                return result.clone();
            }
            let result = self.generate_data_key(&EncryptionContext::for_probe()).await.map(drop);
            *last = Some((Instant::now(), result.clone()));
            result
        })
    }

    fn is_reachable(&self) -> bool {
        self.backend.is_reachable()
    }

    fn other_service_for(&self, key_id: &str) -> Option<String> {
        self.backend.other_service_for(key_id)
    }
}

#[deny(clippy::missing_trait_methods)]
impl Backend for GuardedBackend {
    fn kind(&self) -> ProviderKind {
        self.backend.kind()
    }

    fn handles(&self, key_id: &str) -> bool {
        self.backend.handles(key_id)
    }

    fn may_have_copy(&self, key_id: &str) -> bool {
        self.backend.may_have_copy(key_id)
    }

    fn test_unwrap(&self) -> Option<BoxFuture<'_, Result<(), KmsError>>> {
        self.backend.test_unwrap()
    }

    fn latest_wrap(&self) -> Option<LatestWrap> {
        self.backend.latest_wrap()
    }

    fn wrap_data_key<'a>(
        &'a self,
        key: &'a DataKey,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<WrappedDataKey, KmsError>> {
        Box::pin(async move {
            let mut wrapped = self.backend.wrap_data_key(key, context).await?;
            self.admit(&mut wrapped.key_id).await.map(|()| wrapped)
        })
    }

    fn generate_data_key_under<'a>(
        &'a self,
        key_id: &'a str,
        context: &'a EncryptionContext,
    ) -> BoxFuture<'a, Result<GeneratedDataKey, KmsError>> {
        Box::pin(async move {
            let mut generated = self.backend.generate_data_key_under(key_id, context).await?;
            self.admit(&mut generated.wrapped.key_id).await.map(|()| generated)
        })
    }

    fn has_spare_capacity(&self) -> bool {
        self.backend.has_spare_capacity()
    }

    fn permission(&self, operation: Operation) -> &'static str {
        self.backend.permission(operation)
    }

    fn renew_credentials(&self) -> BoxFuture<'_, ()> {
        self.backend.renew_credentials()
    }

    fn caller(&self) -> BoxFuture<'_, Option<String>> {
        self.backend.caller()
    }

    fn cluster_id(&self) -> BoxFuture<'_, Result<Option<String>, KmsError>> {
        Box::pin(async move {
            let known = self.cluster_id.lock().clone();
            if let Some((_, id)) = known.filter(|(at, _)| at.elapsed() < CLUSTER_ID_TTL) {
                return Ok(id);
            }
            let id = self.backend.cluster_id().await?;
            *self.cluster_id.lock() = Some((Instant::now(), id.clone()));
            Ok(id)
        })
    }
}
