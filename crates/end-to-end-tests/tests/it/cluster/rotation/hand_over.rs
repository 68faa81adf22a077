//! Leadership changes while a rotation is blocked in the database.

use std::collections::BTreeMap;

use reqwest::Method;
use serde_json::Value;
use tokio::task::JoinHandle;

use super::RotationFixture;
use crate::audit_log::records_at;
use crate::cluster::until;
use crate::cluster::writers::WriteResults;
use crate::postgres_server::OpenSession;
use crate::rotation::SECRET;
use crate::vault::expect;

const SESSIONS: &str = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'hyperion-vault'";
/// Counts the server's sessions that are waiting for a lock.
const WAITING: &str = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'hyperion-vault' AND wait_event_type = 'Lock'";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotation_survives_step_down() {
    let fixture = RotationFixture::start().await;
    let old = fixture.cluster.leader().await;
    let (held, pending) = fixture.start_blocked_rotation(old).await;
    expect(fixture.cluster.admin(old, Method::POST, "/v1/admin/cluster/step-down"), 200).await;
    fixture.expect_taken_over(old).await;
    drop(held);
    fixture.expect_done(2).await;
    fixture.expect_completed_elsewhere(old).await;
    assert_eq!(
        fixture.outcomes(old, "secret.rotate"),
        Vec::<String>::new(),
        "the old leader must abandon the rotation"
    );
    fixture.expect_valid_response(pending).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotation_survives_leader_pause() {
    let fixture = RotationFixture::start().await;
    let old = fixture.cluster.leader().await;
    let (held, pending) = fixture.start_blocked_rotation(old).await;
    fixture.cluster.pause(old);
    fixture.expect_taken_over(old).await;
    drop(held);
    let others = fixture.cluster.others(&[old]);
    until("the others are done", async || {
        let read = fixture.cluster.request(others[0], Method::GET, SECRET).send().await.ok()?;
        (read.json::<Value>().await.ok()?["version"] == 2).then_some(())
    })
    .await;
    fixture.cluster.resume(old);
    fixture.cluster.wait_ready(old).await;
    fixture.expect_done(2).await;
    fixture.expect_completed_elsewhere(old).await;
    fixture.expect_valid_response(pending).await;
    expect(fixture.cluster.admin(old, Method::POST, &format!("{SECRET}/rotate")), 200).await;
    fixture.expect_done(3).await;
    fixture.cluster.expect_equal_state(&WriteResults::default()).await;
}

impl RotationFixture {
    /// Requests a rotation at a follower, and blocks its SQL statement with an open transaction.
    async fn start_blocked_rotation(&self, leader: u64) -> (OpenSession, JoinHandle<(u16, Value)>) {
        let held = self.server.hold("BEGIN; ALTER ROLE app CONNECTION LIMIT 5");
        let follower = self.cluster.others(&[leader])[0];
        let request = self.cluster.admin(follower, Method::POST, &format!("{SECRET}/rotate"));
        let pending = tokio::spawn(async move {
            let response = request.send().await.unwrap();
            (response.status().as_u16(), response.json().await.unwrap())
        });
        until("the statement waits", async || (self.server.sql(WAITING) == "1").then_some(())).await;
        (held, pending)
    }

    /// Waits until another node starts a rotation attempt.
    async fn expect_taken_over(&self, old: u64) {
        let others = self.cluster.others(&[old]);
        self.cluster.leader_among(&others).await;
        until("another node resumes the rotation", async || {
            others.iter().any(|id| !self.outcomes(*id, "secret.apply").is_empty()).then_some(())
        })
        .await;
    }

    /// Asserts that the audit logs attribute the rotation to another node and not to the old leader.
    async fn expect_completed_elsewhere(&self, old: u64) {
        until("all database sessions have closed", async || (self.server.sql(SESSIONS) == "0").then_some(()))
            .await;
        let ended = |id: &u64| self.outcomes(*id, "secret.rotate").iter().any(|outcome| outcome == "ok");
        assert!(self.cluster.others(&[old]).iter().any(ended));
        until("the old leader's audit log shows no success", async || (!ended(&old)).then_some(())).await;
    }

    /// Returns the final audited outcome of each `action` by the node's rotation worker.
    fn outcomes(&self, id: u64, action: &str) -> Vec<String> {
        let records = records_at(&self.cluster.nodes[&id].audit_path()).into_iter();
        let own = records.filter(|record| record["action"] == action && record["actor"] == "system:rotation");
        let last: BTreeMap<_, _> = own
            .map(|record| (record["request_id"].to_string(), record["outcome"].as_str().unwrap().to_owned()))
            .collect();
        last.into_values().collect()
    }

    /// Asserts that the client received a working password or a 503.
    async fn expect_valid_response(&self, pending: JoinHandle<(u16, Value)>) {
        match pending.await.unwrap() {
            (200, rotated) => assert!(self.can_log_in(rotated["password"].as_str().unwrap())),
            (status, body) => assert_eq!(status, 503, "{body}"),
        }
    }
}
