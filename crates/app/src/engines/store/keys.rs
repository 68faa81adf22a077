//! Caches the keys of engine mounts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::time::Instant;

use super::recent_reads::RecentReads;
use super::{EngineStore, MountKey};
use crate::error::AppError;

/// How long an opened key is reused. It is short, so that the data key cache decides how long a mount works without the
/// KMS, as it does for secrets.
const KEY_REUSE: Duration = Duration::from_secs(1);

/// The key of a mount, with the rows that it has recently decrypted.
pub(super) struct OpenedKey {
    pub(super) key: MountKey,
    pub(super) reads: RecentReads,
}

/// Holds at most one key per mount, with the time until which it is reused.
#[derive(Default)]
pub(super) struct RecentKeys(RwLock<BTreeMap<[u8; 16], RecentKey>>);

struct RecentKey {
    key: Arc<OpenedKey>,
    until: Instant,
}

impl RecentKeys {
    fn get(&self, mount: &[u8; 16]) -> Option<Arc<OpenedKey>> {
        let keys = self.0.read();
        keys.get(mount).filter(|recent| Instant::now() < recent.until).map(|recent| Arc::clone(&recent.key))
    }

    fn insert(&self, mount: [u8; 16], key: Arc<OpenedKey>) {
        let recent = RecentKey { key, until: Instant::now() + KEY_REUSE };
        self.0.write().insert(mount, recent);
    }

    fn evict_expired(&self) {
        let now = Instant::now();
        self.0.write().retain(|_, recent| now < recent.until);
    }
}

impl EngineStore {
    /// Zeroizes the keys and decrypted rows of idle mounts.
    pub(in crate::engines) fn evict_idle(&self) {
        self.keys.evict_expired();
    }

    pub(super) async fn key(&self, mount: &[u8; 16]) -> Result<Arc<OpenedKey>, AppError> {
        match self.keys.get(mount) {
            Some(key) => Ok(key),
            None => Box::pin(self.reload_key(mount)).await,
        }
    }

    pub(super) async fn reload_key(&self, mount: &[u8; 16]) -> Result<Arc<OpenedKey>, AppError> {
        let key = MountKey::load(self.replica.view(), &self.envelopes, mount).await?;
        let key = Arc::new(OpenedKey { key, reads: RecentReads::default() });
        self.keys.insert(*mount, Arc::clone(&key));
        Ok(key)
    }
}
