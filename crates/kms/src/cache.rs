//! Caches unwrapped data keys, so that repeated reads avoid a KMS call and keep working during an outage.
//!
//! Only keys unwrapped for decryption are cached. Secret values, newly generated keys and errors are not.
//!
//! **Lookup.** Entries are keyed by a fingerprint of the master key ID, wrapped bytes and encryption context. A row
//! moved to another name or version therefore misses the cache and is rejected by the provider.
//!
//! **Eviction.** The eviction listener zeroizes a key immediately, because the concurrent map defers freeing entries.
//! The map never returns expired entries, but only evicts them when it is used. Calling
//! [`CachingKeyProvider::evict_expired`] periodically bounds a key's lifetime in an idle vault to its TTL plus that
//! period. Each caller receives its own copy of the key, which is zeroized on drop.
//!
//! **Outages.** A stale key may be served for up to [`CacheConfig::outage_ttl`] beyond its TTL. The provider is tried
//! first, and the stale key is used only if the provider is down. Throttling does not count as an outage. Stale keys
//! are evicted once the provider responds again, and the cache probes it if there is no other traffic.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_core::limits::PERIOD_MAX;
use hyperion_vault_crypto::{DataKey, EncryptionContext};
use moka::future::Cache;
use tokio::time::Instant;

use crate::provider::{CurrentKey, GeneratedDataKey, KeyProvider, KmsError, Outage, WrappedDataKey};

/// Minimum interval between provider probes while the cache holds stale keys.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// Cache size and lifetime limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CacheConfig {
    /// Time to live, measured from unwrapping and capped at `PERIOD_MAX`. Zero disables the cache.
    pub ttl: Duration,
    /// Additional time for which a key may be served during a provider outage. Zero disables this.
    pub outage_ttl: Duration,
    /// Maximum number of cached keys. Zero disables the cache. May be exceeded by a few hundred entries while evictions
    /// are pending.
    pub entries_max: u64,
}

/// Cache statistics since startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CacheStats {
    /// Unwrap requests served from the cache.
    pub hits: u64,
    /// Unwrap requests without a fresh entry. Includes all requests if the cache is disabled.
    pub misses: u64,
    /// Unwrap calls made to the provider. Concurrent misses for one key share a call.
    pub provider_calls: u64,
    /// Data keys in memory, as of the last eviction.
    pub entries: u64,
}

/// A key provider wrapper that caches unwrapped data keys.
pub struct CachingKeyProvider<P> {
    provider: P,
    /// `None` if caching is disabled.
    cache: Option<Cache<Fingerprint, Arc<CachedKey>>>,
    fingerprints: Fingerprints,
    ttl: Duration,
    /// Whether keys may be served beyond `ttl` during an outage.
    serves_stale: bool,
    contact: ProviderContact,
    hits: AtomicU64,
    misses: AtomicU64,
    provider_calls: AtomicU64,
}

impl<P: KeyProvider> CachingKeyProvider<P> {
    #[must_use]
    pub fn new(provider: P, config: CacheConfig) -> CachingKeyProvider<P> {
        let is_disabled = config.ttl.is_zero() || config.entries_max == 0;
        CachingKeyProvider {
            provider,
            cache: (!is_disabled).then(|| build_cache(config)),
            fingerprints: Fingerprints::default(),
            ttl: config.ttl,
            serves_stale: !config.outage_ttl.is_zero(),
            contact: ProviderContact::default(),
            hits: AtomicU64::new(0),
            misses: AtomicU64::new(0),
            provider_calls: AtomicU64::new(0),
        }
    }

    #[must_use]
    pub fn stats(&self) -> CacheStats {
        CacheStats {
            hits: self.hits.load(Ordering::Relaxed),
            misses: self.misses.load(Ordering::Relaxed),
            provider_calls: self.provider_calls.load(Ordering::Relaxed),
            entries: self.cache.as_ref().map_or(0, Cache::entry_count),
        }
    }

    /// Evicts and zeroizes expired and excess keys. Call this periodically, for example every second. It is cheap when
    /// idle, and the period bounds how long expired keys stay in memory.
    pub async fn evict_expired(&self) {
        let Some(cache) = &self.cache else { return };
        if self.serves_stale {
            self.wipe_stale(cache).await;
        }
        cache.run_pending_tasks().await;
    }

    /// Evicts each stale key if the provider has responded since the key expired.
    async fn wipe_stale(&self, cache: &Cache<Fingerprint, Arc<CachedKey>>) {
        let stale = cache.iter().filter(|(_, cached)| !cached.is_fresh(self.ttl));
        let stale: Vec<_> =
            stale.map(|(fingerprint, cached)| (*fingerprint, cached.unwrapped_at + self.ttl)).collect();
        let Some(latest) = stale.iter().map(|(_, since)| *since).max() else { return };
        if !self.contact.reached_since(latest) && self.contact.try_start_probe() {
            // The call updates `contact`, so its result is not needed.
            let _ = self.generate_data_key(&EncryptionContext::for_probe()).await;
        }
        for (fingerprint, since) in stale {
            if self.contact.reached_since(since) {
                cache.invalidate(&fingerprint).await;
            }
        }
    }

    async fn unwrap_through(
        &self,
        cache: &Cache<Fingerprint, Arc<CachedKey>>,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        let fingerprint = self.fingerprints.compute(wrapped, context);
        let found = cache.get(&fingerprint).await;
        if let Some(key) =
            found.as_ref().filter(|cached| self.is_fresh(cached)).and_then(|cached| cached.copy())
        {
            self.hits.fetch_add(1, Ordering::Relaxed);
            return Ok(key);
        }
        self.misses.fetch_add(1, Ordering::Relaxed);
        if let Some(stale) = found {
            return self.renew(cache, fingerprint, &stale, wrapped, context).await;
        }
        let mut loaded = None;
        let load = async {
            let key = self.call_provider(wrapped, context).await?;
            let cached = Arc::new(CachedKey::new(&key));
            loaded = Some(key);
            Ok::<_, KmsError>(cached)
        };
        // Concurrent misses for the same key share a single load.
        let shared = cache.try_get_with(fingerprint, load).await;
        let cached = shared.map_err(|error| KmsError::clone(&error))?;
        match loaded.or_else(|| cached.copy()) {
            Some(key) => Ok(key),
            // Another caller loaded the key, but it has already been evicted.
            None => self.call_provider(wrapped, context).await,
        }
    }

    /// Without an outage TTL, the map's own expiry guarantees freshness.
    fn is_fresh(&self, cached: &CachedKey) -> bool {
        !self.serves_stale || cached.is_fresh(self.ttl)
    }

    /// Unwraps a stale key again, falling back to the cached copy if the provider is down.
    async fn renew(
        &self,
        cache: &Cache<Fingerprint, Arc<CachedKey>>,
        fingerprint: Fingerprint,
        stale: &CachedKey,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        let requested_at = Instant::now();
        let mut failed = stale.renewing.lock().await;
        let renewed = cache.get(&fingerprint).await.filter(|cached| self.is_fresh(cached));
        if let Some(key) = renewed.and_then(|cached| cached.copy()) {
            return Ok(key);
        }
        // Callers that waited on a failed renewal share its error.
        if let Some((_, error)) = failed.as_ref().filter(|(at, _)| *at >= requested_at) {
            return stale.fallback(error.clone());
        }
        match self.call_provider(wrapped, context).await {
            Ok(key) => {
                cache.insert(fingerprint, Arc::new(CachedKey::new(&key))).await;
                Ok(key)
            }
            Err(error) => {
                *failed = Some((Instant::now(), error.clone()));
                if !matches!(error, KmsError::Unavailable { .. }) {
                    // The provider explicitly rejected the key, so it must not be served again.
                    cache.invalidate(&fingerprint).await;
                }
                stale.fallback(error)
            }
        }
    }

    async fn call_provider(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        self.provider_calls.fetch_add(1, Ordering::Relaxed);
        self.contact.record(self.provider.unwrap_data_key(wrapped, context).await)
    }
}

#[async_trait]
impl<P: KeyProvider> KeyProvider for CachingKeyProvider<P> {
    async fn generate_data_key(&self, context: &EncryptionContext) -> Result<GeneratedDataKey, KmsError> {
        self.contact.record(self.provider.generate_data_key(context).await)
    }

    async fn unwrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        match &self.cache {
            Some(cache) => self.unwrap_through(cache, wrapped, context).await,
            None => {
                self.misses.fetch_add(1, Ordering::Relaxed);
                self.call_provider(wrapped, context).await
            }
        }
    }

    async fn rewrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<WrappedDataKey, KmsError> {
        self.contact.record(self.provider.rewrap_data_key(wrapped, context).await)
    }

    async fn current_key(&self) -> Result<CurrentKey, KmsError> {
        self.contact.record(self.provider.current_key().await)
    }

    async fn health(&self) -> Result<(), KmsError> {
        self.provider.health().await
    }

    fn is_reachable(&self) -> bool {
        self.provider.is_reachable()
    }
}

fn build_cache(config: CacheConfig) -> Cache<Fingerprint, Arc<CachedKey>> {
    Cache::builder()
        .max_capacity(config.entries_max)
        .time_to_live(config.ttl.saturating_add(config.outage_ttl).min(Duration::from_secs(PERIOD_MAX.get())))
        .eviction_listener(|_, evicted: Arc<CachedKey>, _| evicted.wipe())
        .build()
}

/// Returns whether the error means that the provider is down. Throttling does not count.
fn is_outage(error: &KmsError) -> bool {
    matches!(error, KmsError::Unavailable { outage, .. } if *outage != Outage::Throttled)
}

/// Tracks when the provider last responded.
#[derive(Default)]
struct ProviderContact(Mutex<LastContact>);

#[derive(Default)]
struct LastContact {
    reached_at: Option<Instant>,
    probed_at: Option<Instant>,
}

impl ProviderContact {
    /// Records the time of contact unless the result indicates an outage, and returns the result unchanged.
    fn record<T>(&self, result: Result<T, KmsError>) -> Result<T, KmsError> {
        if !result.as_ref().err().is_some_and(is_outage) {
            self.lock().reached_at = Some(Instant::now());
        }
        result
    }

    fn reached_since(&self, since: Instant) -> bool {
        self.lock().reached_at.is_some_and(|at| at >= since)
    }

    /// Returns `true` at most once per `PROBE_INTERVAL`.
    fn try_start_probe(&self) -> bool {
        let mut last = self.lock();
        let is_due = last.probed_at.is_none_or(|at| at.elapsed() >= PROBE_INTERVAL);
        if is_due {
            last.probed_at = Some(Instant::now());
        }
        is_due
    }

    fn lock(&self) -> MutexGuard<'_, LastContact> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A cache entry whose key can be zeroized while the entry is still referenced.
struct CachedKey {
    key: Mutex<Option<DataKey>>,
    unwrapped_at: Instant,
    /// Serializes renewals, and holds the time and error of the last failed one.
    renewing: tokio::sync::Mutex<Option<(Instant, KmsError)>>,
}

impl CachedKey {
    fn new(key: &DataKey) -> CachedKey {
        let key = Mutex::new(Some(DataKey::from_bytes(key.expose())));
        CachedKey { key, unwrapped_at: Instant::now(), renewing: tokio::sync::Mutex::default() }
    }

    fn is_fresh(&self, ttl: Duration) -> bool {
        self.unwrapped_at.elapsed() < ttl
    }

    /// Returns the stale key if `error` indicates an outage, or the error otherwise.
    fn fallback(&self, error: KmsError) -> Result<DataKey, KmsError> {
        let key = if is_outage(&error) { self.copy() } else { None };
        key.ok_or(error)
    }

    /// Copies the key, or returns `None` if it has been zeroized.
    fn copy(&self) -> Option<DataKey> {
        let key = self.key.lock().unwrap_or_else(PoisonError::into_inner);
        key.as_ref().map(|key| DataKey::from_bytes(key.expose()))
    }

    fn wipe(&self) {
        self.key.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

/// The cache lookup key.
type Fingerprint = [u64; 2];

/// Computes fingerprints from two randomly keyed hashes, so that an attacker cannot search for collisions. Even after a
/// collision, the wrong key would fail envelope authentication.
#[derive(Default)]
struct Fingerprints([RandomState; 2]);

impl Fingerprints {
    fn compute(&self, wrapped: &WrappedDataKey, context: &EncryptionContext) -> Fingerprint {
        self.0.each_ref().map(|keyed| keyed.hash_one((wrapped, context)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn eviction_zeroizes_referenced_key() {
        let ttl = Duration::from_secs(1);
        let cache = build_cache(CacheConfig { ttl, outage_ttl: Duration::ZERO, entries_max: 10 });
        let entry = Arc::new(CachedKey::new(&DataKey::from_bytes(&[7; 32])));
        cache.insert([0; 2], Arc::clone(&entry)).await;
        cache.run_pending_tasks().await;
        assert!(entry.copy().is_some_and(|key| key.expose() == &[7; 32]));
        tokio::time::sleep(ttl + Duration::from_millis(50)).await;
        cache.run_pending_tasks().await;
        assert!(entry.copy().is_none());
    }
}
