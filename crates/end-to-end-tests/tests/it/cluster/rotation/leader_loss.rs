//! The leader is killed at each step of a rotation, and the next leader resumes it.

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;

use super::{NEVER_DUE_SECS, RotationFixture};
use crate::rotation::PAUSE;
use crate::test_env;

/// The node that pauses at the failpoint and is killed.
const KILLED: u64 = 1;
const ROUNDS_LONG: u64 = 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_crash_after_prepare() {
    killed_at("prepared").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_crash_after_attempt_starts() {
    killed_at("begun").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_crash_after_database_update() {
    killed_at("applied").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_crash_after_promotion() {
    killed_at("promoted").await;
}

/// Repeats 20 times if `VAULT_TEST_LONG=1`.
async fn killed_at(step: &str) {
    let mut fixture = RotationFixture::start_with(|cluster| cluster.set(KILLED, PAUSE, step)).await;
    let rounds = if test_env::long() { ROUNDS_LONG } else { 1 };
    let mut longest = Duration::ZERO;
    for version in 2..=rounds + 1 {
        fixture.cluster.make_leader(KILLED).await;
        fixture.stop_at(step).await;
        fixture.cluster.kill(KILLED);
        let killed = Instant::now();
        fixture.expect_done(version).await;
        longest = longest.max(killed.elapsed());
        if version <= rounds {
            fixture.cluster.start_node(KILLED).await;
            fixture.cluster.wait_voter(KILLED).await;
        }
    }
    println!("killed at {step}: recovered within {longest:.1?}");
}

impl RotationFixture {
    /// Triggers a rotation, waits for it to pause at `step`, and checks whether the current password works.
    async fn stop_at(&self, step: &str) {
        self.change(KILLED, json!({"rotation_interval_secs": 1})).await;
        self.cluster.nodes[&KILLED].wait_for_log(&format!("rotation paused: {step}")).await;
        self.change(KILLED, json!({"rotation_interval_secs": NEVER_DUE_SECS})).await;
        let is_applied_alone = step == "applied";
        assert_eq!(self.can_log_in(&self.password(KILLED).await), !is_applied_alone, "at {step}");
    }
}
