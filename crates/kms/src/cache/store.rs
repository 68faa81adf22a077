//! The cached keys, their ages and their refresh schedule.

use std::time::Duration;

use hyperion_vault_calendar::Instant;
use hyperion_vault_crypto::DataKey;
use lru::LruCache;

use super::contact::{MasterKeyHash, ProviderContact};
use super::{CacheConfig, Fingerprint};
use crate::provider::KmsError;

/// A key becomes due for a refresh between 60% and 80% of its TTL.
const REFRESH_FROM_PERMILLE: u32 = 600;
const REFRESH_SPREAD_PERMILLE: u32 = 200;
/// The distance between the refreshes of keys that were loaded in a row. It is coprime to the spread.
const REFRESH_STEP_PERMILLE: u32 = 77;
/// Pause after a transient failure, which leaves time for several more attempts.
const REFRESH_RETRY_PERMILLE: u32 = 40;

pub(super) struct Store {
    config: CacheConfig,
    /// Lookups do not promote an entry, so the entries stay in the order in which they were unwrapped.
    entries: LruCache<Fingerprint, Entry>,
    refresh_offset_permille: u32,
    pub(super) contact: ProviderContact,
}

struct Entry {
    key: DataKey,
    master_key: MasterKeyHash,
    unwrapped_at: Instant,
    /// `None` while a refresh is queued or running.
    refresh_at: Option<Instant>,
}

/// A key that can be served without waiting for the provider.
pub(super) struct Hit {
    pub(super) key: DataKey,
    /// Whether the caller must queue a refresh.
    pub(super) needs_refresh: bool,
}

impl Entry {
    fn is_fresh(&self, config: &CacheConfig) -> bool {
        self.unwrapped_at.elapsed() < config.ttl
    }

    /// Whether the key may be served beyond its TTL if the provider is unavailable.
    fn covers_outage(&self, config: &CacheConfig, contact: &ProviderContact) -> bool {
        self.unwrapped_at.elapsed() < config.ttl + config.outage_ttl
            && !contact.has_refused_since(self.master_key, self.unwrapped_at)
    }
}

impl Store {
    pub(super) fn new(config: CacheConfig) -> Store {
        Store {
            config,
            entries: LruCache::unbounded(),
            refresh_offset_permille: 0,
            contact: ProviderContact::default(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns a fresh key, or a stale one during a known outage.
    pub(super) fn hit(&mut self, fingerprint: &Fingerprint) -> Option<Hit> {
        let Store { config, entries, contact, .. } = self;
        let entry = entries.peek_mut(fingerprint).filter(|entry| {
            entry.is_fresh(config) || (contact.is_in_outage() && entry.covers_outage(config, contact))
        })?;
        let needs_refresh = entry.refresh_at.take_if(|at| *at <= Instant::now()).is_some();
        Some(Hit { key: copy(&entry.key), needs_refresh })
    }

    /// Returns the key for a reader who has just found the provider unavailable.
    pub(super) fn fallback(&self, fingerprint: &Fingerprint) -> Option<DataKey> {
        let entry = self.entries.peek(fingerprint)?;
        entry.covers_outage(&self.config, &self.contact).then(|| copy(&entry.key))
    }

    /// Whether the key is cached, and too new for a refresh.
    pub(super) fn is_recent(&self, fingerprint: &Fingerprint) -> bool {
        let age_max = self.share_of_ttl(REFRESH_FROM_PERMILLE);
        self.entries.peek(fingerprint).is_some_and(|entry| entry.unwrapped_at.elapsed() < age_max)
    }

    /// Whether a queued refresh is still needed. A reader may have loaded the key meanwhile.
    pub(super) fn awaits_refresh(&self, fingerprint: &Fingerprint) -> bool {
        self.entries.peek(fingerprint).is_some_and(|entry| entry.refresh_at.is_none())
    }

    /// Records the provider's answer to an unwrap.
    pub(super) fn update(
        &mut self,
        fingerprint: Fingerprint,
        master_key: MasterKeyHash,
        result: &Result<DataKey, KmsError>,
    ) {
        self.contact.record(Some(master_key), result.as_ref().err());
        match result {
            Ok(key) => self.insert(fingerprint, master_key, key),
            Err(KmsError::Unavailable { .. }) => self.postpone_refresh(&fingerprint),
            Err(KmsError::Misconfigured { .. } | KmsError::Tampered { .. }) => {
                self.entries.pop(&fingerprint);
            }
        }
    }

    pub(super) fn postpone_refresh(&mut self, fingerprint: &Fingerprint) {
        let retry_at = Instant::now() + self.share_of_ttl(REFRESH_RETRY_PERMILLE);
        if let Some(entry) = self.entries.peek_mut(fingerprint) {
            entry.refresh_at = Some(retry_at);
        }
    }

    /// Erases the stale keys, except those that an outage may need. Returns whether any of those remain.
    pub(super) fn sweep(&mut self) -> bool {
        let Store { config, entries, contact, .. } = self;
        let mut has_stale = false;
        let mut expired = Vec::new();
        for (fingerprint, entry) in entries.iter().rev().take_while(|(_, entry)| !entry.is_fresh(config)) {
            if entry.covers_outage(config, contact)
                && !contact.has_worked_since(entry.unwrapped_at + config.ttl)
            {
                has_stale = true;
            } else {
                expired.push(*fingerprint);
            }
        }
        for fingerprint in &expired {
            entries.pop(fingerprint);
        }
        has_stale
    }

    fn insert(&mut self, fingerprint: Fingerprint, master_key: MasterKeyHash, key: &DataKey) {
        self.refresh_offset_permille =
            (self.refresh_offset_permille + REFRESH_STEP_PERMILLE) % REFRESH_SPREAD_PERMILLE;
        let unwrapped_at = Instant::now();
        let refresh_at =
            unwrapped_at + self.share_of_ttl(REFRESH_FROM_PERMILLE + self.refresh_offset_permille);
        self.entries.put(
            fingerprint,
            Entry { key: copy(key), master_key, unwrapped_at, refresh_at: Some(refresh_at) },
        );
        if self.entries.len() as u64 > self.config.entries_max {
            self.entries.pop_lru();
        }
    }

    fn share_of_ttl(&self, permille: u32) -> Duration {
        self.config.ttl * permille / 1_000
    }
}

pub(super) fn copy(key: &DataKey) -> DataKey {
    DataKey::from_bytes(key.expose())
}
