//! The grace period of a rotated password ends at the same time on all nodes.

use std::time::{Duration, SystemTime};

use futures::future::join_all;
use hyperion_vault_api::time::parse_rfc3339;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::RotationFixture;
use crate::rotation::{FIRST, SECRET};
use crate::vault::expect;

/// Leaves a slow machine time to finish the rotation and take samples before the period ends.
const GRACE_SECS: u64 = 8;
/// Tolerance for the cluster time, which nodes estimate from heartbeats.
const SLACK_MS: u64 = 500;
/// How long to keep sampling after the grace period ends.
const AFTERWARDS_MS: u64 = 1_500;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn grace_period_ends_simultaneously() {
    let fixture = RotationFixture::start().await;
    fixture.change(1, json!({"grace_period_secs": GRACE_SECS})).await;
    let rotated = expect(fixture.cluster.admin(2, Method::POST, &format!("{SECRET}/rotate")), 200).await;
    let new = rotated["password"].as_str().unwrap();
    let began_ms = time_ms(&rotated["created_at"]);
    let ends_ms = began_ms + GRACE_SECS * 1_000;
    let per_node = join_all((1..=3).map(|id| fixture.sample_until(id, new, ends_ms + AFTERWARDS_MS))).await;
    for (id, samples) in (1..).zip(per_node) {
        let [early, late] =
            [true, false].map(|valid| samples.iter().filter(move |sample| sample.valid == valid));
        assert!(early.clone().count() > 1 && late.clone().count() > 1, "node {id}: {samples:?}");
        assert!(early.clone().all(|sample| sample.sent_ms < ends_ms + SLACK_MS), "node {id}: {samples:?}");
        assert!(late.clone().all(|sample| sample.received_ms + SLACK_MS > ends_ms), "node {id}: {samples:?}");
        assert!(
            samples.is_sorted_by_key(|sample| !sample.valid),
            "node {id} accepted the password after it expired: {samples:?}"
        );
    }
    assert!(fixture.can_log_in(new));
}

/// One verification of the old password, with the Unix times of the request and the response.
#[derive(Debug)]
struct Sample {
    sent_ms: u64,
    received_ms: u64,
    valid: bool,
}

impl RotationFixture {
    /// Samples the old password's validity, and asserts that the new one stays valid.
    async fn sample_until(&self, id: u64, new: &str, until_ms: u64) -> Vec<Sample> {
        let mut samples = Vec::new();
        // The linearizable read waits until this node has applied the rotation.
        assert_eq!(self.password(id).await, new, "node {id}");
        while now_ms() < until_ms {
            let sent_ms = now_ms();
            let old = self.verify(id, FIRST).await;
            let received_ms = now_ms();
            let valid = old["valid"] == true;
            assert_eq!(old["version"], if valid { json!(1) } else { Value::Null });
            samples.push(Sample { sent_ms, received_ms, valid });
            assert_eq!(self.verify(id, new).await, json!({"valid": true, "version": 2}), "node {id}");
            sleep(SAMPLE_INTERVAL).await;
        }
        samples
    }

    async fn verify(&self, id: u64, password: &str) -> Value {
        let request = self.cluster.request(id, Method::POST, &format!("{SECRET}/verify"));
        expect(request.json(&json!({"value": password})), 200).await
    }
}

fn time_ms(time: &Value) -> u64 {
    parse_rfc3339(time.as_str().unwrap()).unwrap().as_unix_ms()
}

#[expect(clippy::disallowed_methods, reason = "the nodes use the system clock")]
fn now_ms() -> u64 {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    u64::try_from(since_epoch.as_millis()).unwrap()
}
