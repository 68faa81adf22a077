//! Gets the values with which the program starts.

use std::mem;
use std::time::Duration;

use hyperion_vault_api::client::Client;

use super::RunArgs;
use super::cache::{Cache, is_outage};
use crate::collection::ReadError;
use crate::duration::format_secs;
use crate::output::report_error;
use crate::secret::omissions;
use crate::sources::{Naming, Snapshot, Sources, Value, Values};

/// With a usable cache, there is no need to wait for a server that is still starting.
const CACHED_UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads the sources, and warns about secrets that the user may expect but the program will not get.
pub(super) async fn from_vault(
    args: &RunArgs,
    sources: &Sources,
    client: &Client,
) -> Result<Snapshot, ReadError> {
    let snapshot = sources.clone().read(client.clone(), Naming::Variables).await?;
    let needs_token = !sources.leases.is_empty() || !sources.certificates.is_empty();
    for warning in omissions::hidden_folders(client, snapshot.collections(), "passed", needs_token).await {
        report_error(&warning);
    }
    // If an override is inaccessible, the program silently gets the value of an earlier layer.
    if args.all.is_empty() {
        for collection in snapshot.collections().iter().skip(1) {
            omissions::warn(client, collection, "passed").await;
        }
    }
    Ok(snapshot)
}

/// Leases and certificates are still empty in the values. There is no snapshot if they come from the cache.
pub(super) async fn from_vault_or_cache(
    args: &RunArgs,
    sources: &Sources,
    client: &Client,
    cache: Option<&Cache>,
) -> anyhow::Result<(Vec<Value>, Option<Snapshot>)> {
    let cached = cache.map(Cache::load);
    let client = match cached {
        Some(Ok(_)) => client.clone().reaching_within(CACHED_UNREACHABLE_TIMEOUT),
        _ => client.clone(),
    };
    let failure = match from_vault(args, sources, &client).await {
        Ok(mut snapshot) => {
            let values = mem::replace(&mut snapshot.values, Ok(Values::default()))?;
            return Ok((values.list, Some(snapshot)));
        }
        Err(failure) => failure,
    };
    // The entry may have expired during the attempt.
    match cache.zip(cached).map(|(cache, cached)| (cache, cached.and_then(|_| cache.load()))) {
        Some((cache, _)) if !is_outage(&failure.error) => cache.erase_if_refused(&failure.error),
        Some((_, Ok((values, age)))) => {
            let age = format_secs(age.get());
            report_error(&format!(
                "warning: starting with values that were cached {age} ago: {}",
                failure.error
            ));
            return Ok((values, None));
        }
        Some((_, Err(reason))) => report_error(&format!("cannot use the cache: {reason:#}")),
        None => {}
    }
    Err(failure.hinted())
}
