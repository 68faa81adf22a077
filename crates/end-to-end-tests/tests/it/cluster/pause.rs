//! A node is paused for longer than the election timeout and then resumed.

use std::time::Duration;

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Cluster;
use super::client::{Attempt, Client};
use super::writers::{WriteResults, Writers, create_many};
use crate::vault::expect;

/// More than twice the maximum election timeout.
const PAUSE: Duration = Duration::from_secs(3);
const LOAD: Duration = Duration::from_millis(500);
const CLIENTS_PER_NODE: usize = 4;

/// Results from clients that each use one node and never retry.
#[derive(Debug, Default)]
struct Outcomes {
    done: usize,
    unavailable: usize,
    /// Timeouts and connection failures.
    broken: Vec<String>,
}

impl Outcomes {
    fn merge(mut self, other: Outcomes) -> Outcomes {
        self.done += other.done;
        self.unavailable += other.unavailable;
        self.broken.extend(other.broken);
        self
    }
}

/// Requests sent directly to the paused leader wait for it to resume. Forwarded requests move to the new leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_complete_during_leader_pause() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let stop = CancellationToken::new();
    let mut clients = JoinSet::new();
    for id in cluster.running() {
        for number in 0..CLIENTS_PER_NODE {
            let (client, prefix) = (cluster.client_for(&[id]), format!("in-flight/{id}/{number}"));
            clients.spawn(create_until(client, prefix, stop.clone()));
        }
    }
    sleep(LOAD).await;
    cluster.pause(leader);
    let rest = cluster.others(&[leader]);
    tokio::join!(cluster.leader_among(&rest), sleep(PAUSE));
    cluster.resume(leader);
    sleep(LOAD).await;
    stop.cancel();
    let outcomes = clients.join_all().await.into_iter().fold(Outcomes::default(), Outcomes::merge);
    println!("{outcomes:?}");
    assert_eq!(outcomes.broken, Vec::<String>::new(), "{} others were answered", outcomes.done);
    assert!(outcomes.done > 0);
    cluster.wait_ready(leader).await;
    cluster.expect_equal_state(&WriteResults::default()).await;
}

async fn create_until(client: Client, prefix: String, stop: CancellationToken) -> Outcomes {
    let mut outcomes = Outcomes::default();
    for number in 0.. {
        let body = json!({"name": format!("{prefix}/{number}"), "kind": "manual", "value": "x"});
        match client.attempt(Method::POST, "/v1/secrets", &[], &body).await {
            Attempt::Completed { status, .. } => {
                assert_eq!(status, 201, "{body}");
                outcomes.done += 1;
            }
            Attempt::Unavailable => outcomes.unavailable += 1,
            Attempt::Refused => outcomes.broken.push("refused".to_owned()),
            Attempt::Broken(how) => outcomes.broken.push(how),
        }
        if stop.is_cancelled() {
            break;
        }
    }
    outcomes
}

/// The resumed node handles queued requests while it still considers itself the leader, so it must check with a quorum.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_leader_serves_no_stale_linearizable_read() {
    const READS: usize = 16;
    let cluster = Cluster::start(3).await;
    create_many(&cluster.client(), "read", 1, 1, 0).await;
    for version in 2..=3 {
        let old = cluster.leader().await;
        let rest = cluster.others(&[old]);
        cluster.pause(old);
        let new = cluster.leader_among(&rest).await;
        let write = cluster.admin(new, Method::PUT, "/v1/secrets/read/0").json(&json!({"value": "new"}));
        assert_eq!(expect(write, 200).await["version"], version);
        let client = cluster.client_for(&[old]);
        let reading = (0..READS).map(|_| {
            let client = client.clone();
            tokio::spawn(async move {
                let path = "/v1/secrets/read/0?consistency=linearizable";
                client.attempt(Method::GET, path, &[], &Value::Null).await
            })
        });
        let reading: Vec<_> = reading.collect();
        sleep(LOAD).await;
        cluster.resume(old);
        for response in join_all(reading).await {
            match response.unwrap() {
                Attempt::Completed { status, body, .. } => {
                    assert_eq!((status, &body["version"]), (200, &json!(version)), "{body}");
                }
                Attempt::Unavailable => {}
                other => panic!("{other:?}"),
            }
        }
        cluster.wait_ready(old).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_follower_catches_up() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let [paused, other] = cluster.others(&[leader])[..] else { unreachable!() };
    let writers = Writers::start(&cluster.client_for(&[leader, other]), "load", 2);
    cluster.pause(paused);
    sleep(PAUSE).await;
    cluster.resume(paused);
    cluster.wait_voter(paused).await;
    let written = writers.stop().await;
    written.expect_no_failure();
    assert_eq!(written.stats.unavailable, 0);
    assert_eq!(cluster.leader().await, leader);
    cluster.expect_equal_state(&written).await;
}
