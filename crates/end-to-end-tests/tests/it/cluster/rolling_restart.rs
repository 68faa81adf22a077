//! Planned restarts and leadership transfers must not fail requests.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Cluster;
use super::haproxy::{HaProxy, RELEASED_CONFIG, documented_config};
use super::writers::{WriteResults, Writers};
use crate::test_env;
use crate::vault::{ADMIN, expect};

const WRITERS: usize = 4;
const LOAD: Duration = Duration::from_millis(500);

/// Asserts that a client that retries only on 503 and refused connections would see no failure.
pub(super) fn expect_nothing_lost(written: &WriteResults) {
    written.expect_no_failure();
    assert_eq!(written.stats.broken, Vec::<String>::new());
    assert!(written.count() > WRITERS, "too little load: {}", written.count());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_restart_fails_no_requests() {
    let mut cluster = Cluster::start(3).await;
    let writers = Writers::start(&cluster.client(), "load", WRITERS);
    sleep(LOAD).await;
    for id in 1..=3 {
        assert_eq!(cluster.terminate(id).await.code(), Some(0));
        let log = cluster.node(id).log();
        let (_, shutdown) = log.rsplit_once("SIGTERM: stopping").unwrap();
        assert!(!shutdown.contains(r#""target":"openraft"#), "a clean shutdown logged an error: {shutdown}");
        cluster.start_node(id).await;
        cluster.wait_voter(id).await;
    }
    let written = writers.stop().await;
    expect_nothing_lost(&written);
    cluster.expect_equal_state(&written).await;
}

/// Writes on a kept connection and reads back on a new one, without ever retrying.
pub(super) async fn write_and_read(
    kept: reqwest::Client,
    new: reqwest::Client,
    url: String,
    stop: CancellationToken,
) -> u64 {
    let mut count = 0;
    while !stop.is_cancelled() {
        count += 1;
        expect(kept.post(&url).bearer_auth(ADMIN).json(&json!({"data": {"count": count}})), 200).await;
        assert_eq!(expect(new.get(&url).bearer_auth(ADMIN), 200).await["data"]["data"]["count"], count);
        sleep(Duration::from_millis(50)).await;
    }
    count
}

/// Regression test: the listener closed before HAProxy had noticed. Each restart takes the 5 s that the node waits for
/// it, so only the long variant restarts the followers too, and repeats this with the released configuration.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_behind_haproxy_fails_no_requests() {
    let Some(mut cluster) = Cluster::prepare_for_haproxy(3) else { return };
    cluster.start_all().await;
    cluster.expect_one_cluster().await;
    let released = test_env::long().then(|| RELEASED_CONFIG.to_owned());
    for config in [documented_config()].into_iter().chain(released) {
        let proxy = HaProxy::start(&cluster, &config).await;
        let stop = CancellationToken::new();
        let mut clients = JoinSet::new();
        for host in 2..5 {
            let kept = proxy.client(host).http1_only().build().unwrap();
            let new = proxy.client(host).pool_max_idle_per_host(0).build().unwrap();
            clients.spawn(write_and_read(
                kept,
                new,
                proxy.url(&format!("/v1/secret/data/{host}")),
                stop.clone(),
            ));
        }
        // HAProxy spreads its first checks over their interval.
        sleep(Duration::from_secs(2)).await;
        for id in if test_env::long() { cluster.running() } else { vec![cluster.leader().await] } {
            assert_eq!(cluster.terminate(id).await.code(), Some(0));
            let dropped = format!("vault-{id} is DOWN, reason: Layer7 wrong status, code: 503");
            assert!(proxy.log().contains(&dropped), "{}", proxy.log());
            cluster.start_node(id).await;
            cluster.wait_voter(id).await;
        }
        stop.cancel();
        assert!(clients.join_all().await.iter().all(|count| *count > 3), "too little load");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_transfer_fails_no_requests() {
    const HAND_OVERS: usize = 5;
    let cluster = Cluster::start(3).await;
    let writers = Writers::start(&cluster.client(), "load", WRITERS);
    for _ in 0..HAND_OVERS {
        sleep(LOAD).await;
        let leader = cluster.leader().await;
        expect(cluster.admin(leader, Method::POST, "/v1/admin/cluster/step-down"), 200).await;
        cluster.leader_among(&cluster.others(&[leader])).await;
    }
    let written = writers.stop().await;
    expect_nothing_lost(&written);
    assert_eq!(written.stats.unavailable, 0, "in-flight requests must complete or be forwarded");
    cluster.expect_equal_state(&written).await;
}
