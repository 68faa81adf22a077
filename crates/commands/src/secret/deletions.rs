//! Identifies the secrets that were deleted together.
//!
//! The server records each deletion separately. `secret delete` and the web UI delete a folder's secrets in name order,
//! so one deletion of a folder appears as an ascending run by one author without a pause.

use std::time::Duration;

use anyhow::Context;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::DeletedSecret;
use hyperion_vault_api::time::parse_rfc3339;
use tokio::time::sleep;

/// The shortest pause that separates two deletions.
const PAUSE_MS: u64 = 2_000;

/// Splits the secrets into those of the latest deletion and all older ones. Both lists are in order of deletion.
pub(super) fn split_latest(
    deleted: Vec<DeletedSecret>,
) -> anyhow::Result<(Vec<DeletedSecret>, Vec<DeletedSecret>)> {
    let timed = deleted.into_iter().map(|secret| {
        let at =
            parse_rfc3339(&secret.deleted_at).ok().context("the server returned an invalid deletion time")?;
        Ok((at.as_unix_ms(), secret))
    });
    let mut timed = timed.collect::<anyhow::Result<Vec<_>>>()?;
    timed.sort_by(|(at, secret), (other_at, other)| (at, &secret.name).cmp(&(other_at, &other.name)));
    let mut runs = timed.chunk_by(|(at, secret), (next_at, next)| {
        next_at - at < PAUSE_MS && secret.name < next.name && secret.deleted_by == next.deleted_by
    });
    let start = timed.len() - runs.next_back().map_or(0, <[_]>::len);
    let mut older: Vec<_> = timed.into_iter().map(|(_, secret)| secret).collect();
    Ok((older.split_off(start), older))
}

/// Waits if deleting `first` right away could appear to continue an earlier deletion in the folder.
pub(super) async fn separate_from_previous(client: &Client, folder: &str, first: &str) {
    // If this fails, so will the deletion, with a better message.
    let deleted = client.deleted_secrets(folder).await.unwrap_or_default();
    let latest = split_latest(deleted).ok().and_then(|(mut latest, _)| latest.pop());
    if latest.is_some_and(|latest| latest.name.as_str() < first) {
        sleep(Duration::from_millis(PAUSE_MS)).await;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn latest(deleted: &[(&str, &str, &str)]) -> Vec<String> {
        let deleted = deleted.iter().map(|(name, secs, by)| {
            let at = format!("2026-01-01T00:00:{secs}Z");
            let secret = json!({"name": name, "id": "", "version": 1, "deleted_at": at, "deleted_by": by, "kept_until": at});
            serde_json::from_value(secret).unwrap()
        });
        split_latest(deleted.collect()).unwrap().0.into_iter().map(|secret| secret.name).collect()
    }

    #[test]
    fn pause_author_and_order_separate_deletions() {
        let folder = [("d", "12.900", "ada"), ("c", "11", "ada"), ("b", "11", "ada")];
        for older in
            [("a", "09", "ada"), ("a", "10.999", "bob"), ("z", "10.999", "ada"), ("b", "10.999", "ada")]
        {
            assert_eq!(latest(&[&folder[..], &[older]].concat()), ["b", "c", "d"], "{older:?}");
        }
        assert!(latest(&[]).is_empty());
    }
}
