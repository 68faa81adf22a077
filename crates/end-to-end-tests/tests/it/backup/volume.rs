//! Large backups and restores run in constant memory.

use std::time::Duration;

use futures::StreamExt;
use futures::stream;
use reqwest::Method;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::time::Instant;

use crate::test_env;
use crate::vault::{Vault, expect, resident_bytes};

/// Allowed memory growth once the page cache is full, regardless of the number of secrets.
const GROWTH_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Size limit of the page cache. With few secrets, the copy staged by a restore can still grow the cache.
const CACHE_BYTES: u64 = 16 * 1024 * 1024;
const SECRETS: usize = 5_000;
const SECRETS_LONG: usize = 1_000_000;

async fn create_all(vault: &Vault, count: usize) {
    let created = stream::iter(0..count).map(|number| async move {
        let body = json!({"name": format!("many/{number:07}"), "kind": "manual", "value": format!("value {number}")});
        vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    });
    created.buffer_unordered(64).count().await;
}

/// Returns the server's peak memory growth in bytes while `work` runs, and the result of `work`.
async fn growth<T>(vault: &Vault, work: impl Future<Output = T>) -> (u64, T) {
    let (pid, before) = (vault.pid(), resident_bytes(vault.pid()));
    let mut peak = before;
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return (peak.saturating_sub(before), done),
            () = tokio::time::sleep(Duration::from_millis(20)) => peak = peak.max(resident_bytes(pid)),
        }
    }
}

/// Uses a million secrets with `VAULT_TEST_LONG=1`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: cargo xtask soak volume"]
async fn backup_and_restore_use_bounded_memory() {
    let count = if test_env::long() { SECRETS_LONG } else { SECRETS };
    let vault = Vault::start(&[]);
    create_all(&vault, count).await;
    let path = vault.home().join("backup.jsonl");
    let (cache, _) = growth(&vault, save(&vault, &path)).await;
    println!("page cache grew by {cache} bytes");
    assert!(cache < GROWTH_BYTES_MAX + CACHE_BYTES, "the first backup took {cache} bytes");
    let started = Instant::now();
    let (grown, bytes) = growth(&vault, save(&vault, &path)).await;
    println!("backup of {count}: {bytes} bytes in {:?}, memory grew by {grown}", started.elapsed());
    assert!(grown < GROWTH_BYTES_MAX, "backing up took {grown} bytes");
    vault.expect(Method::DELETE, "/v1/secrets/many/0000000", json!(null), 204).await;

    // Restore only once in the long run, where cleaning up the replaced state takes minutes.
    for is_cache_full in if test_env::long() { vec![true] } else { vec![false, true] } {
        let started = Instant::now();
        let upload = async {
            let file = tokio_util::io::ReaderStream::new(tokio::fs::File::open(&path).await.unwrap());
            super::restore(&vault, "", reqwest::Body::wrap_stream(file)).await
        };
        let (grown, response) = growth(&vault, upload).await;
        println!("restore of {count} in {:?}, memory grew by {grown}", started.elapsed());
        assert_eq!(response.status(), 204);
        let allowance = if is_cache_full { 0 } else { CACHE_BYTES };
        assert!(grown < GROWTH_BYTES_MAX + allowance, "restoring took {grown} bytes");
    }
    let last = count - 1;
    for number in [0, count / 2, last] {
        let read = expect(vault.request(Method::GET, &format!("/v1/secrets/many/{number:07}")), 200).await;
        assert_eq!(read["value"], format!("value {number}"));
    }
}

/// Streams a backup to `path` and returns its size in bytes.
async fn save(vault: &Vault, path: &std::path::Path) -> u64 {
    let response = vault.admin(Method::GET, "/v1/backup").send().await.unwrap();
    let (mut chunks, mut bytes) = (response.bytes_stream(), 0);
    let mut file = tokio::fs::File::create(path).await.unwrap();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.unwrap();
        bytes += chunk.len() as u64;
        file.write_all(&chunk).await.unwrap();
    }
    file.flush().await.unwrap();
    bytes
}
