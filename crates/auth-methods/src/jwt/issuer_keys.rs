//! Caches issuers' signing keys. They are refetched when they expire or fail to verify a token. The last good keys
//! remain in use while an issuer is unavailable.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hyperion_vault_core::auth::{JwtConfig, JwtKeys};
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::Instant;

use super::claims::Claims;
use super::discovery::ProviderMetadata;
use super::keys::{KeyError, KeySet, UnverifiedJwt};
use crate::identity_provider::{IdentityProvider, ProviderError, checked_url};

/// Bounds how long a withdrawn key is accepted while the issuer is reachable.
const CACHE_TTL: Duration = Duration::from_secs(600);
/// Limits the fetch rate that invalid tokens can cause.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(10);
/// Maximum cached issuers.
const ISSUERS_MAX: usize = 64;
/// Appended to the issuer URL (OpenID Connect Discovery 1.0, section 4).
const DISCOVERY_PATH: &str = "/.well-known/openid-configuration";

/// Where an issuer publishes its keys.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Source {
    url: String,
    /// Whether `url` is an issuer URL for discovery rather than a JWKS URL.
    is_issuer: bool,
    ca_pem: Option<String>,
}

impl Source {
    /// Returns `None` for statically configured keys.
    pub(super) fn of(config: &JwtConfig) -> Option<Source> {
        let (url, is_issuer) = match &config.keys {
            JwtKeys::Public(_) => return None,
            JwtKeys::Jwks(url) => (url, false),
            JwtKeys::Discovery(url) => (url, true),
        };
        Some(Source { url: url.clone(), is_issuer, ca_pem: config.ca_pem.clone() })
    }
}

/// An error verifying a token's signature.
pub(super) enum VerifyError {
    Key(KeyError),
    Provider(ProviderError),
}

/// The key cache for all issuers.
pub(super) struct IssuerKeys {
    provider: Arc<dyn IdentityProvider>,
    issuers: Mutex<HashMap<Source, Arc<Issuer>>>,
}

#[derive(Default)]
struct Issuer {
    published: Mutex<Option<Arc<CachedKeys>>>,
    /// The time and error of the last fetch. Locked while a fetch is in progress.
    fetches: AsyncMutex<Option<(Instant, Option<ProviderError>)>>,
}

/// An issuer's keys and metadata, with the time they were fetched.
pub(super) struct CachedKeys {
    keys: KeySet,
    /// The discovery document, if discovery is used.
    issuer: Option<ProviderMetadata>,
    at: Instant,
}

impl IssuerKeys {
    pub(super) fn new(provider: Arc<dyn IdentityProvider>) -> IssuerKeys {
        IssuerKeys { provider, issuers: Mutex::default() }
    }

    /// Verifies the signature and returns the claims, with the issuer if known.
    pub(super) async fn verify(
        &self,
        source: &Source,
        presented: &UnverifiedJwt<'_>,
    ) -> Result<(Claims, Option<String>), VerifyError> {
        let issuer = self.issuer(source);
        let verified = |published: &CachedKeys| {
            let issuer = published.issuer.as_ref().map(|issuer| issuer.issuer.clone());
            published.keys.verify(presented).map(|claims| (claims, issuer))
        };
        let cached = issuer.published();
        if let Some(cached) = &cached {
            let is_fresh = cached.at.elapsed() < CACHE_TTL;
            match verified(cached) {
                // Some issuers reuse a key ID for a new key, so a bad signature also triggers a refresh.
                Err(KeyError::UnknownKey | KeyError::Signature) => {}
                result if is_fresh => return result.map_err(VerifyError::Key),
                // Another request is already refreshing the keys.
                result if issuer.fetches.try_lock().is_err() => return result.map_err(VerifyError::Key),
                _ => {}
            }
        }
        match (self.refresh(source, &issuer).await, cached) {
            (Ok(now), _) => verified(&now).map_err(VerifyError::Key),
            // Fall back to the cached keys during an outage.
            (Err(_), Some(cached)) => verified(&cached).map_err(VerifyError::Key),
            (Err(error), None) => Err(VerifyError::Provider(error)),
        }
    }

    /// Returns the discovery document, falling back to a stale copy during an outage.
    pub(super) async fn discovered(&self, source: &Source) -> Result<ProviderMetadata, ProviderError> {
        let issuer = self.issuer(source);
        let cached = issuer.published();
        let published = match cached {
            Some(cached) if cached.at.elapsed() < CACHE_TTL => cached,
            cached => self.refresh(source, &issuer).await.or_else(|error| cached.ok_or(error))?,
        };
        let none = || ProviderError::Unavailable("OIDC discovery is not configured".to_owned());
        published.issuer.clone().ok_or_else(none)
    }

    /// Fetches the keys, bypassing the rate limit. Only for authorized configuration changes.
    pub(super) async fn force_refresh(&self, source: &Source) -> Result<(), ProviderError> {
        let issuer = self.issuer(source);
        let mut fetches = issuer.fetches.lock().await;
        let published = self.published(source).await;
        *fetches = Some((Instant::now(), published.as_ref().err().cloned()));
        issuer.store(Arc::new(published?));
        Ok(())
    }

    /// Fetches the keys, or returns the previous result if the last fetch was too recent.
    async fn refresh(&self, source: &Source, issuer: &Issuer) -> Result<Arc<CachedKeys>, ProviderError> {
        let mut fetches = issuer.fetches.lock().await;
        if let Some((at, failed)) = &*fetches
            && at.elapsed() < REFRESH_INTERVAL_MIN
        {
            let unknown = || ProviderError::Unavailable("key refresh is rate limited".to_owned());
            return failed.clone().map_or_else(|| issuer.published().ok_or_else(unknown), Err);
        }
        let published = self.published(source).await;
        *fetches = Some((Instant::now(), published.as_ref().err().cloned()));
        if let Err(error) = &published {
            tracing::warn!(issuer = source.url, %error, "failed to refresh the issuer's keys; any cached keys remain in use");
        }
        let published = Arc::new(published?);
        issuer.store(Arc::clone(&published));
        Ok(published)
    }

    async fn published(&self, source: &Source) -> Result<CachedKeys, ProviderError> {
        let unusable = |reason: &str| ProviderError::Unavailable(reason.to_owned());
        let ca_pem = source.ca_pem.as_deref();
        let (url, issuer) = if source.is_issuer {
            let own = source.url.strip_suffix('/').unwrap_or(&source.url);
            let document = self.provider.document(&format!("{own}{DISCOVERY_PATH}"), ca_pem).await?;
            let found: ProviderMetadata = serde_json::from_slice(&document)
                .map_err(|_| unusable("the discovery document is malformed or lacks issuer or jwks_uri"))?;
            // Prevents one issuer from impersonating another (OpenID Connect Discovery 1.0, section 4.3).
            if found.issuer.strip_suffix('/').unwrap_or(&found.issuer) != own {
                return Err(unusable(
                    "the issuer in the discovery document does not match the configured URL",
                ));
            }
            let url = checked_url("jwks_uri", &found.jwks_uri);
            (url.map_err(|error| ProviderError::Unavailable(error.to_string()))?, Some(found))
        } else {
            (source.url.clone(), None)
        };
        let document = self.provider.document(&url, ca_pem).await?;
        let keys = KeySet::from_jwks(&document).filter(|keys| !keys.is_empty());
        let keys = keys.ok_or_else(|| unusable("the JWKS contains no supported signing key"))?;
        Ok(CachedKeys { keys, issuer, at: Instant::now() })
    }

    fn issuer(&self, source: &Source) -> Arc<Issuer> {
        let mut issuers = self.issuers.lock().unwrap_or_else(PoisonError::into_inner);
        if issuers.len() >= ISSUERS_MAX && !issuers.contains_key(source) {
            let read_at = |issuer: &Issuer| issuer.published().map(|published| published.at);
            let oldest =
                issuers.iter().min_by_key(|(_, issuer)| read_at(issuer)).map(|(source, _)| source.clone());
            oldest.and_then(|oldest| issuers.remove(&oldest));
        }
        Arc::clone(issuers.entry(source.clone()).or_default())
    }
}

impl Issuer {
    fn published(&self) -> Option<Arc<CachedKeys>> {
        self.published.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn store(&self, published: Arc<CachedKeys>) {
        *self.published.lock().unwrap_or_else(PoisonError::into_inner) = Some(published);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use async_trait::async_trait;
    use serde_json::json;
    use zeroize::Zeroizing;

    use super::super::algorithm::ALGORITHMS;
    use super::super::keys::tests::{other_published, published, signed};
    use super::*;
    use crate::{KubernetesApi, ProviderRequest};

    /// A mock issuer with a changeable key ID. `other 1` publishes a different key under the ID `1`.
    #[derive(Default)]
    struct MockIssuer {
        key_id: Mutex<Option<String>>,
        fetches: AtomicUsize,
    }

    #[async_trait]
    impl IdentityProvider for MockIssuer {
        async fn document(&self, url: &str, _: Option<&str>) -> Result<Vec<u8>, ProviderError> {
            self.fetches.fetch_add(1, Ordering::Relaxed);
            let key_id = self.key_id.lock().unwrap().clone();
            let key_id = key_id.ok_or_else(|| ProviderError::Unavailable("away".to_owned()))?;
            if url.ends_with(DISCOVERY_PATH) {
                let found = json!({"issuer": "https://a.example", "jwks_uri": "https://a.example/keys"});
                return Ok(serde_json::to_vec(&found).unwrap());
            }
            Ok(key_id.strip_prefix("other ").map_or_else(|| published(&key_id), other_published))
        }

        async fn request(&self, _: ProviderRequest<'_>) -> Result<Zeroizing<Vec<u8>>, ProviderError> {
            Err(ProviderError::Refused)
        }

        async fn namespace(&self, _: KubernetesApi<'_>, _: &str) -> Result<Vec<u8>, ProviderError> {
            Err(ProviderError::Refused)
        }

        async fn review_token(
            &self,
            _: KubernetesApi<'_>,
            _: Zeroizing<Vec<u8>>,
        ) -> Result<Vec<u8>, ProviderError> {
            Err(ProviderError::Refused)
        }
    }

    impl MockIssuer {
        fn publish(&self, key_id: Option<&str>) {
            *self.key_id.lock().unwrap() = key_id.map(str::to_owned);
        }

        fn fetches(&self) -> usize {
            self.fetches.swap(0, Ordering::Relaxed)
        }
    }

    fn source(url: &str, is_issuer: bool) -> Source {
        Source { url: url.to_owned(), is_issuer, ca_pem: None }
    }

    async fn is_accepted(keys: &IssuerKeys, kid: &str) -> bool {
        let token = signed(Some(kid), &json!({"sub": "a"}));
        let presented = UnverifiedJwt::parse(&token, &ALGORITHMS).unwrap();
        keys.verify(&source("https://a.example/keys", false), &presented).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn rate_limits_key_refresh() {
        let publisher = Arc::new(MockIssuer::default());
        publisher.publish(Some("1"));
        let keys = IssuerKeys::new(Arc::clone(&publisher) as Arc<_>);
        assert!(is_accepted(&keys, "1").await && is_accepted(&keys, "1").await);
        assert_eq!(publisher.fetches(), 1);
        publisher.publish(Some("2"));
        for _ in 0..100 {
            assert!(!is_accepted(&keys, "2").await);
        }
        assert_eq!(publisher.fetches(), 0);
        tokio::time::advance(REFRESH_INTERVAL_MIN).await;
        assert!(is_accepted(&keys, "2").await && !is_accepted(&keys, "1").await);
        assert_eq!(publisher.fetches(), 1);
    }

    /// Regression test: after an issuer reused a key ID, its tokens were rejected until the cache expired.
    #[tokio::test(start_paused = true)]
    async fn refreshes_reused_key_id() {
        let publisher = Arc::new(MockIssuer::default());
        publisher.publish(Some("other 1"));
        let keys = IssuerKeys::new(Arc::clone(&publisher) as Arc<_>);
        assert!(!is_accepted(&keys, "1").await);
        publisher.publish(Some("1"));
        publisher.fetches();
        assert!(!is_accepted(&keys, "1").await);
        assert_eq!(publisher.fetches(), 0, "invalid signatures must not bypass the rate limit");
        tokio::time::advance(REFRESH_INTERVAL_MIN).await;
        assert!(is_accepted(&keys, "1").await);
    }

    #[tokio::test(start_paused = true)]
    async fn uses_cached_keys_during_outage() {
        let publisher = Arc::new(MockIssuer::default());
        let keys = IssuerKeys::new(Arc::clone(&publisher) as Arc<_>);
        assert!(!is_accepted(&keys, "1").await);
        tokio::time::advance(REFRESH_INTERVAL_MIN).await;
        publisher.publish(Some("1"));
        assert!(is_accepted(&keys, "1").await);
        publisher.publish(None);
        tokio::time::advance(10 * CACHE_TTL).await;
        publisher.fetches();
        for _ in 0..100 {
            assert!(is_accepted(&keys, "1").await);
        }
        assert_eq!(publisher.fetches(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn rejects_issuer_mismatch() {
        let publisher = Arc::new(MockIssuer::default());
        publisher.publish(Some("1"));
        let keys = IssuerKeys::new(Arc::clone(&publisher) as Arc<_>);
        assert!(keys.force_refresh(&source("https://a.example/", true)).await.is_ok());
        assert!(keys.force_refresh(&source("https://b.example", true)).await.is_err());
    }
}
