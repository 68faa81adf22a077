//! Per-region KMS clients and region selection.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Mutex, MutexGuard, PoisonError};

use aws_config::Region;
use aws_sdk_kms::Client;

use super::key_name::{name_in, region_of};
use crate::provider::{KmsError, Outage};

/// Maximum number of cached clients, and of cached key locations. AWS has about 40 regions.
const REMEMBERED_MAX: usize = 64;

pub(super) struct Regions {
    /// Client for the default region.
    home: Client,
    others: Mutex<HashMap<String, Client>>,
    /// For each multi-Region key, the region that succeeded after another one failed.
    found_in: Mutex<HashMap<String, String>>,
}

/// A candidate region for a key, with the key's identifier in that region.
pub(super) struct RegionalKey {
    pub(super) region: String,
    pub(super) key_id: String,
    pub(super) client: Client,
}

impl Regions {
    pub(super) fn new(home: Client) -> Regions {
        Regions { home, others: Mutex::default(), found_in: Mutex::default() }
    }

    pub(super) fn home(&self) -> &str {
        self.home.config().region().map_or("", Region::as_ref)
    }

    /// Returns the regions to try, in order. A local replica is preferred over the ARN's region, which may be distant
    /// or unavailable, unless an earlier failover selected that region.
    pub(super) fn candidates(&self, key_id: &str) -> Vec<RegionalKey> {
        let home = self.home();
        let own = region_of(key_id).filter(|own| *own != home);
        let candidates = std::iter::once(home).chain(own).filter_map(|region| {
            let key_id = name_in(region, key_id, home)?;
            Some(RegionalKey { region: region.to_owned(), key_id, client: self.client(region) })
        });
        let mut candidates: Vec<_> = candidates.collect();
        if let Some(found_in) = lock(&self.found_in).get(key_id) {
            candidates.sort_by_key(|candidate| candidate.region != *found_in);
        }
        candidates
    }

    /// Returns the first region to try for the key.
    pub(super) fn first_of(&self, key_id: &str) -> Option<String> {
        self.candidates(key_id).into_iter().next().map(|candidate| candidate.region)
    }

    /// Tries `call` on each candidate and returns the first success. If all fail, returns the last error with the
    /// earlier ones appended.
    pub(super) async fn ask<T, Calling>(
        &self,
        key_id: &str,
        candidates: Vec<RegionalKey>,
        call: impl Fn(RegionalKey) -> Calling,
    ) -> Result<T, KmsError>
    where
        Calling: Future<Output = Result<T, KmsError>>,
    {
        let mut refused: Option<KmsError> = None;
        for candidate in candidates {
            let region = candidate.region.clone();
            match (call(candidate).await, refused) {
                (Ok(answer), None) => return Ok(answer),
                (Ok(answer), Some(_)) => {
                    self.remember(key_id, region);
                    return Ok(answer);
                }
                (Err(error), _) if !may_be_elsewhere(&error) => return Err(error),
                (Err(error), None) => refused = Some(error),
                (Err(error), Some(before)) => refused = Some(after(error, &before)),
            }
        }
        Err(refused.unwrap_or_else(|| KmsError::Misconfigured { detail: format!("no region has {key_id}") }))
    }

    fn remember(&self, key_id: &str, region: String) {
        let mut found_in = lock(&self.found_in);
        if found_in.len() < REMEMBERED_MAX || found_in.contains_key(key_id) {
            found_in.insert(key_id.to_owned(), region);
        }
    }

    fn client(&self, region: &str) -> Client {
        if region == self.home() {
            return self.home.clone();
        }
        let mut others = lock(&self.others);
        if let Some(client) = others.get(region) {
            return client.clone();
        }
        let config = self.home.config().to_builder().region(Region::new(region.to_owned()));
        let client = Client::from_conf(config.build());
        if others.len() < REMEMBERED_MAX {
            others.insert(region.to_owned(), client.clone());
        }
        client
    }
}

/// Returns whether to try another region. Throttling and tampering errors do not trigger failover.
fn may_be_elsewhere(error: &KmsError) -> bool {
    !matches!(error, KmsError::Tampered { .. } | KmsError::Unavailable { outage: Outage::Throttled, .. })
}

/// Appends the previous region's error to `error`.
fn after(error: KmsError, before: &KmsError) -> KmsError {
    let with = |detail: String| format!("{detail}; before that, {before}");
    match error {
        KmsError::Unavailable { outage, detail } => KmsError::Unavailable { outage, detail: with(detail) },
        KmsError::Misconfigured { detail } => KmsError::Misconfigured { detail: with(detail) },
        KmsError::Tampered { detail } => KmsError::Tampered { detail: with(detail) },
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
