//! Tests the space amplification of the data files.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::fixture::*;

/// Secret counts for normal runs and for `VAULT_TEST_LONG=1`.
const SECRETS: u64 = 5_000;
const SECRETS_LONG: u64 = 20_000;
const CLIENTS: usize = 32;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_stay_below_four_times_row_size() {
    let directory = tempfile::tempdir().unwrap();
    let node = Arc::new(start(config(), directory.path()).await);
    let next = Arc::new(AtomicU64::new(0));
    #[expect(clippy::disallowed_methods, reason = "test-only environment variable")]
    let secrets = if std::env::var_os("VAULT_TEST_LONG").is_some() { SECRETS_LONG } else { SECRETS };
    let clients: Vec<_> = (0..CLIENTS)
        .map(|_| {
            let (node, next) = (Arc::clone(&node), Arc::clone(&next));
            tokio::spawn(async move {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= secrets {
                        return;
                    }
                    node.propose(create(number, 216)).await.unwrap();
                }
            })
        })
        .collect();
    for client in clients {
        client.await.unwrap();
    }
    let row_bytes: u64 = rows(&node.view()).iter().map(|(key, value)| (key.len() + value.len()) as u64).sum();
    let file_bytes = || node.stats().log_file_bytes.get() + node.stats().state_file_bytes.get();
    let running = file_bytes();
    assert!(running < 4 * row_bytes, "{running} bytes of files for {row_bytes} of rows while running");
    node.shutdown().await.unwrap();
    let stopped = file_bytes();
    assert!(stopped < 3 * row_bytes, "{stopped} bytes of files for {row_bytes} of rows after a stop");
}
