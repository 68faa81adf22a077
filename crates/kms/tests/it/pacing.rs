//! Calls to a throttling provider are paced, with a paused clock.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use hyperion_vault_kms::{Backend, KeyProvider, KmsRetryConfig, Outage, RetryingKeyProvider};
use tokio::time::{Instant, sleep};

use crate::fixture::{context, entropy};
use crate::scripted::{Behavior, MockProvider, RecordingObserver, outage};

fn node(provider: &Arc<MockProvider>) -> impl Backend + use<> {
    let observer = Arc::new(RecordingObserver::default());
    RetryingKeyProvider::new(Arc::clone(provider), KmsRetryConfig { retries_max: 5 }, entropy(), observer)
}

/// Spreads the calls over the nodes, and returns how many failed.
async fn failures(nodes: &[impl KeyProvider], calls: usize, clients: usize) -> usize {
    let context = context("a", 1);
    let results = stream::iter(nodes.iter().cycle().take(calls)).map(|node| node.generate_data_key(&context));
    results.buffer_unordered(clients).filter(|result| std::future::ready(result.is_err())).count().await
}

/// Regression test: 2,000 reads made 5,458 calls, and 14% of them failed.
#[tokio::test(start_paused = true)]
async fn stays_close_to_a_shared_quota() {
    for (quota, node_count, clients) in [(100, 1, 64), (100, 3, 64), (30, 3, 16), (500, 1, 200)] {
        let provider = Arc::new(MockProvider::new([], Behavior::Succeed));
        provider.set_latency(Duration::from_millis(20));
        provider.set_quota(quota);
        let nodes: Vec<_> = (0..node_count).map(|_| node(&provider)).collect();
        let started = Instant::now();
        let failed = failures(&nodes, 2_000, clients).await;
        let rate = 2_000.0 / started.elapsed().as_secs_f64();
        let case = format!(
            "quota {quota}, {node_count} nodes: {} calls, {failed} failed, {rate:.0}/s",
            provider.calls()
        );
        assert!(failed == 0 && provider.calls() < 2_400 && rate > f64::from(quota) * 0.75, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn retries_add_no_load_and_pacing_ends_with_the_throttling() {
    let provider = Arc::new(MockProvider::new([], outage(Outage::Throttled)));
    provider.set_latency(Duration::from_millis(20));
    let nodes = [node(&provider)];
    assert_eq!(failures(&nodes, 2_000, 200).await, 2_000);
    assert!(provider.calls() < 400, "{}", provider.calls());

    provider.set_fallback(Behavior::Succeed);
    sleep(Duration::from_secs(5)).await;
    let started = Instant::now();
    assert_eq!(failures(&nodes, 64, 64).await, 0);
    assert_eq!(started.elapsed(), Duration::from_millis(20));
}

#[tokio::test(start_paused = true)]
async fn has_no_spare_capacity_while_calls_wait_or_the_circuit_is_open() {
    let provider = Arc::new(MockProvider::new([], Behavior::Succeed));
    provider.set_latency(Duration::from_millis(20));
    let nodes = [node(&provider)];
    let has_capacity_during = async |calls, clients, after_ms| {
        let look = async {
            sleep(Duration::from_millis(after_ms)).await;
            nodes[0].has_spare_capacity()
        };
        tokio::join!(failures(&nodes, calls, clients), look).1
    };
    assert!(has_capacity_during(100, 16, 10).await);
    assert!(!has_capacity_during(100, 64, 10).await, "most slots are taken");
    sleep(Duration::from_secs(2)).await;
    provider.set_quota(20);
    assert!(!has_capacity_during(200, 16, 2_000).await, "calls are paced");
    assert!(nodes[0].has_spare_capacity());

    sleep(Duration::from_secs(5)).await;
    provider.set_fallback(outage(Outage::Unreachable));
    assert_eq!(failures(&nodes, 8, 8).await, 8);
    assert!(!nodes[0].has_spare_capacity());
}
