//! Per-region KMS clients, and failover between the replicas of a multi-Region key.

use std::collections::HashMap;
use std::future::Future;
use std::time::Duration;

use aws_sdk_kms::config::Region;
use aws_sdk_kms::{Client, Config};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::key_name::{are_replicas, arn_region, key_id_in_region};
use crate::provider::{KmsError, Outage};
use crate::resilient::ATTEMPT_MAX;

/// Maximum number of cached clients, and of detours. AWS has about 40 regions.
const CACHE_ENTRIES_MAX: usize = 64;
/// How long a region may be silent before the next one is called too.
const SILENCE_MIN: Duration = Duration::from_millis(500);
/// How long another region goes first after the nearest one failed.
const DETOUR_AFTER_OUTAGE: Duration = Duration::from_secs(5);
/// The same after a refusal, which usually means that the nearest region has no replica.
const DETOUR_AFTER_REFUSAL: Duration = Duration::from_secs(60);
/// After a refusal at home, how long a call may take. It must end before the attempt does, or it would count as an outage.
const REFUSED_CALL_MAX: Duration = ATTEMPT_MAX.saturating_sub(Duration::from_millis(200));

pub(super) struct Regions {
    config: Config,
    /// The configured key ID, ARN or alias.
    current_key_id: String,
    /// By region.
    clients: Mutex<HashMap<String, Client>>,
    /// For each multi-Region key, a region that goes before the nearest one, and until when.
    detours: Mutex<HashMap<String, (String, Instant)>>,
}

/// A region to call, with the key's identifier in that region.
pub(super) struct RegionalKey {
    pub(super) region: String,
    pub(super) key_id: String,
    pub(super) client: Client,
}

impl Regions {
    pub(super) fn new(config: Config, current_key_id: &str) -> Regions {
        Regions {
            config,
            current_key_id: current_key_id.to_owned(),
            clients: Mutex::default(),
            detours: Mutex::default(),
        }
    }

    pub(super) fn home(&self) -> &str {
        self.config.region().map_or("", Region::as_ref)
    }

    /// Returns the regions in which the key can exist, nearest first: this node's, that of the configured replica, and
    /// the one in the key's ARN.
    pub(super) fn candidates(&self, key_id: &str) -> Vec<String> {
        let home = self.home();
        let configured =
            arn_region(&self.current_key_id).filter(|_| are_replicas(key_id, &self.current_key_id));
        let mut candidates: Vec<String> = Vec::new();
        for region in std::iter::once(home).chain(configured).chain(arn_region(key_id)) {
            if key_id_in_region(region, key_id, home).is_some()
                && !candidates.iter().any(|known| known == region)
            {
                candidates.push(region.to_owned());
            }
        }
        candidates
    }

    /// Returns the first success of `call` in any of the regions. The next region starts when the one before has failed
    /// or been silent for [`SILENCE_MIN`]. A silent region is not given up, because it may be the only one that works.
    /// Throttling and tampering errors are returned immediately. A refusal by this node's own region stands unless another
    /// region serves the call, so that an unreachable region cannot hide a revoked permission.
    pub(super) async fn call_with_failover<T, Fut>(
        &self,
        key_id: &str,
        mut regions: Vec<String>,
        call: impl Fn(RegionalKey) -> Fut,
    ) -> Result<T, KmsError>
    where
        Fut: Future<Output = Result<T, KmsError>>,
    {
        if let Some((detour, _)) =
            self.detours.lock().get(key_id).filter(|(_, until)| Instant::now() < *until)
        {
            regions.sort_by_key(|region| region != detour);
        }
        let mut waiting = regions.iter();
        let mut running = FuturesUnordered::new();
        let mut failure: Option<KmsError> = None;
        let mut home_refusal = None;
        let refusal_due = Instant::now() + REFUSED_CALL_MAX;
        loop {
            running.extend(waiting.next().map(|region| self.call_in(region, key_id, &call)));
            let patience = match (waiting.len(), &home_refusal) {
                (0, Some(_)) => refusal_due.saturating_duration_since(Instant::now()),
                (0, None) => Duration::MAX,
                _ => SILENCE_MIN,
            };
            let finished = match timeout(patience, running.next()).await {
                Ok(finished) => finished,
                Err(_) if waiting.len() > 0 => continue,
                Err(_) => None,
            };
            match finished {
                Some((region, Ok(response))) => {
                    if regions.first().is_some_and(|first| first != region) {
                        self.record_failover(key_id, region, failure.as_ref());
                    }
                    return Ok(response);
                }
                Some((_, Err(error))) if !should_fail_over(&error) => return Err(error),
                Some((region, Err(error))) => {
                    if region == self.home() && is_refusal_of_existing_key(&error) {
                        home_refusal = Some(error.clone());
                    }
                    failure = Some(combine(error, failure));
                }
                None => {
                    let refusals = failure.take_if(|error| matches!(error, KmsError::Misconfigured { .. }));
                    return Err(refusals.or(home_refusal).or(failure).unwrap_or_else(|| no_region(key_id)));
                }
            }
        }
    }

    async fn call_in<'a, T, Fut>(
        &self,
        region: &'a str,
        key_id: &str,
        call: &impl Fn(RegionalKey) -> Fut,
    ) -> (&'a str, Result<T, KmsError>)
    where
        Fut: Future<Output = Result<T, KmsError>>,
    {
        let result = async {
            let key_id = key_id_in_region(region, key_id, self.home()).ok_or_else(|| no_region(key_id))?;
            call(RegionalKey { region: region.to_owned(), key_id, client: self.client(region) }).await
        };
        (region, result.await)
    }

    /// Lets `region` go first for a while, after the region that went first has failed or been silent.
    fn record_failover(&self, key_id: &str, region: &str, cause: Option<&KmsError>) {
        let is_refusal = matches!(cause, Some(KmsError::Misconfigured { .. }));
        let now = Instant::now();
        let until = now + if is_refusal { DETOUR_AFTER_REFUSAL } else { DETOUR_AFTER_OUTAGE };
        let mut detours = self.detours.lock();
        detours.retain(|_, (_, until)| now < *until);
        if detours.len() < CACHE_ENTRIES_MAX || detours.contains_key(key_id) {
            detours.insert(key_id.to_owned(), (region.to_owned(), until));
        }
    }

    fn client(&self, region: &str) -> Client {
        let mut clients = self.clients.lock();
        if let Some(client) = clients.get(region) {
            return client.clone();
        }
        let client =
            Client::from_conf(self.config.to_builder().region(Region::new(region.to_owned())).build());
        if clients.len() < CACHE_ENTRIES_MAX {
            clients.insert(region.to_owned(), client.clone());
        }
        client
    }
}

/// Returns whether to try another region. Throttling and tampering errors do not trigger failover.
fn should_fail_over(error: &KmsError) -> bool {
    !matches!(error, KmsError::Tampered { .. } | KmsError::Unavailable { outage: Outage::Throttled, .. })
}

/// A region that says that it has no replica refuses nobody.
fn is_refusal_of_existing_key(error: &KmsError) -> bool {
    matches!(error, KmsError::Misconfigured { detail } if !detail.starts_with("NotFoundException"))
}

/// Joins the errors of two regions. The result is an outage if either is, because that region might have served the call.
fn combine(error: KmsError, earlier: Option<KmsError>) -> KmsError {
    let (decisive, other) = match earlier {
        None => return error,
        Some(earlier @ KmsError::Unavailable { .. }) => (earlier, error),
        Some(earlier) => (error, earlier),
    };
    let with = |detail: String| format!("{detail}; in another region: {other}");
    match decisive {
        KmsError::Unavailable { outage, detail } => KmsError::Unavailable { outage, detail: with(detail) },
        KmsError::Misconfigured { detail } => KmsError::Misconfigured { detail: with(detail) },
        KmsError::Tampered { detail } => KmsError::Tampered { detail: with(detail) },
    }
}

fn no_region(key_id: &str) -> KmsError {
    KmsError::Misconfigured { detail: format!("no region is available for {key_id}") }
}
