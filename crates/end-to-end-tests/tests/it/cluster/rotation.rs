//! Database password rotation in a cluster. A new leader must finish an interrupted rotation, and the current version
//! must then match the database.

mod grace;
mod hand_over;
mod leader_loss;

use reqwest::Method;
use serde_json::{Value, json};

use super::{Cluster, until};
use crate::postgres_server::Server;
use crate::rotation::{FIRST, SECRET, secret, server};
use crate::vault::expect;

/// A rotation interval that never elapses during a test.
const NEVER_DUE_SECS: u64 = 86_400;

/// A cluster, a database, and a secret that rotates the password of the role `app`.
struct RotationFixture {
    cluster: Cluster,
    server: Server,
}

impl RotationFixture {
    async fn start() -> RotationFixture {
        RotationFixture::start_with(|_| {}).await
    }

    /// Applies `settings` before starting the nodes.
    async fn start_with(settings: impl FnOnce(&mut Cluster)) -> RotationFixture {
        let server = server();
        let mut cluster = Cluster::prepare(3);
        settings(&mut cluster);
        cluster.start_all().await;
        cluster.expect_one_cluster().await;
        let created = cluster.admin(1, Method::POST, "/v1/secrets").json(&secret(&server, NEVER_DUE_SECS));
        expect(created, 201).await;
        RotationFixture { cluster, server }
    }

    /// Changes the secret's metadata.
    async fn change(&self, id: u64, change: Value) {
        expect(self.cluster.admin(id, Method::PUT, SECRET).json(&change), 200).await;
    }

    /// Reads the current password with linearizable consistency.
    async fn password(&self, id: u64) -> String {
        let read = self.cluster.request(id, Method::GET, &format!("{SECRET}?consistency=linearizable"));
        expect(read, 200).await["password"].as_str().unwrap().to_owned()
    }

    fn can_log_in(&self, password: &str) -> bool {
        self.server.can_log_in("app", password)
    }

    /// Waits until every running node has finished rotating to `version`. Asserts that no version is missing and that
    /// the database accepts the password.
    async fn expect_done(&self, version: u64) {
        for id in self.cluster.running() {
            until(&format!("node {id} has finished rotating to version {version}"), async || {
                let listed = self.cluster.admin(id, Method::GET, "/v1/secrets?prefix=db/app").send().await;
                let listed: Value = listed.ok()?.json().await.ok()?;
                let (now, state) = (&listed[0]["version"], &listed[0]["rotation"]["state"]);
                (*now == version && state == "scheduled").then_some(())
            })
            .await;
            let versions = expect(self.cluster.admin(id, Method::GET, "/v1/versions/db/app"), 200).await;
            let mut numbers: Vec<_> =
                versions.as_array().unwrap().iter().map(|of| of["version"].as_u64().unwrap()).collect();
            numbers.sort_unstable();
            assert_eq!(numbers, (1..=version).collect::<Vec<_>>(), "node {id}");
            assert!(self.can_log_in(&self.password(id).await), "node {id}, version {version}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotation_at_follower_returns_working_password() {
    let fixture = RotationFixture::start().await;
    let cluster = &fixture.cluster;
    let leader = cluster.leader().await;
    let mut old = FIRST.to_owned();
    for (follower, version) in cluster.others(&[leader]).into_iter().zip(2..) {
        let request = cluster.admin(follower, Method::POST, &format!("{SECRET}/rotate"));
        let rotated = expect(request, 200).await;
        let new = rotated["password"].as_str().unwrap();
        assert_eq!((&rotated["username"], &rotated["version"]), (&json!("app"), &json!(version)));
        assert!(fixture.can_log_in(new) && !fixture.can_log_in(&old));
        let read = expect(cluster.request(follower, Method::GET, SECRET), 200).await;
        assert_eq!(read["password"], new, "the follower must return the rotated password");
        fixture.expect_done(version).await;
        old = new.to_owned();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotation_with_idempotency_key_applies_once() {
    let fixture = RotationFixture::start().await;
    let rotate = |id| {
        let request = fixture.cluster.admin(id, Method::POST, &format!("{SECRET}/rotate"));
        expect(request.header("idempotency-key", "once"), 200)
    };
    let (first, concurrent) = tokio::join!(rotate(1), rotate(2));
    assert_eq!(concurrent, first);
    assert_eq!(rotate(3).await, first);
    fixture.expect_done(2).await;
}
