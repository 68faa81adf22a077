//! A cache of parsed private keys. Parsing validates a key, which can cost more than using it.

use std::num::NonZeroUsize;
use std::sync::Arc;

use hyperion_vault_engine::Revision;
use lru::LruCache;
use parking_lot::Mutex;

use crate::algorithm::PrivateKey;

const KEYS_MAX: NonZeroUsize = NonZeroUsize::new(256).unwrap();

/// Identifies one write of a version's row, so an entry is never stale.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct CacheKey {
    pub(crate) revision: Revision,
    pub(crate) mount: [u8; 16],
    pub(crate) row: String,
}

struct Entry {
    private: Arc<PrivateKey>,
    /// Whether the key was used since the last [`KeyCache::evict_idle`].
    was_used: bool,
}

pub(crate) struct KeyCache(Mutex<LruCache<CacheKey, Entry>>);

impl Default for KeyCache {
    fn default() -> KeyCache {
        KeyCache(Mutex::new(LruCache::new(KEYS_MAX)))
    }
}

impl KeyCache {
    pub(crate) fn get(&self, key: &CacheKey) -> Option<Arc<PrivateKey>> {
        let mut entries = self.0.lock();
        let entry = entries.get_mut(key)?;
        entry.was_used = true;
        Some(Arc::clone(&entry.private))
    }

    pub(crate) fn insert(&self, key: CacheKey, private: Arc<PrivateKey>) {
        self.0.lock().put(key, Entry { private, was_used: true });
    }

    /// Drops the keys that were not used since the previous call.
    pub(crate) fn evict_idle(&self) {
        self.0.lock().retain(|_, entry| std::mem::take(&mut entry.was_used));
    }
}

#[cfg(test)]
mod tests {
    use hyperion_vault_engine::Engine;

    use super::*;
    use crate::Transit;
    use crate::key_type::KeyType;

    fn key(number: usize) -> CacheKey {
        CacheKey { revision: Revision(1), mount: [0; 16], row: number.to_string() }
    }

    /// Regression test: private keys stayed in memory until others displaced them, even after their deletion.
    #[test]
    fn drops_key_after_one_idle_period() {
        let private = Arc::new(PrivateKey::parse(KeyType::Ed25519, &[7; 64]).unwrap());
        let (transit, weak) = (Transit::new(), Arc::downgrade(&private));
        transit.cache.insert(key(0), private);
        for _ in 0..3 {
            transit.evict_idle();
            assert!(transit.cache.get(&key(0)).is_some());
        }
        transit.evict_idle();
        transit.evict_idle();
        assert!(weak.upgrade().is_none());
    }

    #[test]
    fn evicts_least_recently_used_key() {
        let private = Arc::new(PrivateKey::parse(KeyType::Ed25519, &[7; 64]).unwrap());
        let cache = KeyCache::default();
        for number in 0..=KEYS_MAX.get() {
            cache.insert(key(number), Arc::clone(&private));
            assert!(cache.get(&key(0)).is_some());
        }
        assert_eq!(cache.0.lock().len(), KEYS_MAX.get());
        assert!(cache.get(&key(1)).is_none());
    }
}
