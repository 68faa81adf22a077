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
//! **Refresh.** A hit late in a key's lifetime unwraps the key again in the background, so readers of a key in constant
//! use never wait for the provider. If the provider rejects the key, it is evicted at once.
//!
//! **Outages.** A stale key may be served for up to [`CacheConfig::outage_ttl`] beyond its TTL. The provider is tried
//! first, and the stale key is used only if the provider is down. Throttling does not count as an outage. Stale keys
//! are evicted once the provider responds again, and the cache probes it if there is no other traffic.

mod contact;
mod entry;

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_core::limits::PERIOD_MAX;
use hyperion_vault_crypto::{DataKey, EncryptionContext};
use moka::future::Cache;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use self::contact::ProviderContact;
use self::entry::CachedKey;
use crate::provider::{CurrentKey, GeneratedDataKey, KeyProvider, KmsError, WrappedDataKey};

/// Leaves most of the provider's concurrency to requests that are waiting.
const CONCURRENT_REFRESHES_MAX: usize = 16;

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
    upstream: Arc<Upstream<P>>,
    /// `None` if caching is disabled.
    cache: Option<Cache<Fingerprint, Arc<CachedKey>>>,
    fingerprints: Fingerprints,
    ttl: Duration,
    /// Whether keys may be served beyond `ttl` during an outage.
    serves_stale: bool,
    hits: AtomicU64,
    misses: AtomicU64,
}

/// The provider and its call tracking, shared with background refreshes.
struct Upstream<P> {
    provider: P,
    contact: ProviderContact,
    unwraps: AtomicU64,
    refresh_slots: Semaphore,
}

impl<P: KeyProvider> Upstream<P> {
    async fn unwrap(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        self.unwraps.fetch_add(1, Ordering::Relaxed);
        self.contact.record(self.provider.unwrap_data_key(wrapped, context).await)
    }
}

impl<P: KeyProvider> CachingKeyProvider<P> {
    #[must_use]
    pub fn new(provider: P, config: CacheConfig) -> CachingKeyProvider<P> {
        let is_disabled = config.ttl.is_zero() || config.entries_max == 0;
        let upstream = Upstream {
            provider,
            contact: ProviderContact::default(),
            unwraps: AtomicU64::new(0),
            refresh_slots: Semaphore::new(CONCURRENT_REFRESHES_MAX),
        };
        CachingKeyProvider {
            upstream: Arc::new(upstream),
            cache: (!is_disabled).then(|| build_cache(config)),
            fingerprints: Fingerprints::default(),
            ttl: config.ttl,
            serves_stale: !config.outage_ttl.is_zero(),
            hits: AtomicU64::new(0),
            misses: AtomicU64::new(0),
        }
    }

    #[must_use]
    pub fn stats(&self) -> CacheStats {
        CacheStats {
            hits: self.hits.load(Ordering::Relaxed),
            misses: self.misses.load(Ordering::Relaxed),
            provider_calls: self.upstream.unwraps.load(Ordering::Relaxed),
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
        if !self.upstream.contact.reached_since(latest) && self.upstream.contact.try_start_probe() {
            // The call updates `contact`, so its result is not needed.
            let _ = self.generate_data_key(&EncryptionContext::for_probe()).await;
        }
        for (fingerprint, since) in stale {
            if self.upstream.contact.reached_since(since) {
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
        if let Some(cached) = found.as_ref().filter(|cached| self.is_fresh(cached))
            && let Some(key) = cached.copy()
        {
            self.hits.fetch_add(1, Ordering::Relaxed);
            if cached.start_refresh(self.ttl, fingerprint[0]) {
                self.spawn_refresh(
                    cache.clone(),
                    fingerprint,
                    Arc::clone(cached),
                    wrapped.clone(),
                    context.clone(),
                );
            }
            return Ok(key);
        }
        self.misses.fetch_add(1, Ordering::Relaxed);
        if let Some(stale) = found {
            return self.renew(cache, fingerprint, &stale, wrapped, context).await;
        }
        let mut loaded = None;
        let load = async {
            let key = self.upstream.unwrap(wrapped, context).await?;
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
            None => self.upstream.unwrap(wrapped, context).await,
        }
    }

    /// At most one task runs per entry, so the cache size bounds their number.
    fn spawn_refresh(
        &self,
        cache: Cache<Fingerprint, Arc<CachedKey>>,
        fingerprint: Fingerprint,
        cached: Arc<CachedKey>,
        wrapped: WrappedDataKey,
        context: EncryptionContext,
    ) {
        let (upstream, ttl) = (Arc::clone(&self.upstream), self.ttl);
        tokio::spawn(async move {
            let _slot = upstream.refresh_slots.acquire().await;
            // After a long wait for the slot, the next reader loads the key.
            if !cached.is_fresh(ttl) {
                return;
            }
            match upstream.unwrap(&wrapped, &context).await {
                Ok(key) => cache.insert(fingerprint, Arc::new(CachedKey::new(&key))).await,
                Err(KmsError::Unavailable { .. }) => cached.retry_refresh_later(ttl),
                Err(_) => cache.invalidate(&fingerprint).await,
            }
        });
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
        match self.upstream.unwrap(wrapped, context).await {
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
}

#[async_trait]
impl<P: KeyProvider> KeyProvider for CachingKeyProvider<P> {
    async fn generate_data_key(&self, context: &EncryptionContext) -> Result<GeneratedDataKey, KmsError> {
        self.upstream.contact.record(self.upstream.provider.generate_data_key(context).await)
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
                self.upstream.unwrap(wrapped, context).await
            }
        }
    }

    async fn rewrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<WrappedDataKey, KmsError> {
        self.upstream.contact.record(self.upstream.provider.rewrap_data_key(wrapped, context).await)
    }

    async fn current_key(&self) -> Result<CurrentKey, KmsError> {
        self.upstream.contact.record(self.upstream.provider.current_key().await)
    }

    async fn health(&self) -> Result<(), KmsError> {
        self.upstream.provider.health().await
    }

    fn is_reachable(&self) -> bool {
        self.upstream.provider.is_reachable()
    }
}

fn build_cache(config: CacheConfig) -> Cache<Fingerprint, Arc<CachedKey>> {
    Cache::builder()
        .max_capacity(config.entries_max)
        .time_to_live(config.ttl.saturating_add(config.outage_ttl).min(Duration::from_secs(PERIOD_MAX.get())))
        .eviction_listener(|_, evicted: Arc<CachedKey>, _| evicted.wipe())
        .build()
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
