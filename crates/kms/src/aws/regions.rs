//! Per-region KMS clients and region selection.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Mutex, MutexGuard, PoisonError};

use aws_config::Region;
use aws_sdk_kms::Client;

use super::key_name::{arn_region, key_id_in_region};
use crate::provider::{KmsError, Outage};

/// Maximum number of cached clients, and of cached key locations. AWS has about 40 regions.
const CACHE_ENTRIES_MAX: usize = 64;

pub(super) struct Regions {
    /// Client for the default region.
    home: Client,
    others: Mutex<HashMap<String, Client>>,
    /// For each multi-Region key, the region that succeeded after another one failed.
    failover_regions: Mutex<HashMap<String, String>>,
}

/// A candidate region for a key, with the key's identifier in that region.
pub(super) struct RegionalKey {
    pub(super) region: String,
    pub(super) key_id: String,
    pub(super) client: Client,
}

impl Regions {
    pub(super) fn new(home: Client) -> Regions {
        Regions { home, others: Mutex::default(), failover_regions: Mutex::default() }
    }

    pub(super) fn home(&self) -> &str {
        self.home.config().region().map_or("", Region::as_ref)
    }

    /// Returns the regions to try, in order. A local replica is preferred over the ARN's region, which may be distant
    /// or unavailable, unless an earlier failover selected that region.
    pub(super) fn candidates(&self, key_id: &str) -> Vec<RegionalKey> {
        let home = self.home();
        let key_region = arn_region(key_id).filter(|key_region| *key_region != home);
        let candidates = std::iter::once(home).chain(key_region).filter_map(|region| {
            let key_id = key_id_in_region(region, key_id, home)?;
            Some(RegionalKey { region: region.to_owned(), key_id, client: self.client(region) })
        });
        let mut candidates: Vec<_> = candidates.collect();
        if let Some(failover_regions) = lock(&self.failover_regions).get(key_id) {
            candidates.sort_by_key(|candidate| candidate.region != *failover_regions);
        }
        candidates
    }

    /// Returns the first region to try for the key.
    pub(super) fn preferred_region(&self, key_id: &str) -> Option<String> {
        self.candidates(key_id).into_iter().next().map(|candidate| candidate.region)
    }

    /// Tries `call` on each candidate and returns the first success. Throttling and tampering errors are returned
    /// immediately. If all candidates fail, returns the last error with the earlier ones appended.
    pub(super) async fn call_with_failover<T, Fut>(
        &self,
        key_id: &str,
        candidates: Vec<RegionalKey>,
        call: impl Fn(RegionalKey) -> Fut,
    ) -> Result<T, KmsError>
    where
        Fut: Future<Output = Result<T, KmsError>>,
    {
        let mut last_error: Option<KmsError> = None;
        for candidate in candidates {
            let region = candidate.region.clone();
            match (call(candidate).await, last_error) {
                (Ok(response), None) => return Ok(response),
                (Ok(response), Some(_)) => {
                    self.remember(key_id, region);
                    return Ok(response);
                }
                (Err(error), _) if !should_fail_over(&error) => return Err(error),
                (Err(error), None) => last_error = Some(error),
                (Err(error), Some(previous)) => last_error = Some(append_previous(error, &previous)),
            }
        }
        Err(last_error.unwrap_or_else(|| KmsError::Misconfigured {
            detail: format!("no region is available for {key_id}"),
        }))
    }

    fn remember(&self, key_id: &str, region: String) {
        let mut failover_regions = lock(&self.failover_regions);
        if failover_regions.len() < CACHE_ENTRIES_MAX || failover_regions.contains_key(key_id) {
            failover_regions.insert(key_id.to_owned(), region);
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
        if others.len() < CACHE_ENTRIES_MAX {
            others.insert(region.to_owned(), client.clone());
        }
        client
    }
}

/// Returns whether to try another region. Throttling and tampering errors do not trigger failover.
fn should_fail_over(error: &KmsError) -> bool {
    !matches!(error, KmsError::Tampered { .. } | KmsError::Unavailable { outage: Outage::Throttled, .. })
}

/// Appends the previous region's error to `error`.
fn append_previous(error: KmsError, previous: &KmsError) -> KmsError {
    let with = |detail: String| format!("{detail}; previous region: {previous}");
    match error {
        KmsError::Unavailable { outage, detail } => KmsError::Unavailable { outage, detail: with(detail) },
        KmsError::Misconfigured { detail } => KmsError::Misconfigured { detail: with(detail) },
        KmsError::Tampered { detail } => KmsError::Tampered { detail: with(detail) },
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
