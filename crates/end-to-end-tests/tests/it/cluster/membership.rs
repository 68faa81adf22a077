//! Membership changes in a running cluster.

use hyperion_vault_core::state::FEATURE_LEVEL;
use reqwest::Method;
use serde_json::{Value, json};

use super::writers::{Writers, create_many};
use super::{Cluster, REQUEST_MAX, until};
use crate::test_env;
use crate::vault::expect;

const LARGE_BYTES: usize = 65_000;
const MIB: usize = 1_024 * 1_024;

impl Cluster {
    /// Adds a node as a learner.
    async fn admit(&self, id: u64) {
        self.wait_alive(id).await;
        let body = json!({"id": id, "address": self.raft_address(id)});
        let leader = self.leader().await;
        expect(self.admin(leader, Method::POST, "/v1/admin/cluster/nodes").json(&body), 201).await;
    }

    async fn promote(&self, id: u64) {
        let path = format!("/v1/admin/cluster/nodes/{id}/promote");
        let promotion = self.admin(self.leader().await, Method::POST, &path).timeout(REQUEST_MAX);
        expect(promotion, 200).await;
    }

    /// Returns the HTTP status.
    pub(super) async fn remove(&self, id: u64, query: &str) -> u16 {
        let path = format!("/v1/admin/cluster/nodes/{id}{query}");
        let response = self.admin(self.leader().await, Method::DELETE, &path).send().await.unwrap();
        response.status().as_u16()
    }
}

/// `VAULT_TEST_LONG=1` uses 100 MiB of state and enough entries that the new node needs a snapshot. The tests of
/// `raft` cover snapshot transfer on every run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaces_node_under_load() {
    let (state_bytes, small) = if test_env::long() { (100 * MIB, 4_500) } else { (4 * MIB, 100) };
    let mut cluster = Cluster::start(3).await;
    let client = cluster.client();
    let mut written = create_many(&client, "large", state_bytes / LARGE_BYTES, 8, LARGE_BYTES).await;
    written = written.merge(create_many(&client, "small", small, 32, 0).await);
    let writers = Writers::start_light(&client, "load", 2);

    cluster.prepare_node(4, &[1, 2, 3, 4]);
    cluster.spawn(4);
    cluster.admit(4).await;
    let learning = cluster.wait_status("node 4 has caught up", |status| status.is_caught_up(4)).await;
    assert_eq!(learning.node(4)["voter"], false, "a learner must be promoted explicitly");
    cluster.promote(4).await;
    cluster.wait_voter(4).await;
    cluster.wait_ready(4).await;

    let leaving = cluster.others(&[4, cluster.leader().await])[0];
    assert_eq!(cluster.remove(leaving, "").await, 204);
    let members = cluster.others(&[leaving]).into_iter().collect();
    let status = cluster.wait_status("a member has left", |status| status.members() == members).await;
    assert_eq!(status.voters(), members);
    cluster.kill(leaving);
    let load = writers.stop().await;
    load.expect_no_failure();
    cluster.expect_equal_state(&written.merge(load)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_preserves_quorum() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let [dead, alive] = cluster.others(&[leader])[..] else { unreachable!() };
    cluster.kill(dead);
    cluster
        .wait_status("the member is unreachable", |status| status.node(dead)["role"] == "unreachable")
        .await;
    assert_eq!(cluster.remove(alive, "").await, 409, "the removal would lose the quorum");
    assert_eq!(cluster.remove(9, "").await, 404);
    assert_eq!(cluster.remove(dead, "").await, 204);
    let mut written = create_many(&cluster.client_for(&[leader, alive]), "with-two", 5, 1, 0).await;

    cluster.wipe(dead);
    cluster.spawn(dead);
    cluster.admit(dead).await;
    cluster.wait_status("the node has caught up", |status| status.is_caught_up(dead)).await;
    cluster.promote(dead).await;
    cluster.expect_one_cluster().await;
    written = written.merge(create_many(&cluster.client(), "with-three", 5, 1, 0).await);
    cluster.expect_equal_state(&written).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_report_same_status() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    for queried_node in cluster.running() {
        let all_reported = async || {
            let status = cluster.status(queried_node).await?;
            // A heartbeat can predate the first entry that its node applied.
            let has_reported = |id: &u64| {
                status.node(*id)["role"] != "unreachable" && status.node(*id)["applied_index"].is_u64()
            };
            cluster.running().iter().all(has_reported).then_some(status)
        };
        let status = until("all nodes report an applied entry", all_reported).await;
        assert_eq!((status.leader(), status.quorum()), (Some(leader), true), "{status:?}");
        for id in cluster.running() {
            let node = status.node(id);
            assert_eq!(node["address"], cluster.raft_address(id));
            assert_eq!(node["role"], if id == leader { "leader" } else { "follower" }, "{node}");
            assert_eq!(
                (&node["voter"], &node["feature_level"]),
                (&json!(true), &json!(FEATURE_LEVEL)),
                "{node}"
            );
            assert_eq!(node["version"], env!("CARGO_PKG_VERSION"));
            let counts = ["term", "log_index", "applied_index", "lag", "last_contact_ms"];
            assert!(counts.iter().all(|count| node[count].is_u64()), "{node}");
            assert!(node["clock_skew_ms"].as_i64().unwrap().abs() < 1_000, "{node}");
        }
    }
    let anonymous = cluster.request(leader, Method::GET, "/v1/admin/cluster");
    assert_ne!(expect(anonymous, 401).await, Value::Null);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offboarding_names_a_node_that_was_removed_after_a_crash_as_a_gap() {
    let mut cluster = Cluster::prepare(3);
    (1..=3).for_each(|id| cluster.set(id, "VAULT_AUDIT_ANCHOR_SECS", "1"));
    cluster.start_all().await;
    let leader = cluster.leader().await;
    let leaving = cluster.others(&[leader])[0];
    let post =
        |id, path: &str, body: Value| cluster.admin(id, Method::POST, &format!("/v1/{path}")).json(&body);
    expect(post(leaving, "sys/auth/userpass", json!({"type": "userpass"})), 204).await;
    expect(post(leaving, "auth/userpass/users/ada", json!({"password": "a long password"})), 204).await;
    expect(post(leader, "admin/people/offboard", json!({"name": "ada"})), 200).await;
    until("the log is anchored", async || {
        let heads = expect(cluster.admin(leader, Method::GET, "/v1/admin/audit/heads"), 200).await;
        heads["nodes"].as_array()?.iter().any(|node| node["node_id"] == leaving).then_some(())
    })
    .await;
    let gaps = async |cluster: &Cluster| {
        let preview = cluster.admin(leader, Method::POST, "/v1/admin/people/clean-up");
        expect(preview.json(&json!({"name": "ada"})), 200).await["exposure"]["gaps"].to_string()
    };
    assert_eq!(gaps(&cluster).await, "[]");
    cluster.kill(leaving);
    assert_eq!(cluster.remove(leaving, "").await, 204);
    until("the gap is reported", async || {
        gaps(&cluster).await.contains(&format!("node {leaving} was removed")).then_some(())
    })
    .await;
}
